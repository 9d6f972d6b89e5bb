package channel

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// A failed round is retried with exponential backoff from minDeriveBackoff to maxDeriveBackoff.
	minDeriveBackoff = 10 * time.Millisecond
	maxDeriveBackoff = 2 * time.Second
	// deriveLoop waits briefly to batch changes, because one change costs the stores as much as
	// fifty, and reads are served from the in-memory tail in the meantime. The delay starts at
	// minBatchDelay, so that even a short-lived owner makes progress. It doubles each pass up to
	// maxBatchDelay, which does not noticeably delay mentions or search.
	minBatchDelay = 20 * time.Millisecond
	maxBatchDelay = 160 * time.Millisecond
)

// budget is the remaining capacity of a round, in changes and their approximate memory.
type budget struct{ changes, bytes int }

// roundBudget returns the size of one write to the history store. A shared pipeline's commits go to the same database and
// wait for that write, so it is short. A remote store divides a large write into concurrent requests.
func (cp *commitPipeline) roundBudget() budget {
	if cp.shared {
		return budget{changes: 256, bytes: 512 << 10}
	}
	return budget{changes: 4096, bytes: 4 << 20}
}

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
	delay, behind := minBatchDelay, false
	cp.runRounds(cp.wakeDerive, "apply changes to history", func() func() error {
		if cp.queuedForDerive() == 0 {
			return nil
		}
		return func() (err error) {
			if !behind {
				_ = sleep.For(cp.ctx, delay) // the pass checks the context
				delay = backoff.Policy{Max: maxBatchDelay}.After(delay)
			}
			behind, err = cp.derivePass(cp.dequeueDerive())
			return err
		}
	})
}

// runRounds runs rounds of background work until the pipeline stops, backing off after failures.
// next returns the next round, or nil if there is no work, in which case runRounds waits for a signal on wake.
func (cp *commitPipeline) runRounds(wake <-chan struct{}, operation string, next func() (round func() error)) {
	retry := backoff.New(minDeriveBackoff, maxDeriveBackoff)
	for cp.ctx.Err() == nil {
		round := next()
		if round == nil {
			_ = sleep.Until(cp.ctx, wake)
			continue
		}
		err := round()
		if err == nil {
			retry.Reset()
			continue
		}
		if cp.ctx.Err() == nil {
			cp.s.metrics.retries.Inc()
			cp.s.log.Warn("failed to update derived data; retrying", "what", operation, "err", err)
		}
		_ = retry.Sleep(cp.ctx)
	}
}

func (cp *commitPipeline) queuedForDerive() int {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return len(cp.deriveQueue)
}

// dequeueDerive empties the queue. It returns the channels sorted, so that a round writes neighboring rows, and appends
// to few partitions of the event log.
func (cp *commitPipeline) dequeueDerive() []*openChannel {
	cp.mu.Lock()
	channels := cp.deriveQueue
	cp.deriveQueue = nil
	cp.mu.Unlock()
	slices.SortFunc(channels, func(a, b *openChannel) int {
		if a.sh != b.sh {
			return cmp.Compare(a.sh.id, b.sh.id)
		}
		return cmp.Or(cmp.Compare(a.ref.Workspace, b.ref.Workspace), cmp.Compare(a.ref.Channel, b.ref.Channel))
	})
	return channels
}

// derivePass gives each channel a place in one round. It reports whether it left changes that were due, so that the
// next pass should not wait. An error in one round does not stop the others.
func (cp *commitPipeline) derivePass(channels []*openChannel) (behind bool, err error) {
	for len(channels) > 0 && cp.ctx.Err() == nil {
		r := deriveRound{left: cp.roundBudget()}
		roundErr := cp.runRound(&r, channels)
		cp.requeue(channels[:r.channels])
		cp.s.lagReduced.fire()
		channels, behind, err = channels[r.channels:], behind || r.behind || roundErr != nil, cmp.Or(err, roundErr)
		runtime.Gosched() // posts go first
	}
	return behind, err
}

