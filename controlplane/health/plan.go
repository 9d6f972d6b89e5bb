package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/migration"
)

// Actor is the actor of an evacuation's swaps and failovers.
const Actor = "evacuation"

const (
	// swapTimeout is how long a swap may take, of which it waits 3 s for the source's caches to expire. It needs many steps on
	// the slow machine, and a failover needs none.
	swapTimeout = 4 * time.Second
	// swapRetryDelay separates two swaps of a workspace if failover is manual, because each one pauses its writes.
	swapRetryDelay = time.Minute
	maxSwaps       = 64
)

// Plan holds the next steps that take the primaries out of an evacuated cell. Package failover replaces its standbys.
type Plan struct {
	Swaps     []state.MoveBody
	Failovers []state.FailoverBody

	Primaries, Standbys int      // those that are still there
	Blockers            []string // why some of them cannot leave
}

// PlanEvacuation swaps each primary with its ready standby, which keeps the workspace protected. Once one swap has failed or
// timed out, it fails the remaining workspaces over, unless failover is manual. Neither loses an acknowledged change.
func PlanEvacuation(s *state.State, e state.Evacuation, r *Report, manual bool, now time.Time) (p Plan) {
	if e.Cell == "" {
		return p
	}
	blocked := map[string][]string{} // slugs by reason
	running, stuck := swapProgress(s, e, now)
	failovers := map[string][]string{} // IDs by standby cell
	for _, w := range s.WorkspacesIn(e.Cell) {
		copies := s.Replication[w.ID]
		if copies.HasStandbyIn(e.Cell) {
			if p.Standbys++; copies.Policy.Cell == e.Cell {
				const why = "the standby policy names this cell"
				blocked[why] = append(blocked[why], w.Slug)
			}
		}
		if w.Cell != e.Cell || w.State != state.WorkspaceActive {
			continue
		}
		p.Primaries++
		last, moved := s.MoveOf(w.ID)
		switch why := obstacleTo(s, w, r); {
		case why != "":
			blocked[why] = append(blocked[why], w.Slug)
		case stuck && !manual:
			failovers[copies.Standby.Cell] = append(failovers[copies.Standby.Cell], w.ID)
		case moved && !last.Over(), running+len(p.Swaps) >= maxSwaps:
		case !isOwn(last, e) || now.Sub(time.UnixMicro(last.Begun)) >= swapRetryDelay:
			p.Swaps = append(p.Swaps, state.MoveBody{ID: w.ID, To: copies.Standby.Cell, Actor: Actor, Expected: w.Version})
		}
	}
	for _, to := range slices.Sorted(maps.Keys(failovers)) {
		why := e.Target + " is evacuated, and too slow to swap roles with the standbys"
		p.Failovers = append(p.Failovers, state.FailoverBody{From: e.Cell, To: to, Workspaces: failovers[to], Automatic: true, Why: why})
	}
	for _, why := range slices.Sorted(maps.Keys(blocked)) {
		p.Blockers = append(p.Blockers, fmt.Sprintf("%s (%s)", why, list(slices.Sorted(slices.Values(blocked[why])))))
	}
	return p
}

func isOwn(m migration.Move, e state.Evacuation) bool {
	return m.Actor == Actor && m.From == e.Cell && m.Begun >= e.Began
}

// swapProgress counts an evacuation's undecided swaps, and reports whether one has failed or timed out.
func swapProgress(s *state.State, e state.Evacuation, now time.Time) (running int, stuck bool) {
	for _, m := range s.Moves {
		switch {
		case !isOwn(m, e):
		case m.Undecided():
			running++
			stuck = stuck || now.Sub(time.UnixMicro(m.Begun)) >= swapTimeout
		case m.Phase == migration.Aborted, m.Phase == migration.Stayed:
			stuck = true
		}
	}
	return running, stuck
}

// obstacleTo returns why a workspace's primary cannot leave, or "".
func obstacleTo(s *state.State, w state.Workspace, r *Report) string {
	standby := s.Replication[w.ID].Standby
	m, moved := s.MoveOf(w.ID)
	switch {
	case w.Pin != "" && w.Pin != standby.Cell:
		return "the workspace is pinned"
	case standby.Cell == "":
		return "there is no standby, so move it with `parley workspace move`"
	case !standby.Ready() || s.Replication[w.ID].Opening():
		return "the standby is not ready"
	case moved && !m.Over() && m.Actor != Actor, s.IsRestoring(w.ID):
		return "a move or a restore is running"
	case s.Cells[standby.Cell].State != state.CellActive || s.CellStopping(standby.Cell):
		return "the standby's cell is cordoned or stopping"
	case s.ScrubOf(standby.Cell).Damage != "" || !r.HasHealthy(func(n Status) bool { return n.Cell == standby.Cell }):
		return "the standby's cell is unhealthy or overloaded"
	default:
		return ""
	}
}
