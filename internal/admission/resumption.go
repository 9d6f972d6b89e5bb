package admission

import (
	"context"
	"time"

	"parley/internal/sleep"
)

const (
	// maxResumption is how long after a failover other work waits for the sessions that resume.
	maxResumption = 15 * time.Second
	// Sessions count as resuming until burstWindow after the last window in which burstSessions have opened.
	burstWindow   = time.Second
	burstSessions = 50
)

// resumption detects the burst of sessions that follows a failover. The Monitor's mu guards it.
type resumption struct {
	deadline    time.Time // maxResumption after the latest failover
	windowStart time.Time
	opened      int       // since windowStart
	until       time.Time // when the burst is over, unless more sessions open
}

func (r *resumption) count(now time.Time) {
	if now.Sub(r.windowStart) > burstWindow {
		r.windowStart, r.opened = now, 0
	}
	if r.opened++; r.opened >= burstSessions {
		r.until = now.Add(burstWindow)
	}
}

// ExpectResumption records that a workspace has failed over to this process.
func (m *Monitor) ExpectResumption() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resumption.deadline = time.Now().Add(maxResumption)
}

// WaitForResumption blocks while many sessions are opening after a failover, for at most 15 s, or until ctx is done.
// Unlike WaitForUrgent, it also waits through the gaps in which the clients make their TLS handshakes.
func (m *Monitor) WaitForResumption(ctx context.Context) {
	for limit := time.Now().Add(maxResumption); ; {
		m.mu.Lock()
		wait := min(time.Until(m.resumption.until), time.Until(m.resumption.deadline), time.Until(limit))
		m.mu.Unlock()
		if wait <= 0 || sleep.For(ctx, wait) != nil {
			return
		}
	}
}
