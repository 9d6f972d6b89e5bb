package channel

import (
	"cmp"
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	// deriveChannels, deriveChanges and deriveBytes limit the channels, changes and approximate
	// text size of one write to the history store.
	deriveChannels = 1024
	deriveChanges  = 4096
	deriveBytes    = 4 << 20
	// expiryWeight is the cost of an Expired change in a round, in changes. Erasing its messages delays
	// the other channels, so a round has at most two.
	expiryWeight = deriveChanges / 2
	// A failed round is retried with exponential backoff from minDeriveBackoff to maxDeriveBackoff.
	minDeriveBackoff = 10 * time.Millisecond
	maxDeriveBackoff = 2 * time.Second
	// deriveLoop waits briefly to batch changes, because one change costs the stores as much as
	// fifty, and reads are served from the in-memory tail in the meantime. The delay starts at
	// minBatchDelay, so that even a short-lived owner makes progress. It doubles each round up to
	// maxBatchDelay, which does not noticeably delay mentions or search.
	minBatchDelay = 20 * time.Millisecond
	maxBatchDelay = 160 * time.Millisecond
)

// scheduleDerive queues a channel for deriveLoop. The caller must hold sh.mu.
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

// deriveLoop applies confirmed changes to the history store and passes them on to emitLoop, until
// the pipeline stops. Failed work is retried. After a takeover, the next owner resumes from the
// stored checkpoints.
func (cp *commitPipeline) deriveLoop() {
	cp.runRounds(cp.wakeDerive, minBatchDelay, "apply changes to history", func() func() error {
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

// runRounds runs rounds of background work until the pipeline stops, backing off after failures.
// next returns the next round, or nil if there is no work. When idle, runRounds waits for a signal
// on wake and then for batchDelay, so that more work can accumulate. Each successful round doubles
// batchDelay, up to maxBatchDelay.
func (cp *commitPipeline) runRounds(wake <-chan struct{}, batchDelay time.Duration, operation string, next func() (round func() error)) {
	retry := backoff.New(minDeriveBackoff, maxDeriveBackoff)
	for cp.ctx.Err() == nil {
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
			retry.Reset()
			batchDelay = backoff.Policy{Max: maxBatchDelay}.After(batchDelay)
			continue
		}
		if cp.ctx.Err() == nil {
			cp.s.metrics.retries.Inc()
			cp.s.log.Warn("failed to update derived data; retrying", "what", operation, "err", err)
		}
		_ = retry.Sleep(cp.ctx)
	}
}

// dequeueDerive removes and returns the channels for the next round.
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

// requeue puts channels that still have unapplied changes at the end of the queue.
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

// budget is the remaining capacity of a round.
type budget struct{ changes, bytes int }

// deriveBatch holds the changes of one channel that a round applies to the history store.
type deriveBatch struct {
	channel    *openChannel
	changes    []change.Change // the first rev is at most applied+1
	tombstones []history.Part
}

// deriveRound applies pending changes of the given channels to the history store.
func (cp *commitPipeline) deriveRound(channels []*openChannel) error {
	buffer, ok := cp.s.deriveBuffers.Get().(*[]change.Change)
	if !ok {
		buffer = new([]change.Change)
	}
	defer func() {
		clear(*buffer)
		*buffer = (*buffer)[:0]
		cp.s.deriveBuffers.Put(buffer)
	}()
	todo, err := cp.gather(channels, buffer)
	if len(todo) == 0 {
		return err
	}
	batches := make([]history.Batch, 0, len(todo))
	for _, b := range todo {
		batches = append(batches, history.Batch{Channel: b.channel.ref, Changes: b.changes, Tombstones: b.tombstones})
	}
	if err := cp.s.deps.History.Apply(cp.ctx, batches); err != nil {
		if problem.Is(err, problem.Conflict) {
			for _, b := range todo {
				b.channel.sh.reloadCheckpoint(cp.ctx, b.channel)
			}
		}
		return err
	}
	now := time.Now()
	for _, b := range todo {
		b.channel.sh.recordApplied(b, now)
	}
	return err
}

// gather collects the channels' unapplied changes, up to the budget of one round, and redacts the
// text that they make obsolete in the log. An error in one channel does not block the others.
func (cp *commitPipeline) gather(channels []*openChannel, buffer *[]change.Change) (todo []deriveBatch, err error) {
	todo = make([]deriveBatch, 0, len(channels))
	left := budget{changes: deriveChanges, bytes: deriveBytes}
	for _, c := range channels {
		if left.changes <= 0 || left.bytes <= 0 {
			break // the remaining channels go in a later round
		}
		if c.sh.ctx.Err() != nil {
			continue // shard lost; the next owner applies these changes
		}
		cs, e := c.sh.unappliedChanges(cp.ctx, c, &left, buffer)
		if len(cs) > 0 && cs[0].Kind == change.Expired {
			left.changes -= expiryWeight
		}
		if e != nil {
			err = e
		} else if len(cs) > 0 {
			todo = append(todo, deriveBatch{channel: c, changes: cs})
		}
	}
	todo, redactErr := redactLogs(cp.ctx, todo)
	return todo, cmp.Or(redactErr, err)
}

// recordApplied records that b is in the history store and queues its events for the event log.
func (sh *shard) recordApplied(b deriveBatch, now time.Time) {
	last := b.changes[len(b.changes)-1].Rev
	b.channel.mu.Lock()
	t := b.channel.tail
	was := t.applied
	if last > was {
		sh.lag.add(b.channel.ref.Workspace, -int64(last-was), -t.rangeBytes(was, last)) //nolint:gosec // far below 2^63
		t.applied = last
	}
	t.trim(sh.s.recent, now)
	b.channel.mu.Unlock()
	sh.scheduleEmit(b.channel.ref, was, last, b.changes)
}

// unappliedChanges returns the channel's next changes that are not in the history store. They are
// copied from memory to buffer, or come from the log if the history store has lost writes. Only the first may be an
// Expired change, because its messages are erased from what the store already has.
func (sh *shard) unappliedChanges(ctx context.Context, c *openChannel, left *budget, buffer *[]change.Change) ([]change.Change, error) {
	c.mu.Lock()
	t := c.tail
	from, head := t.applied+1, t.head.Rev
	if from >= t.from {
		first := len(*buffer)
		for rev := from; rev <= head && left.changes > 0 && left.bytes > 0; rev++ {
			e := t.at(rev)
			if e.Kind == change.Expired && rev > from {
				break
			}
			left.changes--
			left.bytes -= e.bytes()
			*buffer = append(*buffer, e.Change)
		}
		c.mu.Unlock()
		return slices.Clip((*buffer)[first:]), nil
	}
	until := t.from - 1
	c.mu.Unlock()
	cs, err := sh.hold.Tail(ctx, c.ref, from, int(min(until-from+1, logPage)))
	left.changes -= len(cs)
	if err != nil {
		return nil, err
	}
	if len(cs) == 0 || cs[0].Rev != from { // the log never drops changes that history still needs
		return nil, problem.New(problem.Internal,
			"cannot apply changes to history: the log of channel %s is missing rev %d", c.ref.Channel, from)
	}
	if i := slices.IndexFunc(cs[1:], func(c change.Change) bool { return c.Kind == change.Expired }); i >= 0 {
		cs = cs[:i+1]
	}
	return cs, nil
}

// reloadCheckpoint rereads the channel's history checkpoint, which may have moved backwards if the
// history store lost its latest writes.
func (sh *shard) reloadCheckpoint(ctx context.Context, c *openChannel) {
	m, err := sh.s.deps.History.Mark(ctx, c.ref)
	if err != nil {
		return
	}
	c.mu.Lock()
	t := c.tail
	was := t.applied
	if m.Applied < was {
		sh.lag.add(c.ref.Workspace, int64(was-m.Applied), t.rangeBytes(m.Applied, was)) //nolint:gosec // far below 2^63
		t.applied = m.Applied
	}
	c.mu.Unlock()
	// Reapplied changes will be emitted again. Also emit the earlier ones that the checkpoint does
	// not record as emitted.
	sh.scheduleEmit(c.ref, min(m.Emitted, m.Applied), m.Applied, nil)
}
