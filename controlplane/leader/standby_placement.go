package leader

import (
	"slices"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/placement"
)

// chooseStandbys picks a cell for a new standby of each workspace, other than the cells in avoid.
// Each choice counts against the later ones. refused explains the workspaces without a cell.
func (l *Leader) chooseStandbys(ids, avoid []string) (cells map[string]string, refused map[string]error) {
	cells, refused = map[string]string{}, map[string]error{}
	in, protected := l.PlacementState(LoadOf), map[topology.WorkspaceID]bool{}
	l.excludeSlow(in.Cells)
	var requests []placement.StandbyRequest
	slugs := map[topology.WorkspaceID]string{}
	l.n.FSM.Read(func(s *state.State) {
		loads := l.newLoadEstimates(s)
		for _, id := range ids {
			if w, ok := s.Workspaces[id]; ok {
				requests = append(requests, standbyRequest(w, s.Replication[id], loads, avoid))
				slugs[topology.WorkspaceID(id)], protected[topology.WorkspaceID(id)] = w.Slug, s.Replication[id].Standby.Ready()
			}
		}
	})
	index := make(map[topology.CellID]*placement.Cell, len(in.Cells))
	for i := range in.Cells {
		index[in.Cells[i].ID] = &in.Cells[i]
	}
	for _, r := range requests {
		d := placement.DecideStandby(in, r)
		if d.Cell == "" && !protected[r.Workspace] { // a slow standby is better than none
			d = placement.DecideStandby(IncludingSlow(in), r)
		}
		if d.Cell == "" && !protected[r.Workspace] { // and so is one on a drained machine
			d = placement.DecideStandby(including(in, conditionDrained), r)
		}
		if d.Cell == "" {
			refused[string(r.Workspace)] = NoStandbyCellError(slugs[r.Workspace], d)
			continue
		}
		cells[string(r.Workspace)] = string(d.Cell)
		if primary := index[r.Primary]; primary != nil && d.Cell != r.Standby {
			index[d.Cell].AddStandby(*primary, r.Request)
		}
	}
	return cells, refused
}

// excludeSlow keeps placement from choosing the cells in which every process is slow or overloaded.
func (l *Leader) excludeSlow(cells []placement.Cell) {
	slow, quick := map[string]bool{}, map[string]bool{}
	for _, n := range l.Verdicts().Nodes {
		slow[n.Cell], quick[n.Cell] = slow[n.Cell] || n.Slow || n.Overloaded, quick[n.Cell] || n.CanTakeOver()
	}
	for i, c := range cells {
		if c.State == placement.Active && slow[string(c.ID)] && !quick[string(c.ID)] {
			cells[i].State = ConditionDegraded
		}
	}
}

// IncludingSlow returns a copy of in whose slow and evacuated cells accept workspaces.
func IncludingSlow(in placement.State) placement.State {
	return including(in, conditionEvacuated, ConditionDegraded)
}

// including returns a copy of in whose cells in the given conditions accept workspaces.
func including(in placement.State, conditions ...placement.CellState) placement.State {
	in.Cells = slices.Clone(in.Cells)
	for i := range in.Cells {
		if slices.Contains(conditions, in.Cells[i].State) {
			in.Cells[i].State = placement.Active
		}
	}
	return in
}

// DecideStandby runs placement for the standby that r's policy asks for.
func (l *Leader) DecideStandby(w state.Workspace, r state.Replication, avoid []string) placement.Decision {
	var req placement.StandbyRequest
	l.n.FSM.Read(func(s *state.State) { req = standbyRequest(w, r, l.newLoadEstimates(s), avoid) })
	in := l.PlacementState(LoadOf)
	if d := placement.DecideStandby(in, req); d.Cell != "" || r.Standby.Ready() {
		return d
	}
	return placement.DecideStandby(IncludingSlow(in), req)
}

// NoStandbyCellError explains why placement found no cell for a workspace's standby.
func NoStandbyCellError(slug string, d placement.Decision) error {
	return problem.New(problem.Conflict, "no cell can hold the standby of workspace %s:\n%s", slug, d.Why())
}

func standbyRequest(w state.Workspace, r state.Replication, loads *loadEstimates, avoid []string) placement.StandbyRequest {
	req := placement.StandbyRequest{Request: PlacementRequest(w, r), Only: topology.CellID(r.Policy.Cell), SameRegion: r.Policy.Default}
	req.AllowQuorumLoss = r.Policy.AllowQuorumLoss || r.Policy.Default
	req.Expected = loads.sum(w.Cell, w.ID)
	req.Deleting = slices.DeleteFunc(req.Deleting, func(c topology.CellID) bool { return c == req.Only }) // the leader reuses or deletes that copy
	for _, cell := range avoid {
		req.Exclude = append(req.Exclude, topology.CellID(cell))
	}
	return req
}

