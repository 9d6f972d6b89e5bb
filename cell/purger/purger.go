// Package purger takes what is deleted out of a cell's stores: channels, and all of a
// workspace. The directory has said that they are gone, so nobody asks for them; one process
// of the cell goes through what waits, with a rest after each step.
//
// Invariants:
//
//	P1 A channel is forgotten only when nothing of it is under way any more: it was deleted
//	   quietFor ago, longer than who was let in before may take, and all that its log has
//	   is in history and in the event log. So no owner derives it again from a log that is
//	   gone, and no worker waits for it.
//	P2 The log is forgotten before what is derived from it: who opens the channel in between
//	   finds nothing to derive.
//	P3 All is forgotten twice, againAfter apart: what came late, from a worker or a process
//	   that stood still, goes with the second. Only then the directory forgets.
//	P4 Every step may be repeated, and two processes at it do no harm.
package purger

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/history"
	"parley/cell/msglog"
	"parley/cell/purge"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Directory is what is asked of the cell's directory.
type Directory interface {
	Purges(ctx context.Context, after uint64, limit int) ([]directory.Purge, error)
	PurgeLooked(ctx context.Context, p directory.Purge, passes int, due time.Time) error
	ForgetRows(ctx context.Context, p directory.Purge, limit int) (more bool, err error)
	ForgetOver(ctx context.Context, now time.Time, limit int) error
	ChannelIDs(ctx context.Context, p topology.Place, after topology.ChannelID, limit int) ([]topology.ChannelID, error)
	Users(ctx context.Context, p topology.Place, after topology.UserID, limit int) ([]directory.User, error)
	Lease(ctx context.Context, name, holder string, now time.Time, length time.Duration) (bool, error)
}

// Roster takes members out of a deleted channel; see package roster.
type Roster interface {
	DropMembers(ctx context.Context, ch topology.ChannelRef) error
}

// Stores are those that forget. Each driver of the first four is one of purge's.
type Stores struct {
	Log     msglog.Store
	History history.Store
	Reading purge.Reading
	Index   purge.Index
	// Forgetting are the message log and history, in this order.
	Forgetting []purge.Channels
}

// Config is a Purger's. Zero fields take the defaults in brackets.
type Config struct {
	// Name tells the process from others on the same stores; empty if there are none.
	Name string
	// Every is how often it looks for what is deleted [10 s].
	Every time.Duration
}

func setDefault(v *time.Duration, def time.Duration) {
	if *v <= 0 {
		*v = def
	}
}

// Purger forgets. New, then Run once.
type Purger struct {
	cfg     Config
	dir     Directory
	roster  Roster
	stores  Stores
	now     func() time.Time
	log     *slog.Logger
	metrics *metrics

	leased   time.Time            // when the lease was had last
	cleared  time.Time            // when ways in that are over were forgotten last
	warnedAt map[uint64]time.Time // entries that wait for long: when that was last told
	dropped  map[uint64]struct{}  // entries of channels that have no members any more
}

// New makes a Purger.
func New(cfg Config, d Directory, r Roster, s Stores, now func() time.Time, log *slog.Logger) *Purger {
	setDefault(&cfg.Every, 10*time.Second)
	return &Purger{cfg: cfg, dir: d, roster: r, stores: s, now: now, log: log, metrics: newMetrics(), warnedAt: map[uint64]time.Time{}, dropped: map[uint64]struct{}{}}
}

const (
	// gracePeriod is how long after its deletion something is forgotten: above a minute, which a
	// worker's batch may take.
	gracePeriod = 2 * time.Minute
	// secondPassDelay is how long after that it is forgotten once more.
	secondPassDelay = 15 * time.Minute
	// overdueAfter is when what waits for its channel to be quiet is told of in the log.
	overdueAfter = time.Hour
	// expiryInterval is how often links, sign-ins and keys are looked for that are over.
	expiryInterval = time.Minute
	// pageSize is how many rows are read, or forgotten, at a time.
	pageSize = 500
	// leaseIntervals is how many looks a process may miss before another takes over.
	leaseIntervals = 6
	// After a step it rests restTimes as long as that took, restMax at most.
	stepDelayFactor = 4
	maxStepDelay    = time.Second
	// stepTimeout ends a step that hangs. The longest read all of a large cell's journal, or
	// take out a channel of a million threads: minutes.
	stepTimeout = time.Hour
)

// errNotLeaseholder ends a look of a process that has lost its lease.
var errNotLeaseholder = errors.New("another process purges")

