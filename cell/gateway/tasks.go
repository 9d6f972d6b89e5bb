package gateway

import (
	"context"
	"log/slog"
	"time"

	"parley/internal/sleep"
	"parley/internal/workerpool"
)

// taskGroup runs the gateway's background goroutines and ends them on shutdown.
type taskGroup struct {
	log    *slog.Logger
	ctx    context.Context //nolint:containedctx // set by start, for goroutines started by incoming frames
	cancel context.CancelFunc
	pool   workerpool.Pool
}

// start must precede spawn. Tasks inherit the values of ctx, but only stop cancels them.
func (t *taskGroup) start(ctx context.Context) {
	t.ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx))
}

// spawn runs do in the background. It does nothing once the group has stopped.
func (t *taskGroup) spawn(do func(ctx context.Context)) {
	t.pool.Go(func() { do(t.ctx) })
}

// stop cancels all tasks and waits for them.
func (t *taskGroup) stop() {
	t.pool.Close()
	t.cancel()
	t.pool.Wait()
}

func (t *taskGroup) isStopped() bool { return t.pool.Closed() }

// retryDelay is the delay between attempts of operations that are retried indefinitely.
const retryDelay = 250 * time.Millisecond

// waitToRetry logs err and sleeps for retryDelay. It returns false if ctx is done.
func (t *taskGroup) waitToRetry(ctx context.Context, op string, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	t.log.Warn("operation failed; will retry", "what", op, "err", err)
	return sleep.For(ctx, retryDelay) == nil
}
