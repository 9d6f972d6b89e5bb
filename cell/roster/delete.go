package roster

import (
	"context"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// dropBatchSize is how many members are taken out of a deleted channel in one transaction: the
// cell's other changes of members wait for some ten milliseconds.
const dropBatchSize = 500

// Delete deletes a channel: when it returns, it is there for nobody, and nothing after its
// last rev reaches anybody. With a rev it is a Conflict unless the channel is at that one.
//
// The deletion goes into the outbox, then into the channel's log, which it ends (so that
// nothing is said after it, or it is refused), then the directory drops the channel, and last
// its members are taken out. Who repeats it, or the sweep and the purge after a crash, go on
// where it stopped.
func (r *Roster) Delete(ctx context.Context, ch topology.ChannelRef, atRev topology.Rev, by topology.UserID) error {
	e, err := r.dir.DeleteChannel(ctx, ch.Place, ch.Channel, atRev, by, r.now())
	if err != nil {
		return err
	}
	if e.ID != 0 {
		_, err = r.applyOutbox(ctx, ch, e.ID)
	}
	if err == nil {
		err = r.checkDeleted(ctx, ch)
	}
	if err == nil {
		err = r.DropMembers(ctx, ch)
	}
	if problem.Is(err, problem.Unavailable) {
		return problem.Wrap(err, problem.Unknown, "the deletion is under way, but not done yet; try again")
	}
	return err
}

// checkDeleted says why a channel is there still whose deletion is pending no more.
func (r *Roster) checkDeleted(ctx context.Context, ch topology.ChannelRef) error {
	deleted, err := r.dir.IsDeleted(ctx, ch)
	if err == nil && !deleted {
		return problem.New(problem.Conflict, "the channel is at another rev: look at what came since, and delete it at that")
	}
	return err
}

// handleDeleteError is for a deletion that the channel's log did not take. One that it never will is
// withdrawn; one that another process has carried out meanwhile is done.
func (r *Roster) handleDeleteError(ctx context.Context, e directory.Entry, err error) error {
	switch problem.KindOf(err) {
	case problem.Conflict:
		return r.dir.OutboxRefused(ctx, e)
	case problem.NotFound:
		if done, _ := r.dir.IsDeleted(ctx, topology.ChannelRef{Place: e.Place, Channel: e.Channel}); done {
			return nil
		}
	default:
	}
	return err
}

// DropMembers takes everybody out of a deleted channel, and tells them.
func (r *Roster) DropMembers(ctx context.Context, ch topology.ChannelRef) error {
	for {
		us, err := r.dir.DropMembers(ctx, ch, dropBatchSize)
		if err != nil || len(us) == 0 {
			return err
		}
		r.notify(ch.Channel, us)
	}
}
