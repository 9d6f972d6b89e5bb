package edge

import (
	"sync"
	"time"

	"parley/internal/backoff"
)

// repairsMax limits a session's repairs per repairsWindow. Beyond that the socket is closed, and
// the client resumes from its own cursors.
const (
	repairsMax    = 20
	repairsWindow = time.Minute
)

// attachRetries limits how often a session is reopened after a refusal or an event gap.
type attachRetries struct {
	mu        sync.Mutex
	notBefore time.Time // earliest time of the next attempt
	repairsAt time.Time // start of the window in which repairs are counted
	refusals  int32     // consecutive refusals by gateways
	repairs   int32
}

// recordRefusal starts a jittered exponential backoff.
func (r *attachRetries) recordRefusal(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delay := backoff.Policy{First: assignRetryInterval, Max: maxBackoff, Jitter: 0.5}.Delay(int(r.refusals))
	r.notBefore = now.Add(max(delay, r.notBefore.Sub(now)))
	r.refusals++
}

// postpone delays the next attempt by at least the time that a gateway has asked for.
func (r *attachRetries) postpone(now time.Time, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notBefore = now.Add(delay)
}

func (r *attachRetries) resetRefusals() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusals = 0
}

func (r *attachRetries) refusedAtLeast(n int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refusals >= n
}

func (r *attachRetries) inBackoff(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return now.Before(r.notBefore)
}

// allowRepair counts a repair and reports whether it is within the limit.
func (r *attachRetries) allowRepair(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.repairsAt) > repairsWindow {
		r.repairs, r.repairsAt = 0, now
	}
	r.repairs++
	return r.repairs <= repairsMax
}
