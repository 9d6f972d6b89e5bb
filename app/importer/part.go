package importer

import (
	"cmp"
	"context"
	"hash/fnv"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// part is a channel of the workspace that has messages of a Slack channel, or gets them.
// There are several where an import could not go on in the one before.
type part struct {
	chat.AdminChannel

	// whole: it was made from this very file, all of whose messages are in.
	complete bool
	// topLevel are the times of its top-level messages, rising: the first has seq 1.
	topLevel []chat.Timestamp
	// existing is what imports brought, by time.
	existing []fingerprint
	// retimed says, by their own times, where messages stand that are not at those: first
	// messages of threads that were told again, and what is shifted.
	retimed map[chat.Timestamp]chat.Timestamp
	// pages are the messages before each page of tops, to find one again.
	pages []topology.MessageID
	// rootCache are messages of the pages that were read last to find one again: threads that go
	// on mostly began at about the same time.
	rootCache []chat.Message

	counts counts // of the export's messages here
}

// counts is how many messages of an export a channel has.
type counts struct {
	messages, replies int

	threads map[chat.Timestamp]struct{} // by their first messages
}

func (c *counts) add(m *slack.Message) {
	c.messages++
	if m.Root == 0 {
		return
	}
	c.replies++
	if c.threads == nil {
		c.threads = map[chat.Timestamp]struct{}{}
	}
	c.threads[m.Root] = struct{}{}
}

// fingerprint is a message that was read back. Texts are not kept.
type fingerprint struct {
	ts   chat.Timestamp
	root uint32 // seq of the message replied to; 0 = top-level
	// Sums, of the author, the text, and its words: the text without who and what is
	// mentioned in it, so that it is the same here and in every export.
	author, text, words uint32
}

func fingerprintOf(m *chat.Message, root int) fingerprint {
	return fingerprint{ts: m.TS, root: uint32(root), author: hashString(string(m.UserID)), text: hashString(m.Text), words: hashWords(m.Text)} //nolint:gosec // a channel has fewer
}

func hashString(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s)) // it can't fail
	return h.Sum32()
}

func hashWords(text string) uint32 {
	if !strings.Contains(text, "<") {
		return hashString(text)
	}
	return hashString(markup.Rewrite(text, func(s markup.Span) string {
		if s.Kind == markup.Person || s.Kind == markup.Channel {
			return s.Raw[:2]
		}
		return s.Raw
	}))
}

// maxShift is how far a message may stand from its own time. No two of a channel have one
// time, so of those that had, in chats with whole seconds, some stand later: how much
// depends on what else an export has.
const maxShift = chat.Timestamp(1000)

// find is a message that an import brought before this run.
func (p *part) find(m *slack.Message) (fingerprint, bool) {
	i, exact := slices.BinarySearchFunc(p.existing, m.TS, func(s fingerprint, ts chat.Timestamp) int { return cmp.Compare(s.ts, ts) })
	w := hashWords(m.Text)
	if exact && p.existing[i].words == w {
		return p.existing[i], true
	}
	alone := true
	for from := i; from > 0 && m.TS-p.existing[from-1].ts <= maxShift; from-- {
		if alone = false; p.existing[from-1].words == w {
			return p.recordShift(m.TS, p.existing[from-1]), true
		}
	}
	for _, s := range p.existing[i:] {
		if s.ts-m.TS > maxShift {
			break
		}
		if s.words == w {
			return p.recordShift(m.TS, s), true
		}
		alone = alone && s.ts == m.TS
	}
	if exact && alone { // it was edited since
		return p.existing[i], true
	}
	return fingerprint{}, false
}

// recordShift notes that a message stands under another time.
func (p *part) recordShift(original chat.Timestamp, s fingerprint) fingerprint {
	p.retimed[original] = s.ts
	return s
}

// seq is the number of the top-level message of a time; 0 = there is none.
func (p *part) seq(original chat.Timestamp) topology.Seq {
	if at, ok := p.retimed[original]; ok {
		original = at
	}
	if i, ok := slices.BinarySearch(p.topLevel, original); ok {
		return topology.Seq(i + 1) //nolint:gosec // an index
	}
	return 0
}

// last is the time of the newest message.
func (p *part) last() chat.Timestamp {
	var ts chat.Timestamp
	if n := len(p.topLevel); n > 0 {
		ts = p.topLevel[n-1]
	}
	if n := len(p.existing); n > 0 {
		ts = max(ts, p.existing[n-1].ts)
	}
	return ts
}

