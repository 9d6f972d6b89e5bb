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
