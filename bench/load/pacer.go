package load

import (
	"math/rand/v2"
	"time"
)

// pacer schedules the posts of an open-loop run. The schedule does not depend on responses or on
// how late the caller is. The zero value schedules none.
type pacer struct {
	perS   int
	random *rand.Rand    // nil: constant intervals
	next   time.Duration // scheduled time of the next post, since the load's start
}

func newPacer(p Plan, now time.Duration) pacer {
	b := pacer{perS: p.PerS, next: now}
	if p.Poisson {
		b.random = rand.New(rand.NewPCG(p.Seed, 0))
	}
	if b.active() {
		b.advance()
	}
	return b
}

func (b *pacer) active() bool { return b.perS > 0 }

// take returns the scheduled time of the next post if it is due at now.
func (b *pacer) take(now time.Duration) (scheduled time.Duration, due bool) {
	if !b.active() || b.next > now {
		return 0, false
	}
	scheduled = b.next
	b.advance()
	return scheduled, true
}

func (b *pacer) advance() {
	interval := float64(time.Second) / float64(b.perS)
	if b.random != nil {
		interval *= b.random.ExpFloat64()
	}
	b.next += time.Duration(interval)
}

// wait returns the time until the next post is due, capped at left unless left is 0.
func (b *pacer) wait(now, left time.Duration) time.Duration {
	if !b.active() {
		return left
	}
	wait := max(b.next-now, time.Nanosecond)
	if left > 0 {
		wait = min(wait, left)
	}
	return wait
}
