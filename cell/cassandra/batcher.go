package cassandra

import (
	"context"
	"sync"

	"parley/internal/problem"
)

const (
	// historyConcurrency limits in-flight history writes, so that posts do not queue behind a burst
	// of them. Writes that have to wait are batched.
	historyConcurrency = 4
	// logConcurrency limits in-flight log writes. It is higher because users wait for these.
	logConcurrency = 8
	// multiBatchPartitions and multiBatchBytes limit a multi-partition batch. Cassandra warns above
	// 10 partitions or 5 KiB, and rejects batches above 50 KiB.
	multiBatchPartitions = 10
	multiBatchBytes      = 4 << 10
)

// writeBatcher combines the writes that arrive while the concurrency limit is reached, because
// per-request overhead is several times the cost of the rows, on both the nodes and the client. A
// batch is atomic per partition but not across partitions. If it fails, the outcome of each write
// is unknown, so each is retried.
type writeBatcher struct {
	write func(context.Context, mutation) error
	limit int // maximum number of requests in flight

	mu      sync.Mutex
	waiting []*pendingWrite
	active  int
}

// pendingWrite is a queued mutation for one partition.
type pendingWrite struct {
	ctx   context.Context //nolint:containedctx // the context of the caller that is blocked in put
	m     mutation
	bytes int
	done  chan error // capacity 1
}

// put writes one partition's statements, possibly batched with other writes.
func (t *writeBatcher) put(ctx context.Context, m mutation) error {
	o := &pendingWrite{ctx: ctx, m: m, done: make(chan error, 1)}
	for _, s := range m {
		o.bytes += s.bytes + stmtBytes
	}
	t.mu.Lock()
	t.waiting = append(t.waiting, o)
	if t.active < t.limit {
		t.active++
		go t.flushLoop()
	}
	t.mu.Unlock()
	return <-o.done // every request has a timeout, so this cannot block forever
}

// stmtBytes is the approximate size of a statement's keys and numeric values.
const stmtBytes = 150

// flushLoop sends batches until the queue is empty.
func (t *writeBatcher) flushLoop() {
	for {
		writes := t.nextBatch()
		if writes == nil {
			return
		}
		var all mutation
		for _, o := range writes {
			all = append(all, o.m...)
		}
		err := t.write(writes[0].ctx, all)
		if err != nil && len(writes) > 1 {
			t.retrySeparately(writes, err) // one write, or its context, may have caused the failure
			continue
		}
		for _, o := range writes {
			o.done <- err
		}
	}
}

func (t *writeBatcher) nextBatch() []*pendingWrite {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, bytes := 0, 0
	for n < len(t.waiting) && n < multiBatchPartitions {
		if bytes += t.waiting[n].bytes; n > 0 && bytes > multiBatchBytes {
			break
		}
		n++
	}
	if n == 0 {
		t.active--
		return nil
	}
	writes := t.waiting[:n:n]
	if t.waiting = t.waiting[n:]; len(t.waiting) == 0 {
		t.waiting = nil
	}
	return writes
}

// retrySeparately retries each write of a failed batch on its own. If a retry fails with a
// different kind of error, the outcome is unknown, because the batch may have applied the write.
func (t *writeBatcher) retrySeparately(writes []*pendingWrite, batchErr error) {
	var all sync.WaitGroup
	for _, o := range writes {
		all.Go(func() {
			err := t.write(o.ctx, o.m)
			if err != nil && problem.KindOf(err) != problem.KindOf(batchErr) {
				err = unknownOutcome(err)
			}
			o.done <- err
		})
	}
	all.Wait()
}
