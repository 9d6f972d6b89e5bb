package restore

import (
	"context"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// deleteMessage repeats a later deletion at the end of the restored log. It reports whether the
// message existed at the restore point, so a retry returns the same result.
//
// The original change cannot be copied, because its rev and counters depend on the changes between
// the restore point and the deletion.
func (r *Receiver) deleteMessage(ctx context.Context, p topology.Place, d deletion) (deleted bool, err error) {
	ch := topology.ChannelRef{Place: p, Channel: d.Channel}
	head, err := r.channels.Adopt(ctx, channel.Copied{Channel: ch})
	if err != nil {
		return false, err
	}
	m, err := r.channels.Get(ctx, ch, d.Message)
	switch {
	case problem.Is(err, problem.NotFound):
		return false, nil
	case err != nil:
		return false, err
	case m.IsDeleted():
		return m.DeletedRev > d.After, nil
	}
	c, err := r.deletionOf(ctx, ch, &m, head)
	if err != nil {
		return false, err
	}
	c.Author = d.By
	if err := r.target.Directory.CheckRestoredFiles(ctx, p, change.FileIDs(m.Files)); err != nil {
		return false, err
	}
	if _, err := r.channels.Adopt(ctx, channel.Copied{Channel: ch, Changes: []change.Change{c}, Urgent: true}); err != nil {
		return false, err
	}
	// Adopt skips a rev that exists, which a delayed attempt may have used for another message.
	if m, err = r.channels.Get(ctx, ch, d.Message); err == nil && !m.IsDeleted() {
		err = problem.New(problem.Unavailable, "another request changed channel %s while a deletion was repeated; try again", d.Channel)
	}
	return err == nil, err
}

// deletionOf returns the change that deletes m in a log that ends at head.
func (r *Receiver) deletionOf(ctx context.Context, ch topology.ChannelRef, m *history.Message, head channel.Head) (change.Change, error) {
	c := change.Change{
		Kind: change.MessageDeleted, Rev: head.Rev + 1, Confirmed: head.Rev, HeadSeq: head.Seq, TS: max(r.now().UnixMicro(), head.TS+1),
		Target: m.AsTarget(), Subjects: m.Mentions, Files: change.OnlyIDs(m.Files),
	}
	if m.PinnedBy != "" {
		c.Flags = change.WasPinned
	}
	if m.Root == "" {
		return c, nil
	}
	root, err := r.channels.Get(ctx, ch, m.Root)
	c.Count = root.DeletedReplies + 1
	return c, err
}
