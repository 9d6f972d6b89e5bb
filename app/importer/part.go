package importer

import (
	"cmp"
	"context"
	"hash/fnv"
	"math/bits"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// part is a workspace channel that holds or will hold messages of one Slack channel. A Slack
// channel has several parts if an import could not append to the existing one.
type part struct {
	chat.AdminChannel

	// complete is set if the part was created from this export and has all its messages.
	complete bool
	// from and until are the period, inclusive, that a published direct conversation covers.
	from, until chat.Timestamp
	// topLevel holds the timestamps of the top-level messages in ascending order, starting at seq
	// 1. The entry of an expired message repeats the one before it.
	topLevel []chat.Timestamp
	// existing holds the previously imported messages, ordered by time.
	existing []fingerprint
	// retimed maps original to stored timestamps for copied thread roots and shifted messages.
	retimed map[chat.Timestamp]chat.Timestamp
	// pageEnds holds the last message of each page that was read, in ascending order.
	pageEnds []pageEnd
	// rootCache holds the pages most recently fetched to look up a thread root. Threads with new
	// replies tend to have started around the same time.
	rootCache []chat.Message

	counts counts // exported messages in this part
}

// pageEnd is the position after which a page of history starts.
type pageEnd struct {
	id  topology.MessageID
	seq topology.Seq
}

// counts tallies the exported messages in a channel.
type counts struct {
	messages, replies int
	amendments        slack.Totals
	files             slack.FileTotals // attached by this run

	threads map[chat.Timestamp]struct{} // keyed by root timestamp
}

func (c *counts) add(m *slack.Message) {
	c.messages++
	c.amendments.Add(m.Amendments)
	if m.Root == 0 {
		return
	}
	c.replies++
	if c.threads == nil {
		c.threads = map[chat.Timestamp]struct{}{}
	}
	c.threads[m.Root] = struct{}{}
}

// fingerprint identifies an imported message without storing its text.
type fingerprint struct {
	ts   chat.Timestamp
	root uint32 // seq of the message replied to; 0 = top-level
	// Hashes of the author, the full text, and the text without mention targets plus the names of the
	// attached files. The last is the same in the workspace and in every export.
	author, text, words uint32

	edited            chat.Timestamp
	reactions         uint32
	files             uint8 // number of attached files
	pinned, broadcast bool
	rich              bool // it has a bot's layout
	hidden            bool // the content is unknown, because the message was deleted or not read
	expired           bool // retention has removed the message, or would have; implies hidden
}

//nolint:gosec // a channel's message and reaction counts fit in 32 bits
func fingerprintOf(m *chat.Message, root int) fingerprint {
	f := fingerprint{
		ts: m.TS, root: uint32(root), author: hashString(string(m.UserID)), text: hashString(m.Text), words: hashWords(m.Text),
		pinned: m.PinnedBy != "", broadcast: m.Broadcast, rich: m.Rich != nil, hidden: m.Deleted,
	}
	for i := range m.Files {
		f.files++
		f.words += hashFileName(m.Files[i].Name)
	}
	if m.EditedTS != nil {
		f.edited = *m.EditedTS
	}
	for _, r := range m.Reactions {
		f.reactions += uint32(r.Count)
	}
	return f
}

// matchText reports whether f has the content of m, and returns the text that m then has. That
// depends on which of its files the earlier import could attach.
func (f fingerprint) matchText(m *slack.Message) (string, bool) {
	for attached := range slack.FileSet(1) << len(m.Files) {
		if bits.OnesCount(uint(attached)) != int(f.files) {
			continue
		}
		text := m.TextWith(attached)
		words := hashWords(text)
		for i := range m.Files {
			if attached.Has(i) {
				words += hashFileName(m.Files[i].Name)
			}
		}
		if words == f.words {
			return text, true
		}
	}
	return "", false
}

// hashFileName ignores the differences that the server's normalization of names can cause.
func hashFileName(name string) uint32 { return hashString(slack.Letters(name)) }

// textReplaced reports whether the message was deleted, or edited later than the export shows. Only
// its timestamp can then identify it.
func (f fingerprint) textReplaced(m *slack.Message) bool {
	return f.hidden || f.edited > m.Edited+maxShift
}

// inEarlierFormat reports whether a text other than that of m can be explained by the conversion of an
// earlier release, and not only by an edit in Slack. Those releases imported no layouts.
func (f fingerprint) inEarlierFormat(m *slack.Message) bool {
	return m.Reformatted && !f.rich && m.Edited <= f.edited+maxShift
}

func hashString(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s)) // hash writes never fail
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

