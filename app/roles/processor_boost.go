package roles

import (
	"os"
	"runtime"
	"time"
)

const (
	spareProcessors = 4
	// A scheduling delay above boostDelay starts a boost. resumingDelay applies while sessions are opening.
	boostDelay, resumingDelay = 50 * time.Millisecond, 10 * time.Millisecond
	// A delay above extendDelay extends it. The boost itself lowers the delay, and must last until the load falls.
	extendDelay = 2 * time.Millisecond
	// boostDuration is long, because changing GOMAXPROCS briefly stops the world.
	boostDuration = 5 * time.Second
)

// processorBoost raises GOMAXPROCS while the process is saturated, as by a burst of resuming sessions. While all of its
// processors are busy, the Go runtime leaves network input and preempted goroutines waiting for up to seconds, and
// posts and links time out. With spare ones, the operating system shares the cores fairly. At other times they only add overhead.
type processorBoost struct{ until time.Time } // zero while GOMAXPROCS is not raised

// update takes a sample of the scheduling delay. resuming means that sessions are opening.
func (b *processorBoost) update(delay time.Duration, resuming bool, now time.Time) {
	switch {
	case os.Getenv("GOMAXPROCS") != "":
	case delay > boostDelay, resuming && delay > resumingDelay, !b.until.IsZero() && delay > extendDelay:
		if b.until.IsZero() {
			runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + spareProcessors)
		}
		b.until = now.Add(boostDuration)
	case now.After(b.until):
		b.end()
	}
}

func (b *processorBoost) end() {
	if !b.until.IsZero() {
		b.until = time.Time{}
		runtime.SetDefaultGOMAXPROCS()
	}
}
