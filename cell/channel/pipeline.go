package channel

import (
	"context"
	"slices"
	"sync"
	"time"

	"parley/internal/problem"
)

// A desk is where requests wait for their turn, and where what was committed waits to be
// derived and emitted. A turn commits what waits in one go, so that one write, one
// confirmation and one wake-up of the router serve many; so does each round of the tailer and
// the emitter. All shards of a server share a desk if its message store takes many shards
// in one write (msglog.Joiner); else each has its own, so that a slow part of the store
// holds up no other.
type commitPipeline struct {
	s     *Server
	ctx   context.Context //nolint:containedctx // ends with the server, or with the only shard: that of rounds, not a caller's
	group *runGroup

	mu     sync.Mutex
	queues [numClasses]commitQueue

	workers    map[*commitWorker]struct{} // one for each worker
	commitDone signal                     // a turn was over

	deriveQueue []*openChannel // have changes that are not derived, in order
	wakeDerive  chan struct{}  // capacity 1: the tailer should look

	emitQueue []*eventBacklog // what the event log lacks, in order
	wakeEmit  chan struct{}   // capacity 1: the emitter should look
}

// commitQueue is requests of one kind of weight. What is bulky has turns of its own: a post
// should not wait until a thousand messages of an import are encoded.
type commitQueue struct {
	ready  []*openChannel // the first request that waits there is of this kind, and they are in no turn
	active int            // under way
	limit  int            // at a time
}

const (
	classSmall = iota
	classBulk
	numClasses
	// bulkThreshold changes on, a request is bulky.
	bulkThreshold = 32
)

// With one turn at a time, a post waits for those of other channels first, which on a store
// behind a network is most of its time; with very many, each has a write and a
// confirmation of its own. One that a disk's sync ends needs only one more beside it: that
// is being numbered meanwhile.
const (
	maxShardCommits  = 4
	maxSharedCommits = 2
)

// newCommitPipeline makes a desk whose work ends with ctx.
func newCommitPipeline(ctx context.Context, s *Server, g *runGroup, concurrency int) *commitPipeline {
	return &commitPipeline{
		s: s, ctx: ctx, group: g, queues: [numClasses]commitQueue{classSmall: {limit: concurrency}, classBulk: {limit: concurrency / 2}},
		workers:    map[*commitWorker]struct{}{},
		wakeDerive: make(chan struct{}, 1), wakeEmit: make(chan struct{}, 1),
	}
}

// start begins the desk's tailer and emitter; false when the run is ending.
func (cp *commitPipeline) start() bool {
	return cp.group.spawn(cp.deriveLoop) && cp.group.spawn(cp.emitLoop)
}

// notify fills a channel of capacity 1.
func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// pipelineState is a shard's part in its desk, under the desk's lock.
type pipelineState struct {
	stopped    bool          // takes no requests any more
	queued     int           // requests that wait for a turn
	committing int           // channels in turns
	drained    chan struct{} // closed when shut and nothing is being committed
}

// enqueue hands a request to a turn, beginning one if need be.
func (cp *commitPipeline) enqueue(r *request) error {
	c, sh := r.channel, r.channel.sh
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if sh.stopped {
		return notOwner(sh.id)
	}
	if sh.queued >= cp.s.cfg.QueueMax {
		return &problem.Error{Kind: problem.Unavailable, Msg: "too much is being posted at the moment; try again", RetryAfter: 200 * time.Millisecond}
	}
	first := !c.committing && len(c.waiting) == 0
	if first && !cp.startWorker(r.sizeClass()) {
		return notOwner(sh.id)
	}
	c.waiting = append(c.waiting, r)
	sh.queued++
	if first {
		cp.markReady(c)
	}
	return nil
}

// startWorker begins to take turns, unless enough are under way; false when the run is ending.
// The lock is held.
func (cp *commitPipeline) startWorker(class int) bool {
	queue := &cp.queues[class]
	if queue.active == queue.limit {
		return true
	}
	if !cp.group.spawn(func() { cp.runWorker(class) }) {
		return false
	}
	queue.active++
	return true
}

