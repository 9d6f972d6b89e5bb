package worker

import (
	"context"
	"sync/atomic"
	"time"

	"parley/cell/eventlog"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// channelsMax bounds the channels whose last rev a partition remembers. Beyond it
// all are forgotten: what is handled twice then changes nothing.
const channelsMax = 10_000

// partition consumes one partition. All but at belongs to its goroutine.
type partition struct {
	w  *Worker
	id topology.Shard

	at        atomic.Uint64 // handled up to here
	committed eventlog.Position
	due       time.Time // when at is to be stored, if it has left committed
	started   bool
	lastRev   map[topology.ChannelRef]topology.Rev

	// Of partitions that are shared out, see share.go.
	stop  context.CancelFunc
	lost  atomic.Bool   // another worker may have the partition: commit nothing
	ended chan struct{} // closed when consume has returned
}

func newPartition(w *Worker, id topology.Shard) *partition {
	return &partition{w: w, id: id, lastRev: map[topology.ChannelRef]topology.Rev{}, ended: make(chan struct{})}
}

func (p *partition) position() eventlog.Position { return eventlog.Position(p.at.Load()) }

// processed is up to where all that was read has taken effect.
func (p *partition) processed() eventlog.Position {
	if l := p.w.deps.async; l != nil {
		return l.processedUpTo(p.id, p.position())
	}
	return p.position()
}

// consume handles the partition's events until ctx ends.
func (p *partition) consume(ctx context.Context) {
	defer close(p.ended)
	retries := p.w.newBackoff("handling events")
	for ctx.Err() == nil {
		if err := p.poll(ctx); err != nil && ctx.Err() == nil {
			retries.wait(ctx, err, "shard", p.id)
		} else {
			retries.reset()
		}
	}
	if p.lost.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if err := p.commit(ctx); err != nil {
		p.w.deps.Log.Warn("position not stored: some events will be handled again", "shard", p.id, "err", err)
	}
}

// poll waits for events, handles some, and commits what is due.
func (p *partition) poll(ctx context.Context) error {
	if !p.started {
		at, err := p.w.deps.Events.Committed(ctx, p.w.cfg.Group, p.id)
		if err != nil {
			return err
		}
		p.at.Store(uint64(at))
		p.committed, p.started = at, true
	}
	if err := p.wait(ctx); err != nil {
		return err
	}
	if err := p.processBatch(ctx); err != nil {
		return err
	}
	if p.commitDue() {
		return p.commit(ctx)
	}
	return nil
}

// wait returns when there may be events, or when a commit is due.
func (p *partition) wait(ctx context.Context) error {
	waiting := ctx
	if p.position() != p.committed {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadline(ctx, p.due)
		defer cancel()
	}
	err := p.w.deps.Events.Wait(waiting, p.id, p.position())
	if ctx.Err() == nil && waiting.Err() != nil {
		return nil // a commit is due
	}
	if err == nil && p.w.cfg.Gather > 0 {
		_ = sleep.For(ctx, p.w.cfg.Gather)
	}
	return err
}

// processBatch handles one batch, in one of the worker's slots.
func (p *partition) processBatch(ctx context.Context) error {
	select {
	case p.w.slots <- struct{}{}:
		defer func() { <-p.w.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	events, last, err := p.w.deps.Events.Read(ctx, p.id, p.position(), p.w.cfg.Batch)
	if err != nil || last <= p.position() { // it moves without events, too: past those that retention took
		return err
	}
	if fresh := p.dedupe(events); len(fresh) > 0 {
		if p.w.deps.async != nil {
			p.w.deps.async.enqueue(p.id, p.position(), fresh)
		} else if err := p.handle(ctx, fresh); err != nil {
			return err
		}
		p.w.handled.Add(uint64(len(fresh)))
	}
	if p.position() == p.committed {
		p.due = p.w.nextCommit()
	}
	p.at.Store(uint64(last))
	if len(p.lastRev) > channelsMax {
		clear(p.lastRev)
	}
	for _, e := range events {
		p.lastRev[e.Channel] = max(p.lastRev[e.Channel], e.Rev)
	}
	return nil
}

func (p *partition) handle(ctx context.Context, events []eventlog.Event) error {
	ctx, cancel := context.WithTimeout(ctx, handleTimeout)
	defer cancel()
	return p.w.deps.Handle(ctx, events)
}

// dedupe leaves out what was had: a feeder that crashed appends again.
func (p *partition) dedupe(events []eventlog.Event) []eventlog.Event {
	fresh := make([]eventlog.Event, 0, len(events))
	inBatch := make(map[topology.ChannelRef]topology.Rev)
	for _, e := range events {
		if e.Rev > max(p.lastRev[e.Channel], inBatch[e.Channel]) {
			inBatch[e.Channel] = e.Rev
			fresh = append(fresh, e)
		}
	}
	return fresh
}

func (p *partition) commitDue() bool {
	return p.processed() >= p.committed+maxUncommitted || p.position() != p.committed && !time.Now().Before(p.due)
}

// commit stores how far the partition is done.
func (p *partition) commit(ctx context.Context) error {
	at := p.processed()
	if at <= p.committed { // what was read is still under way
		p.due = p.w.nextCommit()
		return nil
	}
	if err := p.w.deps.Events.Commit(ctx, p.w.cfg.Group, p.id, at); err != nil {
		return err
	}
	p.committed, p.due = at, p.w.nextCommit()
	return nil
}
