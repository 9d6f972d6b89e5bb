package pace

import (
	"context"
	"time"

	"parley/internal/sleep"
)

const (
	// pauseDuration is how long background work pauses during a move's cutover, when user requests
	// are blocked and all clients then resume at the same time.
	pauseDuration = 500 * time.Millisecond
	// maxPause caps consecutive pauses, which occur when many workspaces are moving. Once it is
	// reached, there is no further pause for the same duration.
	maxPause = time.Second
)

// Pause briefly pauses all background work. Work in progress runs to completion.
func (p *Pacer) Pause() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	if now.Sub(p.pauseEnd) >= maxPause {
		p.pauseStart = now
	}
	until := now.Add(min(pauseDuration, p.pauseStart.Add(maxPause).Sub(now)))
	if until.After(p.pauseEnd) {
		p.pauseEnd = until
	}
}

// WaitResumed blocks while background work is paused. Acquire also does this.
func (p *Pacer) WaitResumed(ctx context.Context) error {
	if p == nil {
		return ctx.Err()
	}
	for {
		p.mu.Lock()
		left := p.pauseEnd.Sub(p.now())
		p.mu.Unlock()
		if err := sleep.For(ctx, left); left <= 0 || err != nil {
			return err
		}
	}
}
