package channel

import (
	"context"
	"time"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// deriveChannels, deriveChanges and deriveBytes bound one round of a tailer: of
	// channels, of changes, and roughly of their texts.
	deriveChannels = 1024
	deriveChanges  = 4096
	deriveBytes    = 4 << 20
	// Failed rounds are repeated after deriveWaitMin, doubled up to deriveWaitMax.
	minDeriveBackoff = 10 * time.Millisecond
	maxDeriveBackoff = 2 * time.Second
	// A tailer waits for more once it has something to do: a round costs the stores
	// as much for one change as for fifty, and readers have the owner's tail
	// meanwhile. It waits deriveGatherMin at first, so that a shard that is lost
	// soon derives something, doubled by each round up to deriveGatherMax, which
	// delays mentions and search by less than anybody sees.
	minBatchDelay = 20 * time.Millisecond
	maxBatchDelay = 160 * time.Millisecond
	// cleanIdleTicks is how many beats a channel is idle before it is taken off the list of
	// those to recover: that is four calls of the store, which its next post would undo. The
	// next owner opens all on the list, so it should not be of a whole day.
	cleanIdleTicks = 60
	// maxCleanBatch bounds the channels of a shard that are cleaned in one go.
	maxCleanBatch = 512
)

// scheduleDerive queues a channel for the tailer. The shard's lock is held.
func (sh *shard) scheduleDerive(c *openChannel) {
	if c.deriveQueued || sh.closed {
		return
	}
	c.deriveQueued = true
	sh.pipeline.queueDerive(c)
}

func (cp *commitPipeline) queueDerive(c *openChannel) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.deriveQueue = append(cp.deriveQueue, c)
	notify(cp.wakeDerive)
}

// deriveLoop is the tailer: it carries confirmed changes into history, and then hands
// them to the emitter, until the desk's work ends. What it can't do now it does later:
// the next owner does the same from the same marks.
func (cp *commitPipeline) deriveLoop() {
	cp.runRounds(cp.wakeDerive, minBatchDelay, "changes not derived; trying again", func() func() error {
		channels := cp.dequeueDerive()
		if channels == nil {
			return nil
		}
		return func() error {
			err := cp.deriveRound(channels)
			cp.requeue(channels)
			cp.s.lagReduced.fire()
			return err
		}
	})
}

// runRounds does rounds of work until the desk's ends. next gives a round, or nil while there
// is nothing to do; a kick says that there may be, and more comes within gather, which each
// round doubles up to deriveGatherMax.
func (cp *commitPipeline) runRounds(wake <-chan struct{}, batchDelay time.Duration, operation string, next func() (round func() error)) {
	backoff := minDeriveBackoff
	for cp.s.deps.Pacer.Quiet(cp.ctx) == nil {
		round := next()
		if round == nil {
			select {
			case <-wake:
			case <-cp.ctx.Done():
				return
			}
			if batchDelay > 0 {
				_ = sleep.For(cp.ctx, batchDelay)
			}
			continue
		}
		err := round()
		if err == nil {
			backoff, batchDelay = minDeriveBackoff, min(2*batchDelay, maxBatchDelay)
			continue
		}
		if cp.ctx.Err() == nil {
			cp.s.metrics.retries.Inc()
			cp.s.log.Warn("derived data is behind", "what", operation, "err", err)
		}
		_ = sleep.For(cp.ctx, backoff)
		backoff = min(2*backoff, maxDeriveBackoff)
	}
}

// dequeueDerive takes the channels of the next round.
func (cp *commitPipeline) dequeueDerive() []*openChannel {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	n := min(deriveChannels, len(cp.deriveQueue))
	channels := cp.deriveQueue[:n:n]
	if cp.deriveQueue = cp.deriveQueue[n:]; len(cp.deriveQueue) == 0 {
		cp.deriveQueue = nil
	}
	return channels
}

// requeue puts channels that are still behind to the end.
func (cp *commitPipeline) requeue(channels []*openChannel) {
	for _, c := range channels {
		c.sh.mu.Lock()
		c.mu.Lock()
		c.deriveQueued = false
		if c.tail.applied < c.tail.head.Rev {
			c.sh.scheduleDerive(c)
		}
		c.mu.Unlock()
		c.sh.mu.Unlock()
	}
}

// budget is what is left of a round.
type budget struct{ changes, bytes int }

// deriveBatch is what a round does for one channel.
type deriveBatch struct {
	channel *openChannel
	changes []change.Change // from a rev up to applied+1 on
}

