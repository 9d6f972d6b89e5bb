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
	tasks   *taskGroup
	handoff chan func(ctx context.Context) // unbuffered; idle workers receive from it
	idle    atomic.Int64
}

func newWorkerPool(tasks *taskGroup) *workerPool {
	return &workerPool{tasks: tasks, handoff: make(chan func(context.Context))}
}

// submit is like taskGroup.spawn but reuses an idle worker if there is one. Use it for short, frequent tasks.
func (p *workerPool) submit(task func(ctx context.Context)) {
	select {
	case p.handoff <- task:
		return
	default: // no idle worker
	}
	p.tasks.spawn(func(ctx context.Context) {
		for task := task; task != nil; task = p.next(ctx) {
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
	case task := <-p.handoff:
		return task
	case <-ctx.Done():
		return nil
	}
}