// requeue puts channels that still have unapplied changes back into the queue.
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

// deriveRound is one write to the history store.
type deriveRound struct {
	left     budget
	channels int  // the number that it has taken
	behind   bool // it has left changes of one of them
}

// deriveBatch holds the changes of one channel that a round applies to the history store.
type deriveBatch struct {
	channel    *openChannel
	changes    []change.Change // the first rev is at most applied+1
	tombstones []history.Part
}

// runRound applies pending changes of the first channels to the history store.
func (cp *commitPipeline) runRound(r *deriveRound, channels []*openChannel) error {
	buffer, ok := cp.s.deriveBuffers.Get().(*[]change.Change)
	if !ok {
		buffer = new([]change.Change)
	}
	defer func() {
		clear(*buffer)
		*buffer = (*buffer)[:0]
		cp.s.deriveBuffers.Put(buffer)
	}()
	todo, err := cp.gather(r, channels, buffer)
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
func (cp *commitPipeline) gather(r *deriveRound, channels []*openChannel, buffer *[]change.Change) (todo []deriveBatch, err error) {
	todo = make([]deriveBatch, 0, min(len(channels), r.left.changes))
	expiryWeight := r.left.changes / 2 // erasing messages delays the other channels, so a round has at most two expiries
	for ; r.channels < len(channels) && r.left.changes > 0 && r.left.bytes > 0; r.channels++ {
		c := channels[r.channels]
		if c.sh.ctx.Err() != nil {
			continue // shard lost; the next owner applies these changes
		}
		cs, head, e := c.sh.unappliedChanges(cp.ctx, c, r, buffer)
		if err = cmp.Or(e, err); len(cs) == 0 {
			continue
		}
		if cs[0].Kind == change.Expired {
			r.left.changes -= expiryWeight
		}
		r.behind = r.behind || cs[len(cs)-1].Rev < head
		todo = append(todo, deriveBatch{channel: c, changes: cs})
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

// unappliedChanges returns the channel's next changes that are not in the history store, and its head. They are
// copied from memory to buffer, or come from the log if the history store has lost writes. Only the first may be an
// Expired change, because its messages are erased from what the store already has.
//
// A channel may take a whole round's budget even if less is left, because the rest would have to wait for another pass.
func (sh *shard) unappliedChanges(
	ctx context.Context, c *openChannel, r *deriveRound, buffer *[]change.Change,
) (_ []change.Change, head topology.Rev, _ error) {
	c.mu.Lock()
	t := c.tail
	from, head := t.applied+1, t.head.Rev
	if from >= t.from {
		first, limit, bytes := len(*buffer), sh.pipeline.roundBudget(), 0
		for rev := from; rev <= head && len(*buffer)-first < limit.changes && bytes < limit.bytes; rev++ {
			e := t.at(rev)
			if e.Kind == change.Expired && rev > from {
				break
			}
			bytes += e.bytes()
			*buffer = append(*buffer, e.Change)
		}
		c.mu.Unlock()
		r.left.changes, r.left.bytes = r.left.changes-(len(*buffer)-first), r.left.bytes-bytes
		return slices.Clip((*buffer)[first:]), head, nil
	}
	until := t.from - 1
	c.mu.Unlock()
	cs, err := sh.hold.Tail(ctx, c.ref, from, int(min(until-from+1, logPage)))
	r.left.changes -= len(cs)
	if err != nil {
		return nil, head, err
	}
	if len(cs) == 0 || cs[0].Rev != from { // the log never drops changes that history still needs
		return nil, head, problem.New(problem.Internal,
			"cannot apply changes to history: the log of channel %s is missing rev %d", c.ref.Channel, from)
	}
	if i := slices.IndexFunc(cs[1:], func(c change.Change) bool { return c.Kind == change.Expired }); i >= 0 {
		cs = cs[:i+1]
	}
	return cs, head, nil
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
