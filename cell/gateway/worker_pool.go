package gateway

import (
	"context"
	"sync/atomic"
)

// maxIdleWorkers limits the number of idle goroutines in the worker pool.
const maxIdleWorkers = 256

// workerPool reuses the goroutines that process posts. A new goroutine has to grow its stack twice
// on the commit path, which costs as much as encoding the message.
type workerPool struct {
	tasks chan func(ctx context.Context)
	idle  atomic.Int64
}

// submit is like spawn but reuses an idle worker if there is one. Use it for short, frequent tasks.
func (g *Gateway) submit(task func(ctx context.Context)) {
	select {
	case g.workers.tasks <- task:
		return
	default: // no idle worker
	}
	g.spawn(func(ctx context.Context) {
		for task := task; task != nil; task = g.workers.next(ctx) {
			task(ctx)
		}
	})
}

// next waits for the next task. It returns nil if enough workers are already idle or ctx is done.
func (p *workerPool) next(ctx context.Context) func(ctx context.Context) {
	defer p.idle.Add(-1)
	if p.idle.Add(1) > maxIdleWorkers {
		return nil
	}
	select {
	case task := <-p.tasks:
		return task
	case <-ctx.Done():
		return nil
	}
}
