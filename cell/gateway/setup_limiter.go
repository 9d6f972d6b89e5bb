package gateway

import (
	"context"
	"time"

	"parley/internal/admission"
	"parley/internal/topology"
)

const (
	// openingMax limits concurrent session opens and new subscriptions. Further ones wait.
	openingMax = 256
	// The session limit bounds the queues of setup, and a session's edge ends the wait, so these two
	// limits are only backstops.
	setupWaitMax, setupWaitingMax = 10 * time.Minute, 4 << 20
)

// setupLimiter limits the concurrency of session setup. Workspaces and their users take turns.
type setupLimiter struct {
	opens      *admission.Queue
	timeSlices *admission.Queue // limits sessions actively running setup; nil means unlimited
}

func newSetupLimiter(timeSlices int) *setupLimiter {
	cfg := admission.Config{What: "new connections", Slots: openingMax, MinShare: 1, MaxWait: setupWaitMax, MaxWaiting: setupWaitingMax}
	l := &setupLimiter{opens: admission.NewQueue(cfg)}
	if cfg.Slots, cfg.MinShare = timeSlices, 0; timeSlices > 0 {
		l.timeSlices = admission.NewQueue(cfg)
	}
	return l
}

// acquireOpenSlot waits until a user's session or subscription may be opened.
func (l *setupLimiter) acquireOpenSlot(ctx context.Context, ws topology.WorkspaceID, u topology.UserID) (*admission.Slot, error) {
	return l.opens.Acquire(ctx, admission.Request{Workspace: ws, User: u})
}

// timeSlice is the longest that a session holds a slot in timeSlices, so that a blocked session
// does not delay others.
const timeSlice = 5 * time.Millisecond

// acquireTimeSlice limits the number of sessions that run setup concurrently. With embedded stores,
// setup is CPU-bound, and while all cores are busy the Go runtime polls the network only 100 times
// per second. Opening hundreds of sessions concurrently would therefore delay every event and
// response.
func (l *setupLimiter) acquireTimeSlice(ctx context.Context, ws topology.WorkspaceID) (done func()) {
	if l.timeSlices == nil {
		return func() {}
	}
	slot, err := l.timeSlices.Acquire(ctx, admission.Request{Workspace: ws})
	if err != nil {
		return func() {}
	}
	t := time.AfterFunc(timeSlice, slot.Release)
	return func() {
		t.Stop()
		slot.Release()
	}
}
