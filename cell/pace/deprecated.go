package pace

import (
	"context"
)

// Turn calls Acquire.
//
// Deprecated: Use [Pacer.Acquire].
func (p *Pacer) Turn(ctx context.Context, k Kind) (done func(), err error) {
	return p.Acquire(ctx, k)
}

// Alone calls Idle.
//
// Deprecated: Use [Pacer.Idle].
func (p *Pacer) Alone() bool {
	return p.Idle()
}

// Together calls AcquireBatch.
//
// Deprecated: Use [Pacer.AcquireBatch].
func (p *Pacer) Together(ctx context.Context, k Kind, size, limit int) (done func(), err error) {
	return p.AcquireBatch(ctx, k, size, limit)
}

// Hush calls Pause.
//
// Deprecated: Use [Pacer.Pause].
func (p *Pacer) Hush() {
	p.Pause()
}

// Quiet calls WaitResumed.
//
// Deprecated: Use [Pacer.WaitResumed].
func (p *Pacer) Quiet(ctx context.Context) error {
	return p.WaitResumed(ctx)
}
