package channel

import (
	"context"
	"slices"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// A commitPipeline queues requests for group commit, and queues committed changes for the history
// store and the event log. A group commit serves many requests with one write, one fence check and
// one router wake-up. deriveLoop and emitLoop batch their work in the same way.
//
// All shards of a server share one pipeline if the message store supports multi-shard writes
// (msglog.Joiner). Otherwise each shard has its own, so that a slow partition of the store does not
// block the others. Such a pipeline also commits each workspace separately, because the driver queues
// writes by workspace, and a commit waits for the slowest of its writes.
type commitPipeline struct {
	s      *Server
	ctx    context.Context //nolint:containedctx // lifetime of the server, or of the pipeline's only shard; not tied to a request
	group  *runGroup
	shared bool // by all shards

	mu     sync.Mutex
	queues map[queueKey]*commitQueue

	workers    map[*commitWorker]struct{} // active commit workers
	commitDone signal                     // fired after each group commit

	deriveQueue []*openChannel // FIFO of channels with changes not yet in the history store
	wakeDerive  chan struct{}  // capacity 1; wakes deriveLoop

	emitQueue []*eventBacklog // FIFO of channels with changes not yet in the event log
	wakeEmit  chan struct{}   // capacity 1; wakes emitLoop
}

// commitQueue is the queue for one size class of requests. Bulk requests are committed separately,
// so that a post does not wait while a thousand imported messages are encoded.
type commitQueue struct {
	ready  []*openChannel // channels that are not being committed and whose next request is in this class
	active int            // running commit workers
	limit  int            // maximum number of commit workers
}

// queueKey identifies a commitQueue.
type queueKey struct {
	workspace topology.WorkspaceID // empty in a shared pipeline
	class     int
}

const (
	classSmall = iota
	classBulk
	// bulkThreshold is the minimum number of changes in a bulk request.
	bulkThreshold = 32
)

// Limits on concurrent group commits per queue. With only one, a post waits for the commits of
// other channels, which dominates its latency on a remote store. With too many, each post pays for
// its own write and fence check. A shared pipeline is bound by disk syncs and needs only two: one
// batch is prepared while the other syncs.
const (
	maxShardCommits  = 4
	maxSharedCommits = 2
)

// newCommitPipeline returns a pipeline that stops when ctx is canceled.
func newCommitPipeline(ctx context.Context, s *Server, g *runGroup, shared bool) *commitPipeline {
	return &commitPipeline{
		s: s, ctx: ctx, group: g, shared: shared, queues: map[queueKey]*commitQueue{},
		workers:    map[*commitWorker]struct{}{},
		wakeDerive: make(chan struct{}, 1), wakeEmit: make(chan struct{}, 1),
	}
}

func (cp *commitPipeline) keyOf(r *request) queueKey {
	if cp.shared {
		return queueKey{class: r.sizeClass()}
	}
	return queueKey{r.channel.ref.Workspace, r.sizeClass()}
}

// queue returns a queue, creating it if necessary. The caller must hold mu.
func (cp *commitPipeline) queue(key queueKey) *commitQueue {
	queue := cp.queues[key]
	if queue == nil {
		queue = &commitQueue{limit: maxShardCommits}
		if cp.shared {
			queue.limit = maxSharedCommits
		}
		if key.class == classBulk {
			queue.limit /= 2
		}
		cp.queues[key] = queue
	}
	return queue
}

// start launches deriveLoop and emitLoop. It returns false if the server is shutting down.
func (cp *commitPipeline) start() bool {
	return cp.group.Go(cp.deriveLoop) && cp.group.Go(cp.emitLoop)
}

// notify does a non-blocking send on a channel of capacity 1.
func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// pipelineState is a shard's state in its commit pipeline. It is guarded by commitPipeline.mu.
type pipelineState struct {
	stopped    bool          // the shard no longer accepts requests
	queued     int           // requests waiting for a group commit; see addQueued
	committing int           // channels with a commit in progress, except parked ones
	drained    chan struct{} // closed once the shard is stopped and no commit is in progress
}

// addQueued adds n to the queue length, unless r waits for a standby. Such requests have a limit per
// workspace instead (parking.admit), so that a slow standby cannot fill the queue for others.
func (q *pipelineState) addQueued(r *request, n int) {
	if !r.waits {
		q.queued += n
	}
}

// enqueue queues a request for group commit, starting a worker if necessary.
func (cp *commitPipeline) enqueue(r *request) error {
	c, sh := r.channel, r.channel.sh
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if sh.stopped {
		return notOwner(sh.id)
	}
	if c.lost != nil {
		return c.lost
	}
	if !r.waits && sh.queued >= cp.s.cfg.QueueMax {
		return errQueueFull()
	}
	first := !c.committing && len(c.waiting) == 0
	if first && !cp.startWorker(cp.keyOf(r)) {
		return notOwner(sh.id)
	}
	c.waiting = append(c.waiting, r)
	sh.addQueued(r, 1)
	if first {
		cp.markReady(c)
	}
	return nil
}

func errQueueFull() error {
	return &problem.Error{Kind: problem.Unavailable, Msg: "too many concurrent posts; try again", RetryAfter: 200 * time.Millisecond}
}

// withdraw removes a canceled request from its channel's queue, because the channel may stay parked
// for a long time. It returns false if a commit worker has already taken the request.
func (cp *commitPipeline) withdraw(r *request) bool {
	c := r.channel
	cp.mu.Lock()
	defer cp.mu.Unlock()
	i := slices.Index(c.waiting, r)
	if i < 0 {
		return false
	}
	c.waiting = slices.Delete(c.waiting, i, i+1)
	c.sh.addQueued(r, -1)
	if i == 0 && !c.committing { // the request determined the channel's size class
		queue := cp.queue(cp.keyOf(r))
		queue.ready = slices.DeleteFunc(queue.ready, func(other *openChannel) bool { return other == c })
		cp.resume(c)
	}
	return true
}

// resume queues an idle channel if it has requests. The caller must hold mu.
func (cp *commitPipeline) resume(c *openChannel) {
	if len(c.waiting) > 0 {
		cp.markReady(c)
		cp.startWorker(cp.keyOf(c.waiting[0])) // fails only during shutdown, when stopShard fails the requests
	}
}

// startWorker starts a commit worker unless the queue is at its limit. It returns false if the
// server is shutting down. The caller must hold mu.
func (cp *commitPipeline) startWorker(key queueKey) bool {
	queue := cp.queue(key)
	if queue.active == queue.limit {
		return true
	}
	if !cp.group.Go(func() { cp.runWorker(key) }) {
		return false
	}
	queue.active++
	return true
}

// markReady adds a channel to the queue for the size class of its next request. The caller must
// hold mu.
func (cp *commitPipeline) markReady(c *openChannel) {
	queue := cp.queue(cp.keyOf(c.waiting[0]))
	queue.ready = append(queue.ready, c)
}

// runWorker runs group commits until the queue is empty.
func (cp *commitPipeline) runWorker(key queueKey) {
	var batch []*request
	worker := &commitWorker{}
	for {
		if batch = cp.nextBatch(key, batch, worker); len(batch) == 0 {
			return
		}
		batch = cp.groupCommit(batch)
	}
}

// nextBatch releases the channels of the finished batch and returns the next batch, drawn from
// channels that no other worker is committing. If there is no work, it deregisters the worker and
// returns nil.
func (cp *commitPipeline) nextBatch(key queueKey, done []*request, worker *commitWorker) (batch []*request) {
	now := time.Now()
	for _, r := range done {
		r.channel.sh.releaseAt(r.channel, now)
	}
	cp.mu.Lock()
	defer cp.mu.Unlock()
	for _, r := range done {
		if r.channel.committing {
			cp.finishCommit(r.channel, key)
		}
	}
	if worker.counter%2 == 1 {
		worker.counter++
		cp.commitDone.fire()
	}
	batch = cp.dequeueBatch(key)
	if len(batch) == 0 {
		queue := cp.queue(key)
		if queue.active--; queue.active == 0 && !cp.shared {
			delete(cp.queues, key)
		}
		delete(cp.workers, worker)
		return nil
	}
	worker.counter++
	cp.workers[worker] = struct{}{}
	return batch
}

// finishCommit marks a channel's commit as finished and requeues the channel if it has more
// requests.
func (cp *commitPipeline) finishCommit(c *openChannel, key queueKey) {
	c.committing = false
	c.sh.committing--
	c.sh.signalIfDrained()
	if len(c.waiting) == 0 {
		return
	}
	cp.markReady(c)
	if next := cp.keyOf(c.waiting[0]); next != key { // that class may have no running worker
		cp.startWorker(next)
	}
}

// dequeueBatch dequeues as many requests as fit in one commit, and at least one if any is ready.
// The caller must hold mu.
func (cp *commitPipeline) dequeueBatch(key queueKey) (batch []*request) {
	queue := cp.queue(key)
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
		for n < len(c.waiting) && c.waiting[n].sizeClass() == key.class && fits(c.waiting[n]) {
			batch = append(batch, c.waiting[n])
			c.sh.addQueued(c.waiting[n], -1)
			n++
		}
		if n == 0 {
			return batch
		}
		c.waiting = slices.Delete(c.waiting, 0, n)
		c.committing = true
		c.sh.committing++
		queue.ready = queue.ready[1:]
	}
	queue.ready = nil
	return batch
}

// stopShard stops accepting requests for a shard. Queued requests fail with NotOwner, so that they
// are retried on the next owner, which takes over after the in-flight commits finish. It does not
// wait for parked drafts, which it recovers from the log. The caller must hold sh.mu.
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
	for _, queue := range cp.queues {
		queue.ready = slices.DeleteFunc(queue.ready, func(c *openChannel) bool { return c.sh == sh })
	}
	sh.signalIfDrained()
}

// signalIfDrained closes drained if the shard is stopped and has no commit in progress. The caller
// must hold commitPipeline.mu.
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