// deriveRound derives some changes of some channels.
func (cp *commitPipeline) deriveRound(channels []*openChannel) error {
	todo, err := cp.gather(channels)
	if len(todo) == 0 {
		return err
	}
	batches := make([]history.Batch, 0, len(todo))
	for _, b := range todo {
		batches = append(batches, history.Batch{Channel: b.channel.ref, Changes: b.changes})
	}
	if err := cp.s.deps.History.Apply(cp.ctx, batches); err != nil {
		if problem.Is(err, problem.Conflict) {
			for _, b := range todo {
				b.channel.sh.reloadCheckpoint(cp.ctx, b.channel)
			}
		}
		return err
	}
	for _, b := range todo {
		b.channel.sh.recordApplied(b)
	}
	return err
}

// gather is what the round's budget allows of the channels' changes. A channel that can't
// be read holds up no other.
func (cp *commitPipeline) gather(channels []*openChannel) (todo []deriveBatch, err error) {
	todo = make([]deriveBatch, 0, len(channels))
	left := budget{changes: deriveChanges, bytes: deriveBytes}
	for _, c := range channels {
		if left.changes <= 0 || left.bytes <= 0 {
			break // the others' turn comes
		}
		if c.sh.ctx.Err() != nil {
			continue // the next owner's
		}
		cs, e := c.sh.unappliedChanges(cp.ctx, c, &left)
		if e != nil {
			err = e
		} else if len(cs) > 0 {
			todo = append(todo, deriveBatch{c, cs})
		}
	}
	return todo, err
}

// recordApplied notes what history has now, and has events made of it.
func (sh *shard) recordApplied(b deriveBatch) {
	last := b.changes[len(b.changes)-1].Rev
	b.channel.mu.Lock()
	t := b.channel.tail
	was := t.applied
	if last > was {
		sh.lag.Add(-int64(last - was)) //nolint:gosec // far below 2^63
		sh.lagBytes.Add(-t.rangeBytes(was, last))
		t.applied = last
	}
	t.trim(tailKeep)
	b.channel.mu.Unlock()
	sh.scheduleEmit(b.channel.ref, was, last, b.changes)
}

// unappliedChanges is the next changes of a channel that history lacks: from memory, or
// from the log, if history fell back.
func (sh *shard) unappliedChanges(ctx context.Context, c *openChannel, left *budget) ([]change.Change, error) {
	c.mu.Lock()
	t := c.tail
	from, head := t.applied+1, t.head.Rev
	if from >= t.from {
		cs := make([]change.Change, 0, min(int(head+1-from), left.changes)) //nolint:gosec // at most the tail's entries
		for rev := from; rev <= head && left.changes > 0 && left.bytes > 0; rev++ {
			e := t.at(rev)
			left.changes--
			left.bytes -= e.bytes()
			cs = append(cs, e.Change)
		}
		c.mu.Unlock()
		return cs, nil
	}
	until := t.from - 1
	c.mu.Unlock()
	cs, err := sh.hold.Tail(ctx, c.ref, from, int(min(until-from+1, logPage)))
	left.changes -= len(cs)
	if err != nil {
		return nil, err
	}
	if len(cs) == 0 || cs[0].Rev != from { // history is never that far behind
		return nil, problem.New(problem.Internal, "the log of channel %s lacks rev %d, which is not derived", c.ref.Channel, from)
	}
	return cs, nil
}

// reloadCheckpoint reads where history is: it may be behind what this server believes
// if it lost its last writes.
func (sh *shard) reloadCheckpoint(ctx context.Context, c *openChannel) {
	m, err := sh.s.deps.History.Mark(ctx, c.ref)
	if err != nil {
		return
	}
	c.mu.Lock()
	t := c.tail
	was := t.applied
	if m.Applied < was {
		sh.lag.Add(int64(was - m.Applied)) //nolint:gosec // far below 2^63
		sh.lagBytes.Add(t.rangeBytes(m.Applied, was))
		t.applied = m.Applied
	}
	c.mu.Unlock()
	// What is in history again is emitted again; so is what the mark lacks below.
	sh.scheduleEmit(c.ref, min(m.Emitted, m.Applied), m.Applied, nil)
}

// clean takes channels that are idle and derived off the list to recover. Their marks
// must be stored by then: whoever finds a channel on no list goes by its mark.
func (sh *shard) clean(ctx context.Context) {
	type job struct {
		ref topology.ChannelRef
		cleanCandidate
	}
	var jobs []job
	now := time.Now()
	sh.mu.Lock()
	for ref, c := range sh.cleanCandidates {
		if _, pending := sh.pendingCheckpoints[ref]; !pending && now.Sub(c.since) >= cleanIdleTicks*sh.s.cfg.BeaconEvery && len(jobs) < maxCleanBatch {
			jobs = append(jobs, job{ref, c})
		}
	}
	sh.mu.Unlock()
	for _, j := range jobs {
		if err := sh.hold.Clean(ctx, j.ref, j.upTo); err != nil {
			return // the next tick goes on
		}
		sh.mu.Lock()
		if sh.cleanCandidates[j.ref] == j.cleanCandidate {
			delete(sh.cleanCandidates, j.ref)
		}
		sh.mu.Unlock()
	}
}
