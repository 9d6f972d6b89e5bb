package search

import (
	"context"
	"slices"
	"strings"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/topology"
	"parley/internal/wire/emoji"
)

// Tags describe a message's state rather than its text. They are stored in indexes and must never
// change. See also ReactionTag.
const (
	TagReaction = "has:reaction"
	TagPin      = "has:pin"
	TagFile     = "has:file"
	TagImage    = "has:image"
)

// ReactionTag returns the tag of messages that have a reaction with the given canonical name.
func ReactionTag(name string) string { return "has::" + name }

// Build returns the document for a message's current state. The indexer, the rebuild and the
// degraded search all use it. The document keeps the message's original timestamp, which selects the
// index, and its version is the rev of the latest change.
//
// The channel's copy of a broadcast reply becomes a tombstone, so that a search finds the reply once.
func Build(ch topology.ChannelRef, m *history.Message, private bool) Doc {
	d := Doc{
		Channel: ch, ID: m.ID, Version: max(m.Rev, m.AmendedRev), TS: m.TS, Seq: m.Seq, Root: m.Root, Author: m.Author, Private: private,
		Gone: m.IsDeleted() || m.Root == "" && m.Flags&change.Broadcast != 0,
	}
	if !d.Gone {
		d.Text, d.Tags = withFileNames(m.Text, m.Files), tagsOf(m)
	}
	return d
}

// Pager reads a channel's top-level messages. A history store and the channel servers implement it.
type Pager interface {
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
}

// AddCopyTags adds the pin and the reactions of a broadcast reply's copy to d, which Build has returned for m. It does
// nothing for another message. It reads the copy after the reply, so d has all changes to both up to its version.
func (d *Doc) AddCopyTags(ctx context.Context, messages Pager, m *history.Message) error {
	if d.Gone || m.CopySeq() == 0 {
		return nil
	}
	next, err := messages.Page(ctx, d.Channel, history.PageQuery{Forward: true, After: m.CopySeq() - 1, Limit: 1})
	if err == nil && len(next) > 0 && next[0].Target != nil && next[0].Target.ID == m.ID {
		d.Tags = slices.Compact(slices.Sorted(slices.Values(append(d.Tags, tagsOf(&next[0])...))))
	}
	return err
}

// DocOf returns the document of the message that c posts or amends, using only the change. It has no
// reactions or pins. For an amendment it has no files, and for a reaction or pin no text.
func DocOf(ch topology.ChannelRef, c *change.Change, private bool) Doc {
	m := history.Message{Change: *c}
	if t := c.Target; t != nil && c.Kind.Amends() {
		m.ID, m.Root, m.Seq, m.TS, m.Author, m.Flags = t.ID, t.Root, t.Seq, t.TS, t.Author, c.Flags|t.Flags
	}
	if c.Kind == change.MessageDeleted {
		m.DeletedRev = c.Rev
	}
	return Build(ch, &m, private)
}

func tagsOf(m *history.Message) (tags []string) {
	if m.PinnedBy != "" {
		tags = append(tags, TagPin)
	}
	for i := range m.Files {
		if tags = append(tags, TagFile); strings.HasPrefix(m.Files[i].Type, "image/") {
			tags = append(tags, TagImage)
		}
	}
	for _, r := range m.Reactions {
		tags = append(tags, TagReaction, ReactionTag(r.Emoji), ReactionTag(emoji.Base(r.Emoji)))
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}
