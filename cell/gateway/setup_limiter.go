package gateway

import (
	"context"
	"sync"
	"time"
)

// openingMax limits concurrent session opens and new subscriptions. Further ones wait.
const openingMax = 256

// setupLimiter limits the concurrency of session setup.
type setupLimiter struct {
	openSem      chan struct{}
	timeSliceSem chan struct{} // limits sessions actively running setup; nil means unlimited
}

func newSetupLimiter(timeSlices int) *setupLimiter {
	l := &setupLimiter{openSem: make(chan struct{}, openingMax)}
	if timeSlices > 0 {
		l.timeSliceSem = make(chan struct{}, timeSlices)
	}
	return l
}

// acquireOpenSlot waits for a slot in openSem. It returns false if ctx is done first.
func (l *setupLimiter) acquireOpenSlot(ctx context.Context) (release func(), ok bool) {
	select {
	case l.openSem <- struct{}{}:
		return func() { <-l.openSem }, true
	case <-ctx.Done():
		return nil, false
	}
}

// timeSlice is the longest that a session holds a slot in timeSliceSem, so that a blocked session
// does not delay others.
const timeSlice = 5 * time.Millisecond

// acquireTimeSlice limits the number of sessions that run setup concurrently. With embedded stores,
// setup is CPU-bound, and while all cores are busy the Go runtime polls the network only 100 times
// per second. Opening hundreds of sessions concurrently would therefore delay every event and
// response.
func (l *setupLimiter) acquireTimeSlice(ctx context.Context) (done func()) {
	if l.timeSliceSem == nil {
		return func() {}
	}
	select {
	case l.timeSliceSem <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	release := sync.OnceFunc(func() { <-l.timeSliceSem })
	t := time.AfterFunc(timeSlice, release)
	return func() {
		t.Stop()
		release()
	}
}
