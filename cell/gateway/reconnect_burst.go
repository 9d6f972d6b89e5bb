package gateway

import (
	"context"
	"sync"
	"time"
)

// reconnectBurst counts the sessions that are opening or catching up, so that background work can
// yield to them. Hundreds reconnect simultaneously when a workspace moves to this cell or another
// gateway fails.
type reconnectBurst struct {
	mu     sync.Mutex
	active int
	idle   chan struct{} // closed when active reaches 0; nil if there are no waiters
}

// timeSlice is the longest that a session holds a slot in timeSliceSem, so that a blocked session
// does not delay others.
const timeSlice = 5 * time.Millisecond

// acquireTimeSlice limits the number of sessions that run setup concurrently. With embedded stores,
// setup is CPU-bound, and while all cores are busy the Go runtime polls the network only 100 times
// per second. Opening hundreds of sessions concurrently would therefore delay every event and
// response.
func (g *Gateway) acquireTimeSlice(ctx context.Context) (done func()) {
	if g.timeSliceSem == nil {
		return func() {}
	}
	select {
	case g.timeSliceSem <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	release := sync.OnceFunc(func() { <-g.timeSliceSem })
	t := time.AfterFunc(timeSlice, release)
	return func() {
		t.Stop()
		release()
	}
}

// burstWaitTimeout limits how long background work yields, because sessions may keep opening
// indefinitely.
const burstWaitTimeout = time.Second

// enter registers an opening session. The caller must call done, which is idempotent, once the
// session has caught up.
func (r *reconnectBurst) enter() (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active++
	return sync.OnceFunc(r.leave)
}

func (r *reconnectBurst) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active--; r.active == 0 && r.idle != nil {
		close(r.idle)
		r.idle = nil
	}
}

// wait blocks until no sessions are opening, for at most burstWaitTimeout.
func (r *reconnectBurst) wait(ctx context.Context) {
	r.mu.Lock()
	if r.active == 0 {
		r.mu.Unlock()
		return
	}
	if r.idle == nil {
		r.idle = make(chan struct{})
	}
	idle := r.idle
	r.mu.Unlock()
	t := time.NewTimer(burstWaitTimeout)
	defer t.Stop()
	select {
	case <-idle:
	case <-t.C:
	case <-ctx.Done():
	}
}
