package gateway

import (
	"context"
	"sync/atomic"
)

// maxIdleWorkers is how many goroutines wait for the next post at most.
const maxIdleWorkers = 256

// workerPool keeps the goroutines that posts are done on. One that is new has to grow its stack twice
// on the way down to a commit, which costs as much as encoding the message.
type workerPool struct {
	tasks chan func(ctx context.Context)
	idle  atomic.Int64
}

// submit is spawn for work that is short and comes again and again.
func (g *Gateway) submit(task func(ctx context.Context)) {
	select {
	case g.workers.tasks <- task:
		return
	default: // nobody is free
	}
	g.spawn(func(ctx context.Context) {
		for task := task; task != nil; task = g.workers.next(ctx) {
			task(ctx)
		}
	})
}

// next waits for more work. It is nil if enough others wait, or ctx ended.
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
