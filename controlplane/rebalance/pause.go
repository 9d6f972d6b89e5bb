package rebalance

import (
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/regions"
)

// returnPeriod exceeds the time from a ready standby until its workspace has returned to a restarted machine.
const returnPeriod = 2 * time.Minute

// drainPeriod is how long a drain, or its undoing, pauses rebalancing at most.
const drainPeriod = 15 * time.Minute

// Paused returns why no automatic move may begin for the time being, or "". In these situations the load is about to
// shift by itself, or a move could take a workspace to a cell that cannot serve it for long.
func Paused(s *state.State, reports map[topology.CellID]regions.Load, now time.Time) string {
	switch {
	case s.Reconciling():
		return "the control plane is reconciling its records with the cells"
	case upgrading(s, reports):
		return "an upgrade has not finished"
	case s.AnyStopping():
		return "a machine is stopped"
	case awaitsReturn(s, now):
		return "workspaces are returning to a restarted machine"
	case draining(s, now):
		return "a drain is moving workspaces"
	default:
		return ""
	}
}

// upgrading reports whether the machines, or the processes of the cells, run different versions.
func upgrading(s *state.State, reports map[topology.CellID]regions.Load) bool {
	builds, versions := map[string]bool{}, map[string]bool{}
	for _, m := range s.Machines {
		if !m.Joining() {
			builds[m.Build] = true
		}
	}
	for _, r := range reports {
		if r.MixedVersions {
			return true
		}
		versions[r.Version] = true
	}
	return len(builds) > 1 || len(versions) > 1
}

// draining reports whether an operator's drain is unfinished, unless that has lasted so long that it may be stuck.
func draining(s *state.State, now time.Time) bool {
	for _, d := range s.Health.Drains {
		if d.Planned() && (d.Finished == 0 || d.Returning()) && now.Sub(time.UnixMicro(max(d.Began, d.Ended))) < drainPeriod {
			return true
		}
	}
	return false
}

// awaitsReturn reports whether a machine has handed a workspace over, and is about to get it back.
func awaitsReturn(s *state.State, now time.Time) bool {
	for id, r := range s.Replication {
		m, _ := s.MoveOf(id)
		if !m.Swap || m.From != r.Standby.Cell || m.Actor != leader.HandOverActor(m.From) {
			continue
		}
		if !r.Standby.Ready() && now.Sub(time.UnixMicro(m.Begun)) < cooldown || now.Sub(time.UnixMicro(r.Standby.Since)) < returnPeriod {
			return true
		}
	}
	return false
}