// ExpectedMoveLoad returns the load that placement must find room for when w moves to a cell in region.
// It is zero unless w has a standby or the region holds one, because only reservations justify refusing
// an operator's move or drain on the basis of an estimate.
func (l *Leader) ExpectedMoveLoad(w state.Workspace, region string) (expected placement.Load) {
	l.n.FSM.Read(func(s *state.State) {
		loads := l.newLoadEstimates(s)
		reserved := s.Replication[w.ID].Standby.Cell != ""
		for cell := range loads.groups {
			reserved = reserved || s.Cells[cell].Region == region
		}
		if reserved {
			expected = loads.sum(w.Cell, w.ID)
		}
	})
	return expected
}

// StandbyGroups returns the IDs of the workspaces with a standby, by standby cell and primary cell.
func StandbyGroups(s *state.State) map[string]map[string][]string {
	out := map[string]map[string][]string{}
	for id, r := range s.Replication {
		if r.Standby.Cell == "" {
			continue
		}
		if out[r.Standby.Cell] == nil {
			out[r.Standby.Cell] = map[string][]string{}
		}
		primary := s.Workspaces[id].Cell
		out[r.Standby.Cell][primary] = append(out[r.Standby.Cell][primary], id)
	}
	return out
}

// CountStandbys adds the load of their standbys to cells. A cell's own report covers only the
// workspaces that it serves.
func (l *Leader) CountStandbys(s *state.State, cells []placement.Cell) {
	loads := l.newLoadEstimates(s)
	for i := range cells {
		for primary, ids := range loads.groups[string(cells[i].ID)] {
			from := placement.Cell{ID: topology.CellID(primary), Region: topology.RegionID(s.Cells[primary].Region), Zone: s.ZoneOfCell(primary)}
			cells[i].CountStandbys(from, len(ids), loads.sum(primary, ids...))
		}
	}
}

// loadEstimates estimates the load of any workspace. A cell reports only its busiest workspaces, so
// the others are assumed to share the rest of its load equally. It is valid while the caller holds
// the state's lock.
type loadEstimates struct {
	s      *state.State
	trends *Trends
	groups map[string]map[string][]string // from StandbyGroups
	cells  map[string]cellEstimate
}

type cellEstimate struct {
	busiest map[topology.WorkspaceID]placement.Load
	rest    placement.Load
	others  int // number of workspaces that share rest
}

func (l *Leader) newLoadEstimates(s *state.State) *loadEstimates {
	return &loadEstimates{s: s, trends: &l.Trends, groups: StandbyGroups(s), cells: map[string]cellEstimate{}}
}

// sum returns the combined load of workspaces whose primary is cell.
func (e *loadEstimates) sum(cell string, ids ...string) (total placement.Load) {
	c, others := e.cell(cell), 0
	for _, id := range ids {
		l, known := c.busiest[topology.WorkspaceID(id)]
		if total = total.Plus(l); !known {
			others++
		}
	}
	share := float64(others) / float64(max(c.others, others, 1))
	return total.Plus(placement.Load{
		Connections: int(share * float64(c.rest.Connections)), PostsPerS: share * c.rest.PostsPerS, BytesStored: int64(share * float64(c.rest.BytesStored)),
	})
}

func (e *loadEstimates) cell(id string) cellEstimate {
	c, ok := e.cells[id]
	if ok {
		return c
	}
	c = cellEstimate{busiest: e.trends.busiest(topology.CellID(id)), rest: e.trends.Cell(topology.CellID(id))}
	c.others, _ = e.s.PlacedIn(id)
	for _, ids := range e.groups[id] {
		c.others -= len(ids)
	}
	for _, l := range c.busiest {
		c.rest, c.others = c.rest.Less(l), c.others-1
	}
	c.rest = MaxLoad(c.rest, placement.Load{})
	e.cells[id] = c
	return c
}

// VoterSites returns the site of each voter. The caller must not hold the state's lock.
func (l *Leader) VoterSites() (out placement.Voters) {
	sites := l.n.Cluster().Sites
	for _, m := range l.n.Members().Voters() {
		out = append(out, topology.RegionID(sites[m.ID]))
	}
	return out
}
