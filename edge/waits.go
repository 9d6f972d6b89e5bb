package edge

import (
	"maps"
	"sync"
	"time"

	"parley/internal/server/observe"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// minWait is the shortest wait that is reported.
	minWait = 200 * time.Millisecond
	// waitingMax limits the workspaces in a report.
	waitingMax = 1000
)

// waitTracker records how long the users of each workspace have waited, for `parley status` and `parley events`.
// The zero value is ready to use.
type waitTracker struct {
	mu  sync.Mutex
	all map[topology.WorkspaceID]*observe.Meter
}

// record adds a wait that has ended or is ongoing. One below minPause does not add to the time spent waiting, because
// every post takes that long if the edge, the primary and the standby are far apart.
func (w *waitTracker) record(ws topology.WorkspaceID, took time.Duration) {
	if took < minWait {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[topology.WorkspaceID]*observe.Meter{}
	}
	if w.all[ws] == nil && len(w.all) < waitingMax {
		w.all[ws] = &observe.Meter{}
	}
	if m := w.all[ws]; m != nil && took >= minPause {
		m.Add(time.Now(), took, took)
	} else if m != nil {
		m.Add(time.Now(), took, 0)
	}
}

// read returns the workspaces with recent waits, and drops the others.
func (w *waitTracker) read(now time.Time) map[topology.WorkspaceID]cellapi.Slowness {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make(map[topology.WorkspaceID]cellapi.Slowness, len(w.all))
	maps.DeleteFunc(w.all, func(ws topology.WorkspaceID, m *observe.Meter) bool {
		s := m.Read(now)
		if s.Longest > 0 {
			out[ws] = s
		}
		return s.Longest == 0
	})
	return out
}