// Run forgets what is deleted, until ctx ends.
func (g *Purger) Run(ctx context.Context, ready func()) error {
	ready()
	tick := time.NewTicker(g.cfg.Every)
	defer tick.Stop()
	for {
		if err := g.runOnce(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, errNotLeaseholder) {
			g.log.Warn("what is deleted is not forgotten yet; trying again", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// step does one step of a purge, and rests.
func (g *Purger) step(ctx context.Context, do func(ctx context.Context) error) error {
	if err := g.ensureLease(ctx); err != nil {
		return err
	}
	defer g.keepAlive(ctx)()
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := do(limited); err != nil {
		return err
	}
	return sleep.For(ctx, min(stepDelayFactor*time.Since(began), maxStepDelay))
}

// keepAlive renews the lease until stop: a step may take longer than that lasts. Else another
// process begins anew meanwhile, loses it in the same step, and neither ever gets further.
func (g *Purger) keepAlive(ctx context.Context) (stop func()) {
	if g.cfg.Name == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() {
		tick := time.NewTicker(g.cfg.Every)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				_ = g.ensureLease(ctx) // the next step asks, too
			}
		}
	})
	return func() { cancel(); work.Wait() }
}

// ensureLease reports, with errNotMine, that another process purges. The lease is renewed in time.
func (g *Purger) ensureLease(ctx context.Context) error {
	now := g.now()
	if g.cfg.Name == "" || now.Sub(g.leased) < g.cfg.Every/2 {
		return nil
	}
	acquired, err := g.dir.Lease(ctx, "purge", g.cfg.Name, now, leaseIntervals*g.cfg.Every)
	if err == nil && !acquired {
		err = errNotLeaseholder
	}
	if err == nil {
		g.leased = now
	}
	return err
}

// runOnce goes over all that waits, once.
func (g *Purger) runOnce(ctx context.Context) (err error) {
	if err := g.ensureLease(ctx); err != nil {
		g.metrics.setPending(nil, g.now()) // the other one tells
		return err
	}
	if now := g.now(); now.Sub(g.cleared) >= expiryInterval {
		if err := g.dir.ForgetOver(ctx, now, pageSize); err != nil {
			return err
		}
		g.cleared = now
	}
	var all []directory.Purge
	for after := uint64(0); ; after = all[len(all)-1].Entry {
		some, err := g.dir.Purges(ctx, after, pageSize)
		if err != nil {
			return err
		}
		all = append(all, some...)
		if len(some) < pageSize {
			break
		}
	}
	g.metrics.setPending(all, g.now())
	byPlace := map[topology.Place][]directory.Purge{}
	var order []topology.Place
	for _, p := range all {
		if p.Channel == "" {
			err = errors.Join(err, g.purgeWorkspace(ctx, p))
			continue
		}
		if byPlace[p.Place] == nil {
			order = append(order, p.Place)
		}
		byPlace[p.Place] = append(byPlace[p.Place], p)
	}
	for _, place := range order {
		err = errors.Join(err, g.purgeChannels(ctx, place, byPlace[place]))
	}
	return err
}

// isDue reports whether it is time for something's next look.
func (g *Purger) isDue(p directory.Purge) bool {
	now := g.now()
	return !now.Before(p.Due) && now.Sub(p.Since) >= gracePeriod
}

// isQuiescent is the second half of P1: everything up to the log's end is derived and told of. It
// is so again when the log, or both, are forgotten.
func (g *Purger) isQuiescent(ctx context.Context, ch topology.ChannelRef) (bool, error) {
	m, err := g.stores.History.Mark(ctx, ch)
	if err != nil || m.Emitted < m.Applied {
		return false, err
	}
	rows, err := g.stores.Log.Tail(ctx, ch, m.Applied+1, 1)
	return len(rows) == 0, err
}

// warnIfOverdue tells of what can't be forgotten for long: without an owner that derives it, it waits.
func (g *Purger) warnIfOverdue(p directory.Purge, ch topology.ChannelID) {
	now := g.now()
	if now.Sub(p.Since) < overdueAfter || now.Sub(g.warnedAt[p.Entry]) < overdueAfter {
		return
	}
	g.warnedAt[p.Entry] = now
	g.log.Warn("a deleted channel is not derived yet, and waits to be forgotten", "workspace", p.Place.Workspace, "channel", ch, "dur", now.Sub(p.Since))
}

// finishPass notes a look; after the second one the directory forgets, too.
func (g *Purger) finishPass(ctx context.Context, p directory.Purge) error {
	if p.Looks == 0 {
		return g.dir.PurgeLooked(ctx, p, 1, g.now().Add(secondPassDelay))
	}
	for more := true; more; {
		err := g.step(ctx, func(ctx context.Context) (err error) {
			more, err = g.dir.ForgetRows(ctx, p, pageSize)
			return err
		})
		if err != nil {
			return err
		}
	}
	delete(g.warnedAt, p.Entry)
	delete(g.dropped, p.Entry)
	g.metrics.done.Inc()
	g.log.Info("forgot what was deleted", "workspace", p.Place.Workspace, "channel", p.Channel, "dur", g.now().Sub(p.Since))
	return nil
}

// purgeLogs forgets a channel's log and history (P2), if it is quiet.
func (g *Purger) purgeLogs(ctx context.Context, p directory.Purge, ch topology.ChannelRef) (done bool, err error) {
	if p.Looks == 0 {
		if quiet, err := g.isQuiescent(ctx, ch); err != nil || !quiet {
			g.warnIfOverdue(p, ch.Channel)
			return false, err
		}
	}
	for _, s := range g.stores.Forgetting {
		if err := g.step(ctx, func(ctx context.Context) error { return s.ForgetChannel(ctx, ch) }); err != nil {
			return false, err
		}
	}
	return true, nil
}

// purgeReadState forgets what people have read, in some channels or, without any, in all.
func (g *Purger) purgeReadState(ctx context.Context, p topology.Place, chs []topology.ChannelID) error {
	ids := []topology.UserID{change.MentionAll}
	for after := topology.UserID(""); ; {
		us, err := g.dir.Users(ctx, p, after, pageSize)
		if err != nil {
			return err
		}
		for _, u := range us {
			ids = append(ids, u.ID)
			after = u.ID
		}
		if err := g.step(ctx, func(ctx context.Context) error { return g.stores.Reading.ForgetReading(ctx, p, ids, chs) }); err != nil || len(us) < pageSize {
			return err
		}
		ids = ids[:0]
	}
}

// dropMembers takes those out whom a call that died has left in.
func (g *Purger) dropMembers(ctx context.Context, p directory.Purge) error {
	if _, done := g.dropped[p.Entry]; done {
		return nil
	}
	err := g.roster.DropMembers(ctx, p.Ref())
	if err != nil && !problem.Is(err, problem.Moved) { // of a workspace that is gone, too, nobody is told
		return err
	}
	g.dropped[p.Entry] = struct{}{}
	return nil
}

// purgeChannels forgets deleted channels of a place: those that are due, and quiet.
func (g *Purger) purgeChannels(ctx context.Context, place topology.Place, ps []directory.Purge) (err error) {
	var purged []directory.Purge
	var chs []topology.ChannelID
	for _, p := range ps {
		if e := g.dropMembers(ctx, p); e != nil {
			err = errors.Join(err, e)
			continue
		}
		if !g.isDue(p) {
			continue
		}
		done, e := g.purgeLogs(ctx, p, p.Ref())
		if err = errors.Join(err, e); !done {
			continue
		}
		purged = append(purged, p)
		chs = append(chs, p.Channel)
	}
	if len(chs) == 0 {
		return err
	}
	e := g.purgeReadState(ctx, place, chs)
	if e == nil {
		e = g.step(ctx, func(ctx context.Context) error { return g.stores.Index.ForgetDocs(ctx, place, chs) })
	}
	if e != nil {
		return errors.Join(err, e)
	}
	for _, p := range purged {
		err = errors.Join(err, g.finishPass(ctx, p))
	}
	return err
}

// purgeWorkspace forgets all of a place.
func (g *Purger) purgeWorkspace(ctx context.Context, p directory.Purge) error {
	if !g.isDue(p) {
		return nil
	}
	for after := topology.ChannelID(""); ; {
		chs, err := g.dir.ChannelIDs(ctx, p.Place, after, pageSize)
		if err != nil {
			return err
		}
		for _, ch := range chs {
			if done, err := g.purgeLogs(ctx, p, topology.ChannelRef{Place: p.Place, Channel: ch}); !done {
				return err
			}
			after = ch
		}
		if len(chs) < pageSize {
			break
		}
	}
	if err := g.purgeReadState(ctx, p.Place, nil); err != nil {
		return err
	}
	if err := g.step(ctx, func(ctx context.Context) error { return g.stores.Index.ForgetDocs(ctx, p.Place, nil) }); err != nil {
		return err
	}
	return g.finishPass(ctx, p)
}
