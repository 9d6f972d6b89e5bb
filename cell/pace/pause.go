package pace

import (
	"context"
	"time"

	"parley/internal/sleep"
)

const (
	// pauseDuration is how long everything rests that nobody waits for, once people can't be answered: their workspace
	// is on its way to another cell, and then all of them come at once.
	pauseDuration = 500 * time.Millisecond
	// maxPause bounds such rests in a row, as with many workspaces on their way. After that there is
	// none for as long.
	maxPause = time.Second
)

// Hush has all kinds rest for a moment. What is under way ends as always.
func (p *Pacer) Hush() {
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

// Quiet waits while such a moment lasts. Turn does that, too.
func (p *Pacer) Quiet(ctx context.Context) error {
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
