package finder

import (
	"sync"
	"time"
)

const (
	// breakerThreshold failures in a row, the index is left alone for breakFor; then one
	// search tries it again.
	breakerThreshold = 3
	breakerCooldown  = 2 * time.Second
)

// breaker spares searches the wait for an index that is away.
type breaker struct {
	mu       sync.Mutex
	failures int
	until    time.Time // before it nobody asks
}

// allows reports whether the index may be asked. Who is the first after a pause
// tries it for all: the others wait for its outcome, or another pause.
func (b *breaker) allows(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures < breakerThreshold {
		return true
	}
	if now.Before(b.until) {
		return false
	}
	b.until = now.Add(breakerCooldown)
	return true
}

// record takes the outcome of having asked, and reports whether the index is left alone
// from now on.
func (b *breaker) record(now time.Time, failed bool) (tripped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !failed {
		b.failures = 0
		return false
	}
	if b.failures++; b.failures >= breakerThreshold {
		b.until = now.Add(breakerCooldown)
	}
	return b.failures == breakerThreshold
}
