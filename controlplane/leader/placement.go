package leader

import (
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

// Limits on rebalance plans.
const (
	DefaultPlanMoves = 20
	MaxPlanMoves     = 1000
	PlansKept        = 50
	PlanTTL          = time.Hour
)

// PlacementState returns all cells as input for placement.
func (l *Leader) PlacementState(cellLoad func(regions.Load) placement.Load) (in placement.State) {
	loads, lost := l.Loads(), l.StoreFaults()
	_, gateways, _, _ := l.LiveEndpoints()
	in.Voters = l.VoterSites()
	l.n.FSM.Read(func(s *state.State) {
		if free := s.Rules().Headroom; free != nil {
			if in.Headroom = *free; *free == 0 {
				in.Headroom = -1 // no headroom; 0 would select the default
			}
		}
		started, partial := map[string]bool{}, map[topology.RegionID]bool{} // by region
		for id := range gateways {
			started[s.Cells[string(id)].Region] = true
		}
		for _, c := range state.Sorted(s.Cells, "", len(s.Cells)) {
			c.State = conditionOf(s, c, lost[c.ID] != "")
			p := PlacementCell(c)
			load, reported := loads[p.ID]
			partial[p.Region] = partial[p.Region] || reported && !load.Whole
			p.Load, p.Silent, p.Unseen = cellLoad(load), !reported, started[c.Region] && len(gateways[p.ID]) == 0
			p.Cores, p.Zone, p.SpansZones = load.Cores, s.ZoneOfCell(c.ID), s.SpansZones(c.ID)
			p.Workspaces, p.Groups = s.PlacedIn(c.ID)
			in.Cells = append(in.Cells, p)
		}
		l.CountStandbys(s, in.Cells)
		for i := range in.Cells { // compare these metrics only if every cell in the region reports them
			if c := &in.Cells[i]; partial[c.Region] {
				c.Load.DeliveriesPerS, c.Load.BytesStored = 0, 0
			}
		}
	})
	return in
}

// conditionOf returns the state of a cell for placement, which accepts only active ones.
func conditionOf(s *state.State, c state.Cell, lost bool) string {
	switch {
	case lost:
		return ConditionLost
	case s.ScrubOf(c.ID).Damage != "":
		return conditionDamaged
	case s.CellStopping(c.ID):
		return node.MachineStopping
	case c.State != state.CellActive || !s.CellDrained(c.ID):
		return c.State
	case s.CellClosed(c.ID):
		return state.CellCordoned
	case s.WithDrain(c).State == state.CellCordoned:
		return conditionDrained
	default:
		return conditionEvacuated
	}
}

// PlacementCell returns the fields of c that an operator sets.
func PlacementCell(c state.Cell) placement.Cell {
	return placement.Cell{
		ID: topology.CellID(c.ID), Region: topology.RegionID(c.Region), State: placement.CellState(c.State),
		Capacity: placement.Capacity{Workspaces: int(c.Capacity.Workspaces), Connections: int(c.Capacity.Connections), PostsPerS: c.Capacity.PostsPerS},
	}
}

// PlacementRequest returns the placement constraints of w.
func PlacementRequest(w state.Workspace, copies state.Replication) placement.Request {
	req := placement.Request{
		Workspace: topology.WorkspaceID(w.ID), HomeRegion: topology.RegionID(w.HomeRegion), Pin: topology.CellID(w.Pin), AntiAffinity: w.AntiAffinity,
		Primary: topology.CellID(w.Cell), Standby: topology.CellID(copies.Standby.Cell),
	}
	for _, f := range copies.Former {
		if f.Retained {
			req.Retained = append(req.Retained, topology.CellID(f.Cell))
		} else {
			req.Deleting = append(req.Deleting, topology.CellID(f.Cell))
		}
	}
	for _, r := range w.Residency {
		req.Residency = append(req.Residency, topology.RegionID(r))
	}
	return req
}
