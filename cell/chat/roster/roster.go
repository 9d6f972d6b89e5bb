// Package roster changes channel memberships and settings, and opens and closes direct
// conversations. A change of members or settings is first written to the directory, with an
// outbox entry in the same transaction, and then appended to the channel's log. A call returns when
// both are done. Run applies the entries that a crash leaves in the outbox.
//
// Invariants:
//
//	R1 A channel's log has its changes in directory order. An entry is applied only
//	   after all older entries of its channel, by one goroutine per process at a
//	   time. Another process may work on the same entries: it also starts with the
//	   oldest pending one, and entries that are no longer pending are in the log.
//	   Both may submit the same entry. The log deduplicates it by key, for much
//	   longer than a call can take.
//	R2 A successful call applies all entries that it found pending in its channel,
//	   even if it changed nothing itself, because it may be the retry of a failed call.
//	R3 A channel that rejects its entries does not block other channels.
package roster

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/job/background"
	"parley/cell/store/router"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Directory is the subset of the directory that this package uses.
type Directory interface {
	CreateChannel(ctx context.Context, p topology.Place, ch directory.Channel, members []topology.UserID) (directory.Channel, directory.Entry, error)
	AddMembers(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID, now time.Time) (directory.Entry, error)
	RemoveMember(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID, now time.Time) (directory.Entry, error)
	Deletions
	Settings
	Conversations
	Outbox
	OnChange(do func(directory.Invalidation)) (stop func())
}

// Outbox is the subset of the directory needed to apply outbox entries.
type Outbox interface {
	OutboxPending(ctx context.Context, after uint64, limit int) ([]directory.Entry, error)
	OutboxOf(ctx context.Context, p topology.Place, ch topology.ChannelID, upTo uint64, limit int) ([]directory.Entry, error)
	OutboxDone(ctx context.Context, e directory.Entry, rev topology.Rev, seq topology.Seq) error
	Lease(ctx context.Context, name, holder string, now time.Time, length time.Duration) (bool, error)
}

// Deletions is the subset of the directory needed to delete channels.
type Deletions interface {
	DeleteChannel(ctx context.Context, p topology.Place, ch topology.ChannelID, atRev topology.Rev, by topology.UserID, now time.Time) (directory.Entry, error)
	IsDeleted(ctx context.Context, ch topology.ChannelRef) (bool, error)
	DropMembers(ctx context.Context, ch topology.ChannelRef, limit int) ([]topology.UserID, error)
	OutboxRefused(ctx context.Context, e directory.Entry) error
}

// Members is the part of channel.Servers that this package uses.
type Members interface {
	Member(ctx context.Context, m channel.Member) (change.Change, error)
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
}

// Config configures a Roster.
type Config struct {
	// Every is the interval at which Run sweeps the outbox for entries left by a crash. It should
	// be much longer than a call's few milliseconds, yet an acceptable delay for users.
	Every time.Duration
	// Name identifies this process among those that share the directory. One of them holds the
	// sweep lease for as long as it runs. Leave it empty for a single process.
	Name string
	// Jobs lists the state of the sweeps. It may be nil.
	Jobs *background.Registry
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
	standby  atomic.Bool                          // another process holds the sweep lease
	backoffs map[topology.ChannelRef]channelRetry // owned by the sweep goroutine
}

// New returns a Roster.
func New(cfg Config, d Directory, m Members, b router.Bus, now func() time.Time, log *slog.Logger) *Roster {
	if cfg.Every <= 0 {
		cfg.Every = 5 * time.Second
	}
	return &Roster{cfg: cfg, dir: d, channels: m, bus: b, now: now, log: log, backoffs: map[topology.ChannelRef]channelRetry{}}
}

// Create creates a channel with its initial members.
func (r *Roster) Create(ctx context.Context, p topology.Place, ch directory.Channel, members []topology.UserID) (directory.Channel, error) {
	row, e, err := r.dir.CreateChannel(ctx, p, ch, members)
	if err != nil {
		return directory.Channel{}, err
	}
	_, err = r.finish(ctx, p, ch.ID, e)
	return row, err
}

// Add adds users to a channel, ignoring existing members. It returns the rev of the change in the
// channel's log, or 0 if all were already members.
func (r *Roster) Add(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID) (topology.Rev, error) {
	e, err := r.dir.AddMembers(ctx, p, ch, us, by, r.now())
	if err != nil {
		return 0, err
	}
	return r.finish(ctx, p, ch, e)
}

// Remove removes a user from a channel. Once it returns, no change after the returned rev is
// delivered to the user. The rev is 0 if the user was not a member.
func (r *Roster) Remove(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID) (topology.Rev, error) {
	e, err := r.dir.RemoveMember(ctx, p, ch, u, by, r.now())
	if err != nil {
		return 0, err
	}
	return r.finish(ctx, p, ch, e)
}

// applyConcurrency is the number of channels that ApplyOutboxes works on at a time. They share the commits of the log
// and of the directory.
const applyConcurrency = 64

// ApplyOutboxes applies the pending entries of channels whose members the caller has changed in the directory. It tries
// every channel (R3) and returns the first error. The sweep applies what remains.
func (r *Roster) ApplyOutboxes(ctx context.Context, p topology.Place, chs []topology.ChannelID) error {
	var g errgroup.Group
	g.SetLimit(applyConcurrency)
	for _, ch := range chs {
		g.Go(func() error {
			_, err := r.finish(ctx, p, ch, directory.Entry{})
			return err
		})
	}
	return g.Wait()
}

// finish applies a channel's outbox after a directory write. It returns the rev of the caller's
// entry e, or 0 if e is the zero Entry.
func (r *Roster) finish(ctx context.Context, p topology.Place, ch topology.ChannelID, e directory.Entry) (topology.Rev, error) {
	upTo := e.ID
	if upTo == 0 {
		upTo = math.MaxInt64 // apply all pending entries (R2)
	}
	ref := topology.ChannelRef{Place: p, Channel: ch}
	last, err := r.applyOutbox(ctx, ref, upTo)
	if err == nil && e.ID != 0 && last.entry != e.ID {
		last.rev, err = r.appliedRev(ctx, ref, e)
	}
	switch {
	case problem.Is(err, problem.Unavailable):
		// The directory has committed the change, so it will be applied. Unavailable would wrongly
		// imply that it had no effect.
		return 0, problem.Wrap(err, problem.Unknown, "the change was saved but has not been applied to the channel yet; try again")
	case err != nil || e.ID == 0:
		return 0, err
	}
	return last.rev, nil
}

// appliedRev returns the rev of an entry that another call has already applied. It resubmits the
// entry, and the log returns the original change. The channel lock excludes concurrent changes.
func (r *Roster) appliedRev(ctx context.Context, ref topology.ChannelRef, e directory.Entry) (topology.Rev, error) {
	unlock, err := r.locks.lock(ctx, ref)
	if err != nil {
		return 0, err
	}
	defer unlock()
	done, err := r.channels.Member(ctx, memberRequest(e))
	return done.Rev, err
}

// appliedEntry is a completed outbox entry and the rev of its change.
type appliedEntry struct {
	entry uint64
	rev   topology.Rev
}

// applyOutbox applies a channel's pending entries up to upTo in order (R1), and returns the last
// one.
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

// applyEntry appends an outbox entry to the channel's log and notifies the affected users. Each
// step is idempotent.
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

// notify tells the gateways to reload the users' channel lists.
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
		Subjects: e.Subjects, Key: e.Key(), AtRev: e.AtRev, Text: e.Settings,
	}
}
