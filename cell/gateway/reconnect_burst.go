package gateway

import (
	"context"
	"sync"
	"time"
)

// reconnectBurst counts the sessions that are on their way to their channels. Hundreds come at once when a
// workspace arrives, or another gateway has gone: what nobody waits for comes after them.
type reconnectBurst struct {
	mu     sync.Mutex
	active int
	idle   chan struct{} // closed when nobody is on the way any more; nil while nobody waits for that
}

// timeSlice is how long a turn counts: whoever waits for something must not hold up others.
const timeSlice = 5 * time.Millisecond

// acquireTimeSlice waits until few others work on their opening. Where all stores are in this process they
// wait for nothing, and as long as all cores are busy Go hears of the network a hundred times a
// second only: hundreds at once would each be told, and answered, that much later.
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

// burstWaitTimeout bounds how long the rest waits: somebody may always be on the way.
const burstWaitTimeout = time.Second

// enter notes a session. done is to be called, once or more, when it has come.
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

// wait lets those go first who are on the way.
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