// maxShift is how far a stored timestamp can be from the original. Timestamps are unique within a
// channel, so duplicates, common in sources with one-second resolution, are shifted by an amount
// that depends on the export.
const maxShift = chat.Timestamp(1000)

// find returns the previously imported message that matches m.
func (p *part) find(m *slack.Message) (fingerprint, bool) {
	i, exact := slices.BinarySearchFunc(p.existing, m.TS, func(s fingerprint, ts chat.Timestamp) int { return cmp.Compare(s.ts, ts) })
	w := hashWords(m.Text)
	same := func(f fingerprint) bool {
		if f.files == 0 {
			return f.words == w
		}
		_, ok := f.matchText(m)
		return ok
	}
	if exact && same(p.existing[i]) {
		return p.existing[i], true
	}
	alone := true
	for from := i; from > 0 && m.TS-p.existing[from-1].ts <= maxShift; from-- {
		if alone = false; same(p.existing[from-1]) {
			return p.recordShift(m.TS, p.existing[from-1]), true
		}
	}
	for _, s := range p.existing[i:] {
		if s.ts-m.TS > maxShift {
			break
		}
		if same(s) {
			return p.recordShift(m.TS, s), true
		}
		alone = alone && s.ts == m.TS
	}
	if exact && (alone || p.existing[i].textReplaced(m) || p.existing[i].inEarlierFormat(m)) { // only its text differs
		return p.existing[i], true
	}
	return fingerprint{}, false
}

// recordShift records that the message originally at original is stored as s, and returns s.
func (p *part) recordShift(original chat.Timestamp, s fingerprint) fingerprint {
	p.retimed[original] = s.ts
	return s
}

// seq returns the seq of the top-level message with the given original timestamp, or 0 if there is
// none.
func (p *part) seq(original chat.Timestamp) topology.Seq {
	if at, ok := p.retimed[original]; ok {
		original = at
	}
	if i, ok := slices.BinarySearch(p.topLevel, original); ok {
		return topology.Seq(i + 1) //nolint:gosec // slice indexes are not negative
	}
	return 0
}

// expired reports whether retention has removed the part's messages at ts.
func (p *part) expired(ts chat.Timestamp) bool { return p.ExpiredTS != nil && ts <= *p.ExpiredTS }

// last returns the timestamp of the newest message, which may have expired.
func (p *part) last() chat.Timestamp {
	var ts chat.Timestamp
	if p.ExpiredTS != nil {
		ts = *p.ExpiredTS
	}
	if n := len(p.topLevel); n > 0 {
		ts = max(ts, p.topLevel[n-1])
	}
	if n := len(p.existing); n > 0 {
		ts = max(ts, p.existing[n-1].ts)
	}
	return ts
}

// threadConcurrency is the number of threads read concurrently per channel.
const threadConcurrency = 4

// requestAccess requests audited admin access to a visible private channel. Older cells neither
// have nor require this API.
func (im *Importer) requestAccess(ctx context.Context, ch chat.AdminChannel) error {
	if !ch.Private || ch.Importing {
		return nil
	}
	err := im.api.Look(ctx, ch.ID, "comparing existing messages for an import")
	if problem.Is(err, problem.NotFound) || problem.Is(err, problem.Method) {
		return nil
	}
	return err
}

