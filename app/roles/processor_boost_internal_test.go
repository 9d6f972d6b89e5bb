package roles

import (
	"runtime"
	"testing"
	"time"
)

func TestProcessorBoost_LastsWhileTheProcessIsSaturated(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	normal, now := runtime.GOMAXPROCS(0), time.Now()
	var b processorBoost
	defer b.end()
	for i, step := range []struct {
		after, delay time.Duration
		resuming     bool
		extra        int
	}{
		{0, 20 * time.Millisecond, false, 0},
		{0, 20 * time.Millisecond, true, spareProcessors},
		{4 * time.Second, time.Second, false, spareProcessors},
		{4 * time.Second, 5 * time.Millisecond, false, spareProcessors},
		{4 * time.Second, time.Millisecond, false, spareProcessors},
		{2 * time.Second, 0, true, 0},
		{time.Second, 5 * time.Millisecond, false, 0},
	} {
		now = now.Add(step.after)
		b.update(step.delay, step.resuming, now)
		if got := runtime.GOMAXPROCS(0) - normal; got != step.extra {
			t.Errorf("step %d: %d extra processors, want %d", i, got, step.extra)
		}
	}
}
