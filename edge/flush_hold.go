package edge

import (
	"sync/atomic"
	"time"
)

const (
	// Each pending post above holdAbovePosts adds holdPerPost to the limit on a hold, up to maxHold. The limit then falls to
	// zero within holdDecay, which spans several garbage collections of a loaded process.
	holdAbovePosts, holdPerPost = 64, 200 * time.Microsecond
	maxHold, holdDecay          = 50 * time.Millisecond, 5 * time.Second
	// A workspace's writes are held only if minHeldSockets wait, and for at most holdPerSocket each. Those of a workspace
	// that queues fewer than 5,000 sockets a second would gain little.
	minHeldSockets, holdPerSocket = 32, 200 * time.Microsecond
	// A loop looks at held sockets at an interval in this range.
	minHoldCheck, maxHoldCheck = time.Millisecond, 5 * time.Millisecond
)

// holdLimit decides how long socket writes may be held, so that each carries more frames. Pending posts show that the
// cell is near its capacity. Writes that merely yield would then use up the processor time that it needs for a burst.
type holdLimit struct {
	pendingPosts *atomic.Int64

	peak   time.Duration
	peakAt time.Time
}

// update returns the current limit.
func (h *holdLimit) update(now time.Time) time.Duration {
	var limit time.Duration
	if age := now.Sub(h.peakAt); age < holdDecay {
		limit = time.Duration(float64(h.peak) * (1 - age.Seconds()/holdDecay.Seconds()))
	}
	if wanted := min(time.Duration(h.pendingPosts.Load()-holdAbovePosts)*holdPerPost, maxHold); wanted > limit {
		h.peak, h.peakAt, limit = wanted, now, wanted
	}
	return limit
}

// heldFor returns how much longer the oldest socket is held. It is due if that is not positive.
func (q *flushQueue) heldFor(limit time.Duration, now time.Time) time.Duration {
	if limit == 0 || len(q.waiting) < minHeldSockets {
		return 0
	}
	return min(limit, time.Duration(len(q.waiting))*holdPerSocket) - now.Sub(q.waiting[0].since)
}
