package leader

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/placement"
)

const (
	// maxReplacementsPerCell limits the standbys that a cell seeds at a time to restore the spread over zones.
	maxReplacementsPerCell = 64
	// spreadInterval replaces relocationInterval while standbys are being replaced.
	spreadInterval = 250 * time.Millisecond
)

// runZoneSpread moves automatic standbys out of their primaries' zones until ctx is done. Each old standby stays until its
// replacement is ready.
func (l *Leader) runZoneSpread(ctx context.Context) {
	for delay := relocationInterval; sleep.For(ctx, delay) == nil; {
		if delay = relocationInterval; l.spreadStandbys(ctx) {
			delay = spreadInterval
		}
	}
}

// spreadStandbys starts replacements, and reports whether more can start soon.
func (l *Leader) spreadStandbys(ctx context.Context) (more bool) {
	var s *state.State
	var ids []string
	l.n.FSM.Read(func(now *state.State) {
		if ids = standbysInPrimaryZone(now); len(ids) > 0 {
			s = now.Clone()
		}
	})
	if len(ids) == 0 {
		return false
	}
	in, health, loads := l.PlacementState(LoadOf), l.CellHealth(), l.newLoadEstimates(s)
	l.excludeSlow(in.Cells)
	seeding := countReplacements(s, in.Cells, loads)
	unusable := slices.DeleteFunc(slices.Collect(maps.Keys(health)), func(cell string) bool { return health[cell].Up() })
	var requests []placement.StandbyRequest
	for _, id := range ids {
		if w := s.Workspaces[id]; health[w.Cell].Up() && health[w.Cell].Report.Repairs {
			requests = append(requests, standbyRequest(w, s.Replication[id], loads, unusable))
		}
	}
	chosen := placement.SpreadStandbys(in, requests, func(cell topology.CellID) bool {
		seeding[cell]++
		more = more || seeding[cell] > maxReplacementsPerCell
		return seeding[cell] <= maxReplacementsPerCell
	})
	steps := l.replacementSteps(ctx, s, chosen)
	if len(steps) > 0 {
		l.ProposeForStandbys(ctx, state.ReplaceStandby, state.StepsBody{Steps: steps, Why: "it shares a zone with its primary"})
	}
	return more
}

// standbysInPrimaryZone returns the workspaces whose ready automatic standby shares a zone with its primary, although a cell
// runs elsewhere. It returns nil while a machine is stopping.
func standbysInPrimaryZone(s *state.State) (ids []string) {
	type zone struct{ region, name string }
	zones, distinct := map[string]zone{}, map[zone]bool{}
	for id, c := range s.Cells {
		zones[id] = zone{c.Region, s.ZoneOfCell(id)}
		distinct[zones[id]] = true
	}
	if len(distinct) < 2 || s.AnyStopping() || s.Reconciling() {
		return nil
	}
	for id, r := range s.Replication {
		w := s.Workspaces[id]
		shared := zones[w.Cell].name != "" && zones[w.Cell] == zones[r.Standby.Cell]
		if shared && r.Policy.Mode == state.StandbyAuto && r.Standby.Ready() && r.Replacement.Cell == "" && s.CanAttach(w) && !s.IsReturning(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// countReplacements returns the number of replacements that each cell is seeding. It adds them to cells, so that they count
// against the limit of partners.
func countReplacements(s *state.State, cells []placement.Cell, loads *loadEstimates) map[topology.CellID]int {
	seeding, index := map[topology.CellID]int{}, map[string]*placement.Cell{}
	for i := range cells {
		index[string(cells[i].ID)] = &cells[i]
	}
	for id, r := range s.Replication {
		if c, primary := index[r.Replacement.Cell], index[s.Workspaces[id].Cell]; c != nil && primary != nil {
			c.CountStandbys(*primary, 1, loads.sum(string(primary.ID), id))
			seeding[c.ID]++
		}
	}
	return seeding
}

// replacementSteps returns the steps for the chosen cells that can hold a standby.
func (l *Leader) replacementSteps(
	ctx context.Context, s *state.State, chosen map[topology.WorkspaceID]topology.CellID,
) (steps []state.Step) {
	supports := map[string]bool{}
	for _, workspace := range slices.Sorted(maps.Keys(chosen)) {
		id, cell := string(workspace), string(chosen[workspace])
		if _, checked := supports[cell]; !checked {
			supports[cell] = l.CheckStandbySupport(ctx, cell) == nil
		}
		if supports[cell] && len(steps) < DefaultStandbyBatch {
			steps = append(steps, state.Step{ID: id, Version: s.Replication[id].Version, Cell: cell})
		}
	}
	return steps
}
