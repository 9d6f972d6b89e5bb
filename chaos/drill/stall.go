package drill

import (
	"time"

	"parley/chaos/check"
)

// Machines that are shared stand still at times, for seconds, with all that runs on them.
// A drill that was too slow then is run again, triesMax times in all: its budgets are for
// what faults do.
const (
	maxAttempts        = 3
	stallThreshold     = 500 * time.Millisecond
	stallProbeInterval = 20 * time.Millisecond
)

// monitorStalls begins to watch the machine. The function that it gives ends that, and says
// for how long at most nothing ran: so much later than it should a sleeper woke.
func monitorStalls() (longest func() time.Duration) {
	stop, done := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		var maxDelay time.Duration
		t := time.NewTimer(stallProbeInterval)
		defer t.Stop()
		for slept := time.Now(); ; slept = time.Now() {
			select {
			case <-stop:
				done <- maxDelay
				return
			case <-t.C:
				maxDelay = max(maxDelay, time.Since(slept)-stallProbeInterval)
				t.Reset(stallProbeInterval)
			}
		}
	}()
	return func() time.Duration {
		close(stop)
		return <-done
	}
}

// saysNothing: the machine stood still, and nothing went wrong but what that explains. A
// broken promise counts at any time.
func (r Result) explainedByStall() bool {
	if r.OK() || r.Stood < stallThreshold {
		return false
	}
	for _, c := range r.Report.Checks {
		if c.Verdict == check.Violated && !c.Late {
			return false
		}
	}
	return true
}