// threadConcurrency is how many threads of a channel are read side by side.
const threadConcurrency = 4

// requestAccess lets the import read a private channel that people see. A cell of an earlier build asks for none.
func (im *Importer) requestAccess(ctx context.Context, ch chat.AdminChannel) error {
	if !ch.Private || ch.Importing {
		return nil
	}
	err := im.api.Look(ctx, ch.ID, "an import compares what is there")
	if problem.Is(err, problem.NotFound) || problem.Is(err, problem.Method) {
		return nil
	}
	return err
}

// read reads back what imports brought. People post after that, so the first of their
// messages ends it.
func (im *Importer) read(ctx context.Context, ch chat.AdminChannel) (*part, error) {
	p := newPart(ch)
	if err := im.requestAccess(ctx, ch); err != nil {
		return nil, err
	}
	for after, more := topology.MessageID("0"), true; more; {
		page, err := im.api.After(ctx, ch.ID, after, chat.PageMax)
		if err != nil {
			return nil, err
		}
		p.pages = append(p.pages, after)
		ms := page.Messages
		if i := slices.IndexFunc(ms, func(m chat.Message) bool { return m.ClientMsgID != "" }); i >= 0 {
			ms, page.HasMore = ms[:i], false
		}
		threads := make([][]fingerprint, len(ms))
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(threadConcurrency)
		for i := range ms {
			m := &ms[i]
			p.topLevel = append(p.topLevel, m.TS)
			if own, ok := parseOriginalTime(m.Text); ok {
				p.retimed[own] = m.TS
			} else {
				p.existing = append(p.existing, fingerprintOf(m, 0))
			}
			if seq := len(p.topLevel); m.ReplyCount > 0 {
				g.Go(func() (err error) {
					threads[i], err = im.readThread(ctx, m, seq)
					return err
				})
			}
			after = m.MessageID
		}
		if err := g.Wait(); err != nil {
			return nil, err
		}
		p.existing = append(p.existing, slices.Concat(threads...)...)
		more = page.HasMore
	}
	slices.SortFunc(p.existing, func(a, b fingerprint) int { return cmp.Compare(a.ts, b.ts) })
	return p, nil
}

func (im *Importer) readThread(ctx context.Context, root *chat.Message, seq int) (out []fingerprint, err error) {
	for after, more := topology.MessageID(""), true; more; {
		page, err := im.api.Replies(ctx, root.ChannelID, root.MessageID, after, chat.PageMax)
		if err != nil {
			return nil, err
		}
		for i := range page.Messages {
			m := &page.Messages[i]
			if m.ClientMsgID != "" {
				return out, nil
			}
			out = append(out, fingerprintOf(m, seq))
			after = m.MessageID
		}
		more = page.HasMore
	}
	return out, nil
}

// rootCacheSize is how many messages near keeps.
const rootCacheSize = 8 * chat.PageMax

// fetchTopLevel reads a top-level message again.
func (im *Importer) fetchTopLevel(ctx context.Context, p *part, seq topology.Seq) (chat.Message, error) {
	wanted := func(m chat.Message) bool { return m.Seq == seq }
	if i := slices.IndexFunc(p.rootCache, wanted); i >= 0 {
		return p.rootCache[i], nil
	}
	at := int(seq-1) / chat.PageMax //nolint:gosec // below len(tops)
	for len(p.pages) <= at {        // of a channel that this run fills
		after := topology.MessageID("0")
		if n := len(p.pages); n > 0 {
			page, err := im.api.After(ctx, p.ID, p.pages[n-1], chat.PageMax)
			if err != nil {
				return chat.Message{}, err
			}
			if len(page.Messages) == 0 {
				break
			}
			after = page.Messages[len(page.Messages)-1].MessageID
		}
		p.pages = append(p.pages, after)
	}
	if at < len(p.pages) {
		page, err := im.api.After(ctx, p.ID, p.pages[at], chat.PageMax)
		if err != nil {
			return chat.Message{}, err
		}
		p.rootCache = append(p.rootCache, page.Messages...)
		p.rootCache = slices.Delete(p.rootCache, 0, max(0, len(p.rootCache)-rootCacheSize))
		if i := slices.IndexFunc(page.Messages, wanted); i >= 0 {
			return page.Messages[i], nil
		}
	}
	return chat.Message{}, mismatchf("channel %s: message %d can't be read back", p.Name, seq)
}
