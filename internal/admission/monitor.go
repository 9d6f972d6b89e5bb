package admission

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// busyDelay is the scheduling delay above which background work yields.
	busyDelay = 2 * time.Millisecond
	// usersActiveFor is how long after a user's request a delay counts as delaying users.
	usersActiveFor = time.Second
	// MaxBackoff is the highest value of Monitor.Backoff. It leaves background work a tenth of the time.
	MaxBackoff = 9
	// The backoff doubles with each sample above busyDelay, and otherwise decays until it is below minBackoff.
	minBackoff, backoffDecay = 0.25, 0.8
)

// Monitor decides whether a process is busy: users are active, and network input waits for a processor. All
// background work yields to this one signal. The zero value is ready to use, and a nil Monitor is never busy.
type Monitor struct {
	lastRequest atomic.Int64  // Unix ns
	backoff     atomic.Uint64 // a float64

	mu         sync.Mutex
	urgent     int           // calls of BeginUrgent that have not ended
	drained    chan struct{} // closed when urgent reaches 0; nil if there are no waiters
	resumption resumption
}

// RecordRequest records that a user is active.
func (m *Monitor) RecordRequest(now time.Time) {
	if m != nil {
		m.lastRequest.Store(now.UnixNano())
	}
}

// RecordDelay takes a sample of the scheduling delay. Only one goroutine may call it.
func (m *Monitor) RecordDelay(delay time.Duration, now time.Time) {
	backoff := m.Backoff() * backoffDecay
	switch {
	case now.UnixNano()-m.lastRequest.Load() > int64(usersActiveFor):
		backoff = 0
	case delay > busyDelay:
		backoff = min(max(2*m.Backoff(), 1), MaxBackoff)
	case backoff < minBackoff:
		backoff = 0
	}
	m.backoff.Store(math.Float64bits(backoff))
}

// Backoff returns how long background work should pause, as a multiple of the CPU time that it has just used.
func (m *Monitor) Backoff() float64 {
	if m == nil {
		return 0
	}
	return math.Float64frombits(m.backoff.Load())
}

// Idle reports whether background work may run at full speed.
func (m *Monitor) Idle() bool { return m.Backoff() == 0 }

// BeginUrgent makes WaitForUrgent block until done is called. It is for short work that users wait for and that
// arrives in bursts, such as the sessions that resume after a failover. done is idempotent.
func (m *Monitor) BeginUrgent() (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.urgent++
	m.resumption.count(time.Now())
	return sync.OnceFunc(m.endUrgent)
}

func (m *Monitor) endUrgent() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.urgent--; m.urgent == 0 && m.drained != nil {
		close(m.drained)
		m.drained = nil
	}
}

// HasUrgent reports whether urgent work is in progress.
func (m *Monitor) HasUrgent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.urgent > 0
}

// WaitForUrgent blocks until no urgent work is in progress, the timeout has passed or ctx is done.
func (m *Monitor) WaitForUrgent(ctx context.Context, timeout time.Duration) {
	m.mu.Lock()
	if m.urgent > 0 && m.drained == nil {
		m.drained = make(chan struct{})
	}
	drained := m.drained
	m.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
}
