package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"parley/cell/store/router"
	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// recheckInterval is how often the row is read while a confirmation takes long. Another process
	// may have stored an assignment that ends the wait.
	recheckInterval = 50 * time.Millisecond
	// overdueAfter is how long a confirmation may take before the control plane is told.
	overdueAfter = 2 * time.Second
	// overdueAfterStall replaces it if this cell's own store has stalled meanwhile.
	overdueAfterStall = 3 * overdueAfter
	// overdueTopic carries a process's overdue standbys to the cell's other processes, as JSON. It
	// is repeated every recheckInterval, and expires after overdueTTL.
	overdueTopic = "overdue-standbys"
	overdueTTL   = 500 * time.Millisecond
)

// wait is one caller's wait for a confirmation.
type wait struct {
	place      topology.Place
	began      time.Time
	background bool          // no user waits, so it never counts as slow
	recheck    chan struct{} // capacity 1; signals that the assignment has changed

	// The latest attempt and failure. The caller sets them while it holds slowWaits.mu.
	attempt *attempt
	failure result
}

// slowWaits holds the waits that have failed once or lasted recheckInterval. Most never do.
type slowWaits struct {
	added chan struct{} // capacity 1

	mu     sync.Mutex
	waits  map[*wait]struct{}
	remote map[topology.WorkspaceID]remoteOverdue
}

// remoteOverdue is an overdue standby that was published on overdueTopic.
type remoteOverdue struct {
	cellapi.OverdueStandby
	expires time.Time
}

func (s *slowWaits) update(w *wait, a *attempt, failure result) {
	if w.background {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if failure.message != "" || w.attempt == nil || w.attempt.standby != a.standby {
		w.failure = failure
	}
	w.attempt, s.waits[w] = a, struct{}{}
	signal(s.added)
}

func (s *slowWaits) remove(w *wait) {
	if w.attempt == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waits, w)
}

func (s *slowWaits) snapshot() []wait {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]wait, 0, len(s.waits))
	for w := range s.waits {
		out = append(out, *w)
	}
	return out
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Deliver implements router.Receiver.
func (s *slowWaits) Deliver(ms []router.Message) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.remote, func(_ topology.WorkspaceID, o remoteOverdue) bool { return now.After(o.expires) })
	for _, m := range ms {
		var list []cellapi.OverdueStandby
		_ = json.Unmarshal(m.Payload, &list) // a malformed message counts as lost
		for _, o := range list {
			s.remote[o.Workspace] = remoteOverdue{o, now.Add(overdueTTL)}
		}
	}
}

// Lost implements router.Receiver. The next message repeats what was lost.
func (*slowWaits) Lost() {}

// isLate reports whether the standby has taken too long. A confirmation can need writes to this cell's store too. If those
// stall, degrading the standby would not end the wait, and would prevent the swap or failover that does.
func (s *Sender) isLate(w *wait) bool {
	limit := overdueAfter
	if s.deps.LastSlowWrite != nil {
		switch ended, ongoing := s.deps.LastSlowWrite(); {
		case ongoing:
			return false
		case ended.After(w.began):
			limit = overdueAfterStall
		}
	}
	return time.Since(w.began) >= limit
}

// overdueOf returns the standbys that the given waits have waited for too long.
func (s *Sender) overdueOf(waits []wait) map[topology.WorkspaceID]cellapi.OverdueStandby {
	out := map[topology.WorkspaceID]cellapi.OverdueStandby{}
	for i := range waits {
		w := &waits[i]
		isAhead := w.failure.outcome == ahead
		if isDiverged := isAhead || w.failure.outcome == diverged; isDiverged || s.isLate(w) {
			id := w.place.Workspace
			out[id] = cellapi.OverdueStandby{Workspace: id, Standby: w.attempt.standby, Diverged: isDiverged || out[id].Diverged, Ahead: isAhead || out[id].Ahead}
		}
	}
	return out
}

// overdue returns the overdue standbys of all of the cell's processes, sorted by workspace.
func (s *Sender) overdue() []cellapi.OverdueStandby {
	all := s.overdueOf(s.slow.snapshot())
	s.slow.mu.Lock()
	defer s.slow.mu.Unlock()
	for id, o := range s.slow.remote {
		if _, local := all[id]; !local && time.Now().Before(o.expires) {
			all[id] = o.OverdueStandby
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b cellapi.OverdueStandby) int { return cmp.Compare(a.Workspace, b.Workspace) })
}

// watchSlowWaits rechecks and publishes the slow waits while there are any.
func (s *Sender) watchSlowWaits(ctx context.Context) {
	var logged time.Time
	for {
		waits := s.slow.snapshot()
		if len(waits) == 0 {
			select {
			case <-s.slow.added:
				continue
			case <-ctx.Done():
				return
			}
		}
		if overdue := slices.Collect(maps.Values(s.overdueOf(waits))); len(overdue) > 0 {
			b, _ := json.Marshal(overdue) // cannot fail for this type
			s.deps.Bus.Publish(overdueTopic, b)
			if time.Since(logged) > overdueAfter {
				logged = time.Now()
				oldest := slices.MinFunc(waits, func(a, b wait) int { return a.began.Compare(b.began) })
				s.deps.Log.Warn("standby confirmations are overdue; writes wait until the control plane marks the standby as degraded",
					"workspaces", len(overdue), "workspace", oldest.place.Workspace, "err", oldest.failure.message)
			}
		}
		s.recheck(ctx, waits)
		if sleep.For(ctx, recheckInterval) != nil {
			return
		}
	}
}

// recheck reads the rows in one query and wakes the waits whose assignment has changed.
func (s *Sender) recheck(ctx context.Context, waits []wait) {
	ids := make([]topology.WorkspaceID, len(waits))
	for i := range waits {
		ids[i] = waits[i].place.Workspace
	}
	slices.Sort(ids)
	ctx, cancel := context.WithTimeout(ctx, overdueTTL)
	defer cancel()
	rows, err := s.deps.Directory.Replications(ctx, slices.Compact(ids))
	if err != nil || failpoint.Mutant(failpoint.OldConfirmation) {
		return // the next recheck tries again
	}
	for i := range waits {
		if w := &waits[i]; !w.attempt.isFor(rows[w.place.Workspace].Workspace) {
			signal(w.recheck)
		}
	}
}
