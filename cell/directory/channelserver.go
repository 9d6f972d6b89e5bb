package directory

import (
	"context"

	"parley/cell/channel"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Rows is what channel servers ask for: a Directory, or a Cache's Fresh.
type Rows interface {
	Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error)
	Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error)
	Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error)
	Members(ctx context.Context, p topology.Place, ch topology.ChannelID, after topology.UserID, limit int) ([]topology.UserID, error)
	UsersByName(ctx context.Context, p topology.Place, names []string) (map[string]topology.UserID, error)
}

// channelAdapter answers what channel servers ask.
type channelAdapter struct{ Rows }

// ForChannels is the directory as channel servers see it: asked each time, save for
// whether a workspace is open, since they keep answers themselves for as long as is
// allowed. What they get from memory while the engine is away is that much younger (S2).
//
//nolint:ireturn // it is the consumer's interface
func ForChannels(r Rows) channel.Directory {
	if f, ok := r.(*Fresh); ok {
		r = &Fresh{Cache: f.Cache, callerTTL: channel.KnownMax}
	}
	return channelAdapter{r}
}

// Open reports whether the workspace is open at the place's generation. Unless it has to
// be fresh, a yes may be as old as a Cache's answers; a no is always the engine's.
func (f channelAdapter) Open(ctx context.Context, p topology.Place, fresh bool) (bool, error) {
	if known, ok := f.Rows.(*Fresh); ok && !fresh {
		if open, err := openAt(p)(known.Cache.Workspace(ctx, p.Workspace)); open || err != nil {
			return open, err
		}
	}
	return openAt(p)(f.Workspace(ctx, p.Workspace))
}

// Copying reports whether the place is being copied to this cell.
func (f channelAdapter) Copying(ctx context.Context, p topology.Place) (bool, error) {
	load := f.Workspace
	if known, ok := f.Rows.(*Fresh); ok {
		load = known.Cache.Workspace // each page of a copy asks; one that comes late finds nothing to add
	}
	w, err := load(ctx, p.Workspace)
	if problem.Is(err, problem.NotFound) {
		return false, nil
	}
	return err == nil && w.State == StateCopy && w.Generation == p.Generation, err
}

func openAt(p topology.Place) func(Workspace, error) (bool, error) {
	return func(w Workspace, err error) (bool, error) {
		if problem.Is(err, problem.NotFound) {
			return false, nil
		}
		return err == nil && w.Open() && w.Generation == p.Generation, err
	}
}

// Known reports whether the cell has the workspace at its generation, open or not. It is
// for the network between channel servers, whose every request asks; a no is always the
// engine's.
func (c *Cache) Known(ctx context.Context, p topology.Place) (bool, error) {
	w, err := c.Workspace(ctx, p.Workspace)
	if err == nil && w.Generation != p.Generation {
		w, err = c.Directory.Workspace(ctx, p.Workspace)
	}
	if problem.Is(err, problem.NotFound) {
		return false, nil
	}
	return err == nil && w.Generation == p.Generation, err
}

// ChannelInfo is the channel's row.
func (f channelAdapter) ChannelInfo(ctx context.Context, ch topology.ChannelRef) (channel.Info, error) {
	c, err := f.Channel(ctx, ch.Place, ch.Channel)
	return channel.Info{Number: c.Number, Importing: c.Importing, Deleting: c.Deleting, Private: c.Private}, err
}

// IsMember reports whether the user is a member. The first question about a user has
// the whole list kept: who has posted in one channel may then post in all of theirs
// while the engine is away, also at a process that serves no sessions.
func (f channelAdapter) IsMember(ctx context.Context, ch topology.ChannelRef, u topology.UserID) (bool, error) {
	if fresh, ok := f.Rows.(*Fresh); ok {
		fresh.ensureListCached(ctx, ch.Place, u)
	}
	_, ok, err := f.Member(ctx, ch.Place, ch.Channel, u)
	return ok, err
}

// Members are the channel's members. No cache keeps them.
func (f channelAdapter) Members(ctx context.Context, ch topology.ChannelRef, limit int) (us []topology.UserID, all bool, err error) {
	if us, err = f.Rows.Members(ctx, ch.Place, ch.Channel, "", limit+1); err != nil || len(us) > limit {
		return nil, false, err
	}
	return us, true, nil
}