// read fingerprints the imported messages of ch. It stops at the first user post, because imported
// messages always come first.
func (im *Importer) read(ctx context.Context, ch chat.AdminChannel) (*part, error) {
	p := newPart(ch)
	if p.isDirect() {
		return p, p.readPeriod()
	}
	if err := im.requestAccess(ctx, ch); err != nil {
		return nil, err
	}
	for after, more := topology.MessageID("0"), true; more; {
		page, err := im.api.After(ctx, ch.ID, after, chat.PageMax)
		if err != nil {
			return nil, err
		}
		p.rememberEnd(page)
		ms := page.Messages
		if i := slices.IndexFunc(ms, func(m chat.Message) bool { return m.ClientMsgID != "" }); i >= 0 {
			ms, page.HasMore = ms[:i], false
		}
		threads := make([][]fingerprint, len(ms))
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(threadConcurrency)
		for i := range ms {
			m := &ms[i]
			p.addTopLevel(m)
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
	if p.ExpiredTS != nil && !p.Posted {
		p.skipExpired(p.Seq)
	}
	slices.SortFunc(p.existing, func(a, b fingerprint) int { return cmp.Compare(a.ts, b.ts) })
	return p, nil
}

// addTopLevel records a stored top-level message. Copies of thread roots and of broadcast replies
// take a seq but are not messages of the export.
func (p *part) addTopLevel(m *chat.Message) {
	if m.Seq > 0 {
		p.skipExpired(m.Seq - 1)
	}
	p.topLevel = append(p.topLevel, m.TS)
	if own, ok := parseOriginalTime(m.Text); ok {
		p.retimed[own] = m.TS
	} else if m.BroadcastOf == nil {
		p.existing = append(p.existing, fingerprintOf(m, 0))
	}
}

// skipExpired extends topLevel to the given seq, so that later messages keep their positions.
func (p *part) skipExpired(seq topology.Seq) {
	for topology.Seq(len(p.topLevel)) < seq {
		var previous chat.Timestamp
		if n := len(p.topLevel); n > 0 {
			previous = p.topLevel[n-1]
		}
		p.topLevel = append(p.topLevel, previous)
	}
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

// rootCacheSize is the capacity of part.rootCache, in messages.
const rootCacheSize = 8 * chat.PageMax

// fetchTopLevel returns the top-level message with the given seq, which must not have expired.
func (im *Importer) fetchTopLevel(ctx context.Context, p *part, seq topology.Seq) (chat.Message, error) {
	wanted := func(m chat.Message) bool { return m.Seq == seq }
	if i := slices.IndexFunc(p.rootCache, wanted); i >= 0 {
		return p.rootCache[i], nil
	}
	after := topology.MessageID("0")
	if i, _ := slices.BinarySearchFunc(p.pageEnds, seq, func(e pageEnd, seq topology.Seq) int { return cmp.Compare(e.seq, seq) }); i > 0 {
		after = p.pageEnds[i-1].id
	}
	for { // a page can be short, and the pages that this run wrote have not been read yet
		page, err := im.api.After(ctx, p.ID, after, chat.PageMax)
		if err != nil {
			return chat.Message{}, err
		}
		p.rememberEnd(page)
		if i := slices.IndexFunc(page.Messages, wanted); i >= 0 {
			p.rootCache = append(p.rootCache, page.Messages...)
			p.rootCache = slices.Delete(p.rootCache, 0, max(0, len(p.rootCache)-rootCacheSize))
			return page.Messages[i], nil
		}
		last := len(page.Messages) - 1
		if !page.HasMore || last < 0 || page.Messages[last].Seq > seq {
			return chat.Message{}, mismatchf("channel %s: cannot read back message %d", p.Name, seq)
		}
		after = page.Messages[last].MessageID
	}
}

// rememberEnd adds the end of a page to pageEnds, if it is beyond the known ones and more pages follow.
func (p *part) rememberEnd(page chat.MessagePage) {
	if !page.HasMore || len(page.Messages) == 0 {
		return
	}
	if last := &page.Messages[len(page.Messages)-1]; len(p.pageEnds) == 0 || last.Seq > p.pageEnds[len(p.pageEnds)-1].seq {
		p.pageEnds = append(p.pageEnds, pageEnd{last.MessageID, last.Seq})
	}
}
