package worker

import (
	"context"
	"math/rand/v2"
	"time"

	"parley/internal/sleep"
)

// backoff provides exponential retry delays with jitter for one goroutine.
type backoff struct {
	w    *Worker
	op   string // the retried operation, for the log
	next time.Duration
}

func (w *Worker) newBackoff(what string) *backoff { return &backoff{w: w, op: what, next: minBackoff} }

func (p *backoff) reset() { p.next = minBackoff }

// wait logs a failure and sleeps until the next attempt.
func (p *backoff) wait(ctx context.Context, err error, attrs ...any) {
	p.w.retries.Add(1)
	d := p.next/2 + rand.N(p.next/2)
	p.w.deps.Log.Warn("worker operation failed; retrying", append(attrs, "what", p.op, "err", err, "dur", d)...)
	_ = sleep.For(ctx, d)
	p.next = min(2*p.next, p.w.cfg.RetryMax)
}
