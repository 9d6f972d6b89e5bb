package edge

import (
	"sync"
	"time"

	"parley/internal/pauses"
	"parley/internal/topology"
)

const (
	// minPause is how long somebody waits before it is a pause: what is shorter is hardly
	// noticed, and moves are measured by the control plane.
	minPause = time.Second
	// pauseMergeGap joins waits: less than that between two is only between two looks.
	pauseMergeGap = 2 * sweepInterval
	// pausedMax bounds the workspaces that are noted: each is a series in who scrapes.
	pausedMax = 10_000
)

// pauseTracker are the pauses of workspaces as this edge's sockets have them. They are found by the
// sweep over all sockets, so that nothing is done for those that don't wait.
type pauseTracker struct {
	mu      sync.Mutex
	all     map[topology.WorkspaceID][]pauses.Pause // in order, apart from each other
	sockets int                                     // without a gateway, in this sweep
}

func newPauseTracker() *pauseTracker {
	return &pauseTracker{all: map[topology.WorkspaceID][]pauses.Pause{}}
}

// record takes a wait that goes on. One that touches earlier ones makes one pause with them.
func (w *pauseTracker) record(ws topology.WorkspaceID, cause pauses.Cause, since, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ps, known := w.all[ws]
	if !known && len(w.all) >= pausedMax {
		return
	}
	p := pauses.Pause{Workspace: ws, Cause: cause, From: since, To: now}
	for n := len(ps) - 1; n >= 0 && !ps[n].To.Add(pauseMergeGap).Before(p.From); n-- {
		p.Cause = rootCause(p.Cause, ps[n].Cause)
		if ps[n].From.Before(p.From) {
			p.From = ps[n].From
		}
		ps = ps[:n]
	}
	w.all[ws] = append(ps, p)
}

// rootCause is which of two causes explains the other: who has no gateway gets no answers, and
// a move has both.
func rootCause(a, b pauses.Cause) pauses.Cause {
	for _, c := range []pauses.Cause{pauses.Move, pauses.Gateway} {
		if a == c || b == c {
			return c
		}
	}
	return a
}

// observeSocket takes a socket that has waited for waitMin or more, for a gateway or for an answer.
func (w *pauseTracker) observeSocket(ws topology.WorkspaceID, gatewayWait, responseWait time.Duration, now time.Time) {
	if gatewayWait < minPause {
		w.record(ws, pauses.Posts, now.Add(-responseWait), now)
		return
	}
	w.record(ws, pauses.Gateway, now.Add(-gatewayWait), now)
	w.mu.Lock()
	w.sockets++
	w.mu.Unlock()
}

// finishSweep ends a sweep: it says how many sockets wait for a gateway, and forgets what nobody
// asks for any more.
func (w *pauseTracker) finishSweep(now time.Time) (sockets int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ws, ps := range w.all {
		for len(ps) > 0 && now.Sub(ps[0].To) > pauses.Window {
			ps = ps[1:]
		}
		if w.all[ws] = ps; len(ps) == 0 {
			delete(w.all, ws)
		}
	}
	sockets, w.sockets = w.sockets, 0
	return sockets
}

// list is what pauses.Collector asks.
func (w *pauseTracker) list(time.Time) (out []pauses.Pause) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ps := range w.all {
		out = append(out, ps...)
	}
	return out
}
