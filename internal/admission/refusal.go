package admission

import (
	"context"
	"math/rand/v2"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// shortQueue is the number of slots up to which a workspace's requests wait whatever the estimate
	// says. A few slow requests make it unreliable.
	shortQueue = 8
	// maxRetryAfter limits the delay that a refusal asks for.
	maxRetryAfter = 30 * time.Second
)

// mayWait reports whether a queued request should stay, and for how long. It should not if the queue is
// full or the request would probably time out.
func (q *Queue) mayWait(ctx context.Context, s *Slot, arrived time.Time) (timeout time.Duration, ok bool) {
	w, now := s.user.workspace, time.Now()
	timeout, allowed := q.cfg.MaxWait, q.cfg.MaxWait
	mayStay := w.waiting <= shortQueue // whatever the estimate says
	switch {
	case q.overloaded[w.id] && !mayStay:
		timeout, allowed = q.overloadTimeout(), q.cfg.StandingWait
	case q.cfg.StandingWait > 0 && now.Sub(w.waitingSince) > q.cfg.MaxWait:
		allowed = q.cfg.StandingWait
	default:
		mayStay = mayStay || q.cfg.GroupCommit
	}
	if !arrived.IsZero() {
		timeout, allowed = timeout-now.Sub(arrived), allowed-now.Sub(arrived)
	}
	if deadline, has := ctx.Deadline(); has { // leave time for the work, and for the refusal to reach the caller
		timeout = min(timeout, deadline.Sub(now)*3/4)
	}
	return timeout, timeout > 0 && !q.full(s.user) && (mayStay || q.expectedWait(s.user) <= min(allowed, timeout))
}

// overloadTimeout limits the wait of an overloaded workspace's requests. It exceeds StandingWait, so that most refusals
// are immediate: a late one lets its sender add more requests meanwhile.
func (q *Queue) overloadTimeout() time.Duration { return 3 * q.cfg.StandingWait }

// setOverloaded records whether a workspace keeps sending more than its queue can hold. When that begins, the
// requests in the queue also get the shorter timeout.
func (q *Queue) setOverloaded(ws topology.WorkspaceID, overloaded bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !overloaded {
		delete(q.overloaded, ws)
		return
	}
	q.overloaded[ws] = true
	if w := q.workspaces[ws]; w != nil {
		for _, u := range w.users {
			for _, s := range u.queue {
				s.timeout.Reset(q.cfg.StandingWait)
			}
		}
	}
}

// full reports whether the queue has no room for a user. The last quarter is kept for workspaces that
// have less than the average in the queue, and the quarter before it for such users.
func (q *Queue) full(u *userFlow) bool {
	w, room := u.workspace, q.cfg.MaxWaiting
	switch {
	case w.waiting*len(q.workspaces) < q.waiting:
	case u.waiting*len(w.users) < w.waiting:
		room -= room / 4
	default:
		room -= room / 2
	}
	return q.waiting > room
}

// expectedWait estimates when a user's latest request will start, given that the workspace's other
// users get a turn before each of that user's requests.
func (q *Queue) expectedWait(u *userFlow) time.Duration {
	w := u.workspace
	ahead := min(w.waiting, u.waiting*max(len(w.ready), 1))
	return time.Duration(float64(w.meanHold) * float64(ahead) / min(w.limit, float64(max(w.used, 1))))
}

// refuse withdraws a request and returns the error for its caller.
func (q *Queue) refuse(s *Slot) error {
	w := s.user.workspace
	delay := time.Second
	if !q.cfg.GroupCommit {
		delay = min(max(q.expectedWait(s.user), delay), maxRetryAfter)
	}
	err := &problem.Error{Kind: problem.Exhausted, RetryAfter: delay + rand.N(delay/2)} // the jitter spreads the retries of a burst
	switch {
	case !s.user.isReady():
		err.Msg = "you have too many " + q.cfg.What + " in progress; try again shortly"
	case !w.isReady() || w.used >= q.share(w) || w.waiting > shortQueue:
		err.Msg = "your workspace has too many " + q.cfg.What + " in progress; try again shortly"
	default:
		err.Kind, err.Msg = problem.Unavailable, "the server is busy with other "+q.cfg.What+"; try again shortly"
	}
	if q.cfg.Unavailable {
		err.Kind = problem.Unavailable
	}
	q.withdraw(s)
	return err
}
