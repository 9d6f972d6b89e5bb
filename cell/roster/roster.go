// Package roster changes who is in which channel: in the directory first, with an
// outbox entry in the same transaction, then in the channel's log at its rev. A
// call answers when both are done; what a crash leaves in the outbox is carried
// on by Run.
//
// Invariants:
//
//	R1 The changes of a channel's log are in the order of the directory's: an entry
//	   is carried out only when every older one of its channel is, and by one
//	   goroutine of the process at a time. Another process may be at the same
//	   entries: it, too, begins with the oldest that is pending, and what is pending
//	   no more is in the log. Both may hand in the same entry; the log takes it once,
//	   by its key, for far longer than a call may take.
//	R2 A call that succeeds leaves nothing of what it found pending in its channel,
//	   also when it changed nothing itself: it may be the repeat of one that died.
//	R3 A channel that refuses its entries holds up no other channel.
package roster

import (
	"context"
	"log/slog"
	"math"
	"time"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/router"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Directory is what this package asks of the directory.
type Directory interface {
	CreateChannel(ctx context.Context, p topology.Place, ch directory.Channel, members []topology.UserID) (directory.Channel, directory.Entry, error)
	AddMembers(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID, now time.Time) (directory.Entry, error)
	RemoveMember(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID, now time.Time) (directory.Entry, error)
	Deletions

	OutboxPending(ctx context.Context, after uint64, limit int) ([]directory.Entry, error)
	OutboxOf(ctx context.Context, p topology.Place, ch topology.ChannelID, upTo uint64, limit int) ([]directory.Entry, error)
	OutboxDone(ctx context.Context, e directory.Entry, rev topology.Rev, seq topology.Seq) error
	Lease(ctx context.Context, name, holder string, now time.Time, length time.Duration) (bool, error)
}

// Deletions is what it asks to delete channels.
type Deletions interface {
	DeleteChannel(ctx context.Context, p topology.Place, ch topology.ChannelID, atRev topology.Rev, by topology.UserID, now time.Time) (directory.Entry, error)
	IsDeleted(ctx context.Context, ch topology.ChannelRef) (bool, error)
	DropMembers(ctx context.Context, ch topology.ChannelRef, limit int) ([]topology.UserID, error)
	OutboxRefused(ctx context.Context, e directory.Entry) error
}

// Members commits a change of membership to a channel's log; the same key is
// done once.
type Members interface {
	Member(ctx context.Context, m channel.Member) (change.Change, error)
}

// Config is a Roster's.
type Config struct {
	// Every is how often Run looks for entries that a crash left: long against a
	// call's own few milliseconds, short against a person's patience.
	Every time.Duration
	// Name tells the process from others on the same directory: one of them carries
	// out what was left, as long as it lives. Empty if there are no others.
	Name string
}

// Roster changes memberships.
type Roster struct {
	cfg      Config
	dir      Directory
	channels Members
	bus      router.Bus
	now      func() time.Time
	log      *slog.Logger
	locks    channelLocks
	backoffs map[topology.ChannelRef]backoff // the sweep's alone
}

// New makes a Roster.
func New(cfg Config, d Directory, m Members, b router.Bus, now func() time.Time, log *slog.Logger) *Roster {
	if cfg.Every <= 0 {
		cfg.Every = 5 * time.Second
	}
	return &Roster{cfg: cfg, dir: d, channels: m, bus: b, now: now, log: log, backoffs: map[topology.ChannelRef]backoff{}}
}

// Create makes a channel with its first members.
func (r *Roster) Create(ctx context.Context, p topology.Place, ch directory.Channel, members []topology.UserID) (directory.Channel, error) {
	row, e, err := r.dir.CreateChannel(ctx, p, ch, members)
	if err != nil {
		return directory.Channel{}, err
	}
	_, err = r.finish(ctx, p, ch.ID, e)
	return row, err
}

// Add makes users members; those who are already stay as they are. The rev is
// that of the change in the channel's log, 0 when all were members.
func (r *Roster) Add(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID) (topology.Rev, error) {
	e, err := r.dir.AddMembers(ctx, p, ch, us, by, r.now())
	if err != nil {
		return 0, err
	}
	return r.finish(ctx, p, ch, e)
}

// Remove takes a user out: when it returns, nothing after the rev reaches the
// user. The rev is 0 when the user was no member.
func (r *Roster) Remove(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID) (topology.Rev, error) {
	e, err := r.dir.RemoveMember(ctx, p, ch, u, by, r.now())
	if err != nil {
		return 0, err
	}
	return r.finish(ctx, p, ch, e)
}

// finish carries out what the directory has, for the call that changed it: the
// rev is that of the call's own entry, 0 without one.
func (r *Roster) finish(ctx context.Context, p topology.Place, ch topology.ChannelID, e directory.Entry) (topology.Rev, error) {
	upTo := e.ID
	if upTo == 0 {
		upTo = math.MaxInt64 // R2
	}
	ref := topology.ChannelRef{Place: p, Channel: ch}
	last, err := r.applyOutbox(ctx, ref, upTo)
	if err == nil && e.ID != 0 && last.entry != e.ID {
		last.rev, err = r.appliedRev(ctx, ref, e)
	}
	switch {
	case problem.Is(err, problem.Unavailable):
		// The directory has the change, so it will be made: "not done" would be wrong.
		return 0, problem.Wrap(err, problem.Unknown, "the change of members is under way, but not yet in the channel; try again")
	case err != nil || e.ID == 0:
		return 0, err
	}
	return last.rev, nil
}

// appliedRev is the rev of an entry that another call has carried out with its own: the
// log gives it back. Others' changes of the channel go on before or after, not meanwhile.
func (r *Roster) appliedRev(ctx context.Context, ref topology.ChannelRef, e directory.Entry) (topology.Rev, error) {
	unlock, err := r.locks.lock(ctx, ref)
	if err != nil {
		return 0, err
	}
	defer unlock()
	done, err := r.channels.Member(ctx, memberRequest(e))
	return done.Rev, err
}

// appliedEntry is an entry that is done, and the rev of its change.
type appliedEntry struct {
	entry uint64
	rev   topology.Rev
}

// applyOutbox carries out a channel's pending entries up to one, in their order
// (R1), and returns the last of them.
func (r *Roster) applyOutbox(ctx context.Context, ref topology.ChannelRef, upTo uint64) (last appliedEntry, err error) {
	unlock, err := r.locks.lock(ctx, ref)
	if err != nil {
		return appliedEntry{}, err
	}
	defer unlock()
	for {
		es, err := r.dir.OutboxOf(ctx, ref.Place, ref.Channel, upTo, outboxBatch)
		if err != nil {
			return last, err
		}
		for _, e := range es {
			rev, err := r.applyEntry(ctx, e)
			if err != nil {
				return last, err
			}
			last = appliedEntry{e.ID, rev}
		}
		if len(es) < outboxBatch {
			return last, nil
		}
	}
}

// applyEntry puts an outbox entry into the channel's log and tells the users.
// Each step is safe to repeat.
func (r *Roster) applyEntry(ctx context.Context, e directory.Entry) (topology.Rev, error) {
	done, err := r.channels.Member(ctx, memberRequest(e))
	if e.Kind == change.Deleted && err != nil {
		return 0, r.handleDeleteError(ctx, e, err)
	}
	if err != nil {
		return 0, err
	}
	if err := r.dir.OutboxDone(ctx, e, done.Rev, done.HeadSeq); err != nil {
		return 0, err
	}
	r.notify(e.Channel, e.Subjects)
	return done.Rev, nil
}

// notify has the gateways look at the lists of channels of users.
func (r *Roster) notify(ch topology.ChannelID, us []topology.UserID) {
	notice := router.Notice{Kind: router.NoticeURev, Channel: ch}.Encode()
	for _, u := range us {
		if failpoint.Drop(failpoint.RosterNotice, string(u)) {
			continue
		}
		r.bus.Publish(router.UserTopic(u), notice)
	}
}

func memberRequest(e directory.Entry) channel.Member {
	return channel.Member{
		Channel: topology.ChannelRef{Place: e.Place, Channel: e.Channel}, Kind: e.Kind, Author: e.Author,
		Subjects: e.Subjects, Key: e.Key(), AtRev: e.AtRev,
	}
}
