package workerpool

import (
	"context"
	"time"
)

// Group runs a component's background tasks on a Pool, with a context that Stop cancels.
type Group struct {
	ctx    context.Context //nolint:containedctx // tasks outlive the calls that start them
	cancel context.CancelFunc
	pool   Pool
}

// Start must precede the first task. Tasks inherit the values of ctx, but only Stop cancels them.
func (g *Group) Start(ctx context.Context) {
	g.ctx, g.cancel = context.WithCancel(context.WithoutCancel(ctx))
}

// Context returns the context of the tasks.
func (g *Group) Context() context.Context { return g.ctx }

// Go runs task in the background. It does nothing once the group has stopped.
func (g *Group) Go(task func(context.Context)) {
	g.pool.Go(func() { task(g.ctx) })
}

// After runs task in the background after a delay, unless the group has stopped by then.
func (g *Group) After(delay time.Duration, task func()) {
	time.AfterFunc(delay, func() { g.pool.Go(task) })
}

// Stop cancels the running tasks and waits for them.
func (g *Group) Stop() {
	g.pool.Close()
	g.cancel()
	g.pool.Wait()
}

// Stopped reports whether Stop has been called.
func (g *Group) Stopped() bool { return g.pool.Closed() }
