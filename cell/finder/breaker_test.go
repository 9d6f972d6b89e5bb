package finder

import (
	"testing"
	"time"
)

func TestBreaker(t *testing.T) {
	var b breaker
	now := time.Unix(0, 0)
	step := func(what string, allowed bool) {
		t.Helper()
		if got := b.allows(now); got != allowed {
			t.Errorf("%s: allowed %v", what, got)
		}
	}
	for i := range breakerThreshold {
		step("before it breaks", true)
		if broke := b.record(now, true); broke != (i == breakerThreshold-1) {
			t.Errorf("failure %d: it breaks: %v", i+1, broke)
		}
	}
	step("broken", false)
	now = now.Add(breakerCooldown - 1)
	step("still", false)
	now = now.Add(1)
	step("one tries", true)
	step("the others don't", false)
	b.record(now, true)
	step("in vain", false)
	now = now.Add(breakerCooldown)
	step("one tries again", true)
	b.record(now, false)
	step("healed", true)
	b.record(now, true)
	step("one failure is none", true)
}
