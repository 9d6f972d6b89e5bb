// Package oneprocess holds what `parley dev` and `parley serve` share to run a whole cluster in one
// process: the data directory, the embedded etcd, starting and stopping roles together, and
// registering them with the control plane.
package oneprocess

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
)

// Runner is the Run function of a lifecycle.Part.
type Runner func(ctx context.Context, ready func()) error

// Group is a set of roles that stop together.
type Group struct {
	// Log is the logger for the roles. It drops warnings once the group is stopping.
	Log      *slog.Logger
	stopping *atomic.Bool
}

// NewGroup returns a group that stops when ctx is done or one of its roles fails.
func NewGroup(ctx context.Context, log *slog.Logger) *Group {
	stopping := new(atomic.Bool)
	context.AfterFunc(ctx, func() { stopping.Store(true) })
	return &Group{Log: slog.New(shutdownFilter{log.Handler(), stopping}), stopping: stopping}
}

// Parallel returns a Runner that runs rs concurrently. It is ready when all are ready and returns
// when all have returned. The first failure cancels the others.
func (g *Group) Parallel(rs ...Runner) Runner {
	return func(ctx context.Context, ready func()) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var starting sync.WaitGroup
		starting.Add(len(rs))
		errs := make([]error, len(rs))
		var all sync.WaitGroup
		for i, r := range rs {
			all.Go(func() {
				var once sync.Once
				err := r(ctx, func() { once.Do(starting.Done) })
				if err != nil && (ctx.Err() == nil || !errors.Is(err, context.Canceled)) { // ignore errors caused by the cancellation
					errs[i] = err
					g.stopping.Store(true)
					cancel()
				}
				once.Do(starting.Done)
			})
		}
		starting.Wait()
		if ctx.Err() == nil {
			ready()
		}
		all.Wait()
		return errors.Join(errs...)
	}
}
