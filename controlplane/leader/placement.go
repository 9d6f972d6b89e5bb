package leader

import (
	"maps"
	"slices"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
	"parley/regions"
)

// Limits on rebalance plans.
const (
	DefaultPlanMoves = 20
	MaxPlanMoves     = 1000
	PlansKept        = 50
	PlanTTL          = time.Hour
	// moveCooldown is how long a workspace is excluded from plans after a move.
	moveCooldown = time.Hour
)

// Tenants returns the busiest workspaces of the reporting cells, and their slugs by ID. A cell's trend
// still includes the workspaces that have just left it, so corrections holds the load to add to each.
func (l *Leader) Tenants(now time.Time) (
	tenants []placement.Tenant, slugs map[string]string, corrections map[topology.CellID]placement.Load,
) {
	trends, cells := &l.Trends, slices.Sorted(maps.Keys(l.Loads()))
	slugs, corrections = map[string]string{}, map[topology.CellID]placement.Load{}
	moved := map[topology.WorkspaceID]placement.Load{}
	outdated := map[topology.CellID]bool{} // a throttled workspace has left since the cell's latest report
	l.n.FSM.Read(func(s *state.State) {
		for _, cell := range cells {
			busy := trends.busiest(cell)
			for _, id := range slices.Sorted(maps.Keys(busy)) {
				w, load := s.Workspaces[string(id)], busy[id]
				if to := topology.CellID(w.Cell); to != cell {
					outdated[cell] = outdated[cell] || trends.throttling(cell, id).Ongoing
					load.BytesStored = 0 // each cell measures what it stores
					corrections[cell], corrections[to], moved[id] = corrections[cell].Less(load), corrections[to].Plus(load), moved[id].Plus(load)
				} else if w.State == state.WorkspaceActive {
					t := tenantOf(s, w, now)
					t.Expected, t.Throttling = load, trends.throttling(cell, id)
					tenants, slugs[w.ID] = append(tenants, t), w.Slug
				}
			}
		}
	})
	for i := range tenants {
		t := &tenants[i]
		t.Expected, t.Throttling.Ongoing = t.Expected.Plus(moved[t.Workspace]), t.Throttling.Ongoing && !outdated[t.Cell]
	}
	return tenants, slugs, corrections
}

// tenantOf returns w as input for rebalancing, without its load.
func tenantOf(s *state.State, w state.Workspace, now time.Time) placement.Tenant {
	t := placement.Tenant{Request: PlacementRequest(w, s.Replication[w.ID]), Cell: topology.CellID(w.Cell)}
	m, moved := s.MoveOf(w.ID)
	t.Stays = moved && (!m.Over() || m.Phase == migration.Aborted || now.Sub(time.UnixMicro(m.Ended)) < moveCooldown) || s.Replication[w.ID].Opening()
	if moved && m.Undecided() {
		t.MovingTo = topology.CellID(m.To)
	}
	return t
}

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
	case c.State == state.CellActive && s.CellEvacuated(c.ID):
		return conditionEvacuated
	default:
		return c.State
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
