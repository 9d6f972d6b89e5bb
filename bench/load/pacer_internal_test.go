package load

import (
	"math"
	"slices"
	"testing"
	"time"
)

// schedule returns the scheduled times of the first 10 s, for a caller that polls at the given
// interval.
func schedule(p Plan, poll time.Duration) (times []time.Duration) {
	b := newPacer(p, 0)
	for now := poll; now <= 10*time.Second; now += poll {
		for at, due := b.take(now); due; at, due = b.take(now) {
			times = append(times, at)
		}
	}
	return times
}

func TestPacer_L4_ScheduleDependsOnlyOnTheSeed(t *testing.T) {
	p := Plan{PerS: 1000, Poisson: true, Seed: 7}
	prompt := schedule(p, time.Millisecond)
	if !slices.Equal(prompt, schedule(p, 2*time.Second)) {
		t.Error("a late caller got a different schedule")
	}
	if p.Seed++; slices.Equal(prompt, schedule(p, time.Millisecond)) {
		t.Error("another seed gave the same schedule")
	}
}

// With exponential intervals, a share of 1/e is longer than the mean.
func TestPacer_PoissonIntervalsAreExponential(t *testing.T) {
	times := schedule(Plan{PerS: 1000, Poisson: true, Seed: 1}, time.Second)
	long := 0
	for i := 1; i < len(times); i++ {
		if times[i]-times[i-1] > time.Millisecond {
			long++
		}
	}
	if share := float64(long) / float64(len(times)); len(times) < 9700 || len(times) > 10_300 || math.Abs(share-1/math.E) > 0.02 {
		t.Errorf("%d posts, %.3f of the intervals above the mean; want about 10,000 and 0.368", len(times), share)
	}
}
