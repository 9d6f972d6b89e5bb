package notify

import (
	"context"
	"sync"
	"time"
)

// tasks runs the worker's goroutines and timers. After stop, it starts nothing more.
type tasks struct {
	ctx    context.Context //nolint:containedctx // canceled by stop
	cancel context.CancelFunc

	mu      sync.RWMutex // orders start before the wait in stop
	running sync.WaitGroup
}

func newTasks() *tasks {
	t := &tasks{}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (t *tasks) start(do func(context.Context)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.ctx.Err() == nil {
		t.running.Go(func() { do(t.ctx) })
	}
}

// after calls do, which must not block, in another goroutine after a delay.
func (t *tasks) after(d time.Duration, do func()) {
	time.AfterFunc(d, func() {
		if t.ctx.Err() == nil {
			do()
		}
	})
}

// stop cancels the running tasks and waits for them.
func (t *tasks) stop() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.running.Wait()
}
