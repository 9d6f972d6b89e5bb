package cassandra

import (
	"context"
	"sync"

	"parley/internal/problem"
)

const (
	// historyConcurrency requests with derived rows are under way at a time: posts would queue
	// behind a burst of them, and what waits meanwhile goes together.
	historyConcurrency = 4
	// logConcurrency requests with rows of the log are: somebody waits for each.
	logConcurrency = 8
	// multiBatchPartitions and trayBytes bound a request of several partitions. Cassandra warns
	// from 10 partitions or 5 KiB on, and refuses 50 KiB.
	multiBatchPartitions = 10
	multiBatchBytes      = 4 << 10
)

// writeBatcher puts writes together that come while enough are under way: to the nodes, and to the client, a
// request costs several times what the rows in it do. Each partition's statements are
// taken whole or not at all, as by themselves; of the others nothing is said, so a
// request that failed is unknown to all in it, who write again.
type writeBatcher struct {
	write func(context.Context, mutation) error
	limit int // requests under way

	mu      sync.Mutex
	waiting []*pendingWrite
	active  int
}

// pendingWrite is one partition's statements on their way.
type pendingWrite struct {
	ctx   context.Context //nolint:containedctx // its caller's, who waits
	m     mutation
	bytes int
	done  chan error // capacity 1
}

// put writes one partition's statements, maybe together with others'.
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
	return <-o.done // each request has its time
}

// stmtBytes is about what a statement's keys and numbers take.
const stmtBytes = 150

// flushLoop makes requests until none waits.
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
			t.retrySeparately(writes, err) // whose fault it was, or whose ctx, is for each to find out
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

// retrySeparately writes orders again, each by itself, after they failed together. One that is refused now
// may have been done before, unless all were refused for the same.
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