// markReady puts a channel into the line of its next request. The lock is held.
func (cp *commitPipeline) markReady(c *openChannel) {
	queue := &cp.queues[c.waiting[0].sizeClass()]
	queue.ready = append(queue.ready, c)
}

// runWorker takes turns while something of a kind waits.
func (cp *commitPipeline) runWorker(class int) {
	var batch []*request
	worker := &commitWorker{}
	for {
		if batch = cp.nextBatch(class, batch, worker); len(batch) == 0 {
			return
		}
		cp.groupCommit(batch)
	}
}

// nextBatch ends a turn and gives the requests of the following one: of channels that are in
// no other. Without any, the turns are fewer by one.
func (cp *commitPipeline) nextBatch(class int, done []*request, worker *commitWorker) (batch []*request) {
	now := time.Now()
	for _, r := range done {
		r.channel.sh.releaseAt(r.channel, now)
	}
	cp.mu.Lock()
	defer cp.mu.Unlock()
	for _, r := range done {
		if r.channel.committing {
			cp.finishCommit(r.channel, class)
		}
	}
	if len(done) > 0 {
		worker.counter++
		cp.commitDone.fire()
	}
	batch = cp.dequeueBatch(class)
	if len(batch) == 0 {
		cp.queues[class].active--
		delete(cp.workers, worker)
		return nil
	}
	worker.counter++
	cp.workers[worker] = struct{}{}
	return batch
}

// finishCommit puts a channel that was in a turn back in line, if something waits there.
func (cp *commitPipeline) finishCommit(c *openChannel, class int) {
	c.committing = false
	c.sh.committing--
	c.sh.signalIfDrained()
	if len(c.waiting) == 0 {
		return
	}
	cp.markReady(c)
	if next := c.waiting[0].sizeClass(); next != class { // whose turns may all be over
		cp.startWorker(next)
	}
}

// dequeueBatch takes what waits in a line, as much as a commit may hold, and at least one request
// if there is any. The lock is held.
func (cp *commitPipeline) dequeueBatch(class int) (batch []*request) {
	queue := &cp.queues[class]
	weight, bytes := 0, 0
	fits := func(r *request) bool {
		if len(batch) > 0 && (weight+r.weight > cp.s.cfg.BatchMax || bytes+r.bytes > batchBytes) {
			return false
		}
		weight += r.weight
		bytes += r.bytes
		return true
	}
	for len(queue.ready) > 0 {
		c := queue.ready[0]
		n := 0
		for n < len(c.waiting) && c.waiting[n].sizeClass() == class && fits(c.waiting[n]) {
			batch = append(batch, c.waiting[n])
			n++
		}
		if n == 0 {
			return batch
		}
		c.waiting = slices.Delete(c.waiting, 0, n)
		c.committing = true
		c.sh.committing++
		c.sh.queued -= n
		queue.ready = queue.ready[1:]
	}
	queue.ready = nil
	return batch
}

// stopShard has a shard take no request any more: those that wait are sent to the next owner,
// who begins when the turns under way are over. The shard's lock is held.
func (cp *commitPipeline) stopShard(sh *shard) {
	now := time.Now()
	cp.mu.Lock()
	defer cp.mu.Unlock()
	sh.stopped = true
	for _, c := range sh.channels {
		for _, r := range c.waiting {
			r.fail(notOwner(sh.id))
			sh.releaseLocked(c, now)
		}
		c.waiting = nil
	}
	sh.queued = 0
	for class := range cp.queues {
		queue := &cp.queues[class]
		queue.ready = slices.DeleteFunc(queue.ready, func(c *openChannel) bool { return c.sh == sh })
	}
	sh.signalIfDrained()
}

// signalIfDrained tells those who wait for the end of the shard's turns. The desk's lock is held.
func (q *pipelineState) signalIfDrained() {
	if !q.stopped || q.committing > 0 {
		return
	}
	select {
	case <-q.drained:
	default:
		close(q.drained)
	}
}
