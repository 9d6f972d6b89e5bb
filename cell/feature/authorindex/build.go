package authorindex

import (
	"context"
	"regexp"
	"strings"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// A batch has up to batchSize changes or messages, which are read in pages of pageSize.
const batchSize, pageSize = 4096, 256

// namedMention matches a mention that includes the user's name, also in JSON. An erasure removes that name.
var namedMention = regexp.MustCompile(`(?:<|\\u003c)@([^|<>\\]+)\|`)

// batch collects the entries of a part of one channel.
type batch struct {
	channels Channels
	channel  topology.ChannelRef
	entries  []entry
}

// readBatch returns the next entries of a channel that s lacks, and advances s. head must be confirmed.
func (x *Index) readBatch(ctx context.Context, s *state, head topology.Rev) ([]entry, error) {
	b := batch{channels: x.Channels, channel: s.channel}
	if s.scanned != scanComplete {
		err := b.scanHistory(ctx, s)
		return b.entries, err
	}
	for end := min(head, s.rev+batchSize); s.rev < end; {
		rows, err := x.Messages.Tail(ctx, s.channel, s.rev+1, int(min(end-s.rev, pageSize))) //nolint:gosec // at most pageSize
		if err != nil {
			return nil, err
		}
		if len(rows) == 0 || rows[0].Rev != s.rev+1 { // the log has dropped changes, whose results are in the history
			s.rev, s.scanned = head, 0
			break
		}
		for i := 0; i < len(rows) && rows[i].Rev == s.rev+1; i++ {
			if err := b.addChange(ctx, rows[i].Blob); err != nil {
				return nil, err
			}
			s.rev++
		}
	}
	return b.entries, nil
}

func (b *batch) add(u topology.UserID, at position) {
	b.entries = append(b.entries, entry{at, hashOf(u)})
}

func (b *batch) addChange(ctx context.Context, blob []byte) error {
	c, err := change.Decode(blob)
	switch {
	case err != nil:
		return err
	case c.Kind.IsPost():
		b.addPost(&c)
	case c.Target == nil:
	case c.Kind == change.Edited:
		b.addNamedMentions(&c, positionOf(c.Target.Root, c.Target.Seq))
	case c.Kind == change.Reacted:
		return b.addReaction(ctx, c.Author, c.Target)
	}
	return nil
}

func (b *batch) addPost(c *change.Change) {
	at := positionOf(c.Root, c.Seq)
	b.add(c.Author, at)
	b.addNamedMentions(c, at)
}

func (b *batch) addNamedMentions(c *change.Change, at position) {
	for _, text := range []string{c.Text, c.Rich} {
		if !strings.Contains(text, "|") || !strings.Contains(text, "@") { // much faster than the regexp
			continue
		}
		for _, match := range namedMention.FindAllStringSubmatch(text, -1) {
			b.add(topology.UserID(match[1]), at)
		}
	}
}

// addReaction adds a reaction to t. One to the channel's copy of a reply counts for the reply, as in an export.
func (b *batch) addReaction(ctx context.Context, u topology.UserID, t *change.Target) error {
	if t.Root == "" && t.Flags&change.Broadcast != 0 {
		m, err := b.channels.Get(ctx, b.channel, t.ID)
		if err != nil && !problem.Is(err, problem.NotFound) {
			return err
		}
		if m.Target != nil {
			t = m.Target
		}
	}
	b.add(u, positionOf(t.Root, t.Seq))
	return nil
}

// scanHistory adds the next top-level messages with their replies, and advances s.
func (b *batch) scanHistory(ctx context.Context, s *state) error {
	for len(b.entries) < batchSize {
		roots, err := b.channels.Page(ctx, b.channel, history.PageQuery{Forward: true, After: s.scanned, Limit: pageSize})
		if err != nil {
			return err
		}
		if len(roots) == 0 {
			s.scanned = scanComplete
			return nil
		}
		for i := 0; i < len(roots) && len(b.entries) < batchSize; i++ {
			if err := b.addThread(ctx, &roots[i]); err != nil {
				return err
			}
			s.scanned = roots[i].Seq
		}
	}
	return nil
}

func (b *batch) addThread(ctx context.Context, root *history.Message) error {
	b.addMessage(root)
	for after := topology.Seq(0); uint64(after) < root.ReplyCount; {
		replies, err := b.channels.Thread(ctx, b.channel, root.ID, after, pageSize)
		if problem.Is(err, problem.NotFound) || err == nil && len(replies) == 0 { // retention has removed the rest
			return nil
		}
		if err != nil {
			return err
		}
		for i := range replies {
			b.addMessage(&replies[i])
			after = replies[i].Seq
		}
	}
	return nil
}

func (b *batch) addMessage(m *history.Message) {
	b.addPost(&m.Change)
	at := positionOf(m.Root, m.Seq)
	if m.Target != nil { // see addReaction
		at = positionOf(m.Target.Root, m.Target.Seq)
	}
	for _, r := range m.Reactions {
		for _, u := range r.Users {
			b.add(u, at)
		}
	}
}
