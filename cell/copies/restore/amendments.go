package restore

import (
	"context"
	"slices"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/feature/files"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// A later change cannot be copied, because its rev and counters depend on the changes between the restore point and itself. The
// Receiver appends an equivalent one to the restored log.

// amend repeats a later deletion, edit or removal of a preview. It reports whether the restore has changed the message, so a
// retry returns the same result.
func (r *Receiver) amend(ctx context.Context, p topology.Place, a amendment) (changed bool, err error) {
	ch := topology.ChannelRef{Place: p, Channel: a.Channel}
	head, err := r.channels.Adopt(ctx, channel.Copied{Channel: ch})
	if err != nil {
		return false, err
	}
	m, err := r.channels.Get(ctx, ch, a.Message)
	switch {
	case problem.Is(err, problem.NotFound):
		return false, nil
	case err != nil:
		return false, err
	case a.holdsIn(&m):
		return m.AmendedRev > a.After || m.DeletedRev > a.After, nil
	}
	c, attached, err := r.changeFor(ctx, ch, a.adaptedTo(&m), &m)
	if err != nil {
		return false, err
	}
	if err := files.CheckRestored(ctx, r.target.Directory, p, attached); err != nil {
		return false, err
	}
	c.TS = r.now().UnixMicro()
	if err := r.appendChange(ctx, ch, head, c); err != nil {
		return false, err
	}
	// Adopt skips a rev that exists, which a delayed attempt may have used for another message.
	if m, err = r.channels.Get(ctx, ch, a.Message); err == nil && !a.holdsIn(&m) {
		err = problem.New(problem.Unavailable, "another request changed channel %s while a later change was repeated; try again", a.Channel)
	}
	return err == nil, err
}

// holdsIn reports whether m needs no further change.
func (a amendment) holdsIn(m *history.Message) bool {
	shown := func(preview string) bool { return !slices.Contains(m.RemovedPreviews, preview) }
	return m.IsDeleted() ||
		a.Kind == change.PreviewRemoved && !slices.ContainsFunc(a.Removed, shown) ||
		a.Kind == change.Edited && m.Text == a.Text && m.Rich == a.Rich && len(change.WithoutFiles(m.Files, a.Removed)) == len(m.Files)
}

// adaptedTo returns the form of a that applies to m, which lacks the files that were attached after the restore point.
// An edit that would leave nothing of m becomes a deletion.
func (a amendment) adaptedTo(m *history.Message) amendment {
	if a.Kind != change.Edited {
		return a
	}
	attached := change.FileIDs(m.Files)
	a.Removed = slices.DeleteFunc(slices.Clone(a.Removed), func(id string) bool { return !slices.Contains(attached, topology.FileID(id)) })
	if markup.IsBlank(a.Text) && len(a.Removed) == len(attached) {
		a.Kind = change.MessageDeleted
	}
	return a
}

// changeFor returns the change that applies a to m, and the files that it may remove.
func (r *Receiver) changeFor(
	ctx context.Context, ch topology.ChannelRef, a amendment, m *history.Message,
) (c change.Change, attached []topology.FileID, err error) {
	c = change.Change{Kind: a.Kind, Author: a.By, Target: m.AsTarget()}
	if a.Kind == change.PreviewRemoved {
		c.Removed = a.Removed
		return c, nil, nil
	}
	if c.Subjects = m.Mentions; a.Kind == change.Edited {
		c.Text, c.Rich, c.Mentions, c.Count = a.Text, a.Rich, a.Mentions, a.Count
		c.Removed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.RemovedFiles, a.Removed))))
		c.Files = change.WithoutFiles(m.AddedFiles(), c.Removed) // history keeps only the latest edit
		return c, change.FileIDs(m.Files), nil
	}
	if c.Files = change.OnlyIDs(m.Files); m.PinnedBy != "" {
		c.Flags = change.WasPinned
	}
	if m.Root != "" {
		var root history.Message
		root, err = r.channels.Get(ctx, ch, m.Root)
		c.Count = root.DeletedReplies + 1
	}
	return c, change.FileIDs(m.Files), err
}

// appendChange appends c to a log that ends at head.
func (r *Receiver) appendChange(ctx context.Context, ch topology.ChannelRef, head channel.Head, c change.Change) error {
	c.Rev, c.Confirmed, c.HeadSeq, c.TS = head.Rev+1, head.Rev, head.Seq, max(c.TS, head.TS+1)
	_, err := r.channels.Adopt(ctx, channel.Copied{Channel: ch, Changes: []change.Change{c}, Urgent: true})
	return err
}

// expiryBatch limits the posts and edits that one change expires.
const expiryBatch = 2000

// expire takes one step of repeating the later expiry of a channel's messages, and reports whether it has found any.
func (r *Receiver) expire(ctx context.Context, p topology.Place, e expiry) (found bool, err error) {
	ch, store := topology.ChannelRef{Place: p, Channel: e.Channel}, r.target.Own.History
	head, err := r.channels.Adopt(ctx, channel.Copied{Channel: ch})
	if err != nil || head.Expired.TS >= e.UpTo {
		return false, err
	}
	if mark, err := store.Mark(ctx, ch); err != nil {
		return false, err
	} else if mark.Applied < head.Rev {
		return false, problem.New(problem.Unavailable, "the history of channel %s is not complete yet; try again", e.Channel)
	}
	query := history.ExpiryQuery{From: head.Expired, Before: e.UpTo + 1, UpTo: head.Rev, Limit: expiryBatch}
	plan, err := history.PlanExpiry(ctx, store, ch, query)
	if err != nil || plan.Change.Target == nil {
		return false, err
	}
	return true, r.appendChange(ctx, ch, head, plan.Change)
}
