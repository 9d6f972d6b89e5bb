package roster

import (
	"context"

	"parley/cell/directory"
	"parley/internal/topology"
)

// Settings is the subset of the directory needed to change and apply channel settings.
type Settings interface {
	UpdateChannel(ctx context.Context, ref topology.ChannelRef, by topology.UserID, edit directory.ChannelEdit) (directory.Channel, directory.Entry, error)
	DefaultChannels(ctx context.Context, p topology.Place) ([]topology.ChannelID, error)
}

// Update changes a channel's settings and returns its row once the change is in the channel's log.
func (r *Roster) Update(ctx context.Context, ref topology.ChannelRef, by topology.UserID, edit directory.ChannelEdit) (directory.Channel, error) {
	row, e, err := r.dir.UpdateChannel(ctx, ref, by, edit)
	if err == nil {
		_, err = r.finish(ctx, ref.Place, ref.Channel, e)
	}
	return row, err
}

// LogDefaultJoins appends the joins of newly created users to the default channels' logs. The
// directory has already made them members, so after a failure the outbox sweep does the rest.
func (r *Roster) LogDefaultJoins(ctx context.Context, p topology.Place) {
	chs, err := r.dir.DefaultChannels(ctx, p)
	if err == nil {
		err = r.ApplyOutboxes(ctx, p, chs)
	}
	if err != nil {
		r.log.Warn("failed to log joins of default channels; will retry", "workspace", p.Workspace, "err", err)
	}
}
