// Package rebalance decides which workspaces and standbys move in order to even out the load. It smooths the cells' load
// reports, plans with package placement, and applies the rules of automatic rebalancing: cooldown, limits and backoff.
// Those rules derive from the moves that Raft records, so a new leader continues where the previous one stopped.
//
// The package performs no I/O and reads no clock.
package rebalance

import (
	"maps"
	"slices"
	"sync"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
	"parley/regions"
)

// Actor is the actor of automatic moves. It is stored and compared, so it must not change.
const Actor = "placement policy"

// Rebalancer holds what a leader has observed. It is safe for concurrent use.
type Rebalancer struct {
	mu         sync.Mutex
	cells      map[topology.CellID]cellLoad
	workspaces map[topology.WorkspaceID]workspaceLoad
	progress   map[uint64]progress                // of the automatic moves that are copying, by ID
	wanted     map[topology.CellID]time.Time      // since when every plan has had a move out of the cell
	refused    map[topology.WorkspaceID]time.Time // when a move could not begin
}

// New returns a Rebalancer that has observed nothing.
func New() *Rebalancer {
	return &Rebalancer{
		cells: map[topology.CellID]cellLoad{}, workspaces: map[topology.WorkspaceID]workspaceLoad{},
		refused: map[topology.WorkspaceID]time.Time{},
	}
}

// Cluster is the input of a View, apart from the replicated state.
type Cluster struct {
	// Placement has the cells with their standbys and protections. Their loads are ignored.
	Placement placement.State
	Reports   map[topology.CellID]regions.Load // those that are current
	Now       time.Time
}

// View is the basis of plans at one moment. It does not refer to the state that it was made from.
type View struct {
	Cluster

	r          *Rebalancer
	policy     state.Policy
	paused     bool
	tenants    []placement.Tenant // the workspaces with a known load, sorted by ID
	workspaces map[string]*record // the tenants, and the workspaces in history
	history    history
	degraded   []topology.CellID // the cells of the machines that are not healthy
}

// record is a workspace with its copies and its recent moves.
type record struct {
	state.Workspace
	copies state.Replication
	moves  history
}

// View combines the observed load with the state.
func (r *Rebalancer) View(s *state.State, c Cluster) *View {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := &View{
		Cluster: c, r: r, policy: s.Rules(), paused: Paused(s, c.Reports, c.Now) != "", history: historyOf(s, c.Now),
		tenants: make([]placement.Tenant, 0, len(r.workspaces)), workspaces: make(map[string]*record, len(r.workspaces)),
	}
	for id, moves := range v.history.by(func(m Move) string { return m.Workspace }) {
		v.workspaces[id] = &record{s.Workspaces[id], s.Replication[id], moves}
	}
	for _, id := range slices.Sorted(maps.Keys(r.workspaces)) {
		w := v.workspaces[string(id)]
		if w == nil {
			w = &record{Workspace: s.Workspaces[string(id)], copies: s.Replication[string(id)]}
		}
		if w.State != state.WorkspaceActive {
			continue
		}
		t, load := tenantOf(s, w, c.Now), r.workspaces[id]
		t.Expected, t.Throttling = load.smoothed(), r.throttlingOf(s, t.Cell, id)
		v.tenants, v.workspaces[w.ID] = append(v.tenants, t), w
	}
	for _, cell := range c.Placement.Cells {
		if _, unhealthy := s.Health.Verdicts[string(cell.ID)]; unhealthy {
			v.degraded = append(v.degraded, cell.ID)
		}
	}
	maps.DeleteFunc(r.cells, func(id topology.CellID, load cellLoad) bool { return c.Now.Sub(load.until) > historyPeriod })
	v.setLoads(s)
	return v
}

// tenantOf returns a workspace as input for placement, without its load.
func tenantOf(s *state.State, w *record, now time.Time) placement.Tenant {
	t := placement.Tenant{
		Request: leader.PlacementRequest(w.Workspace, w.copies), Cell: topology.CellID(w.Cell),
		MovableStandby: w.copies.Policy.Mode == state.StandbyAuto, StandbyMovingTo: topology.CellID(w.copies.Replacement.Cell),
		Stays: w.moves.coolingDown(now) || w.copies.Opening(),
	}
	t.StandbyUnready = t.Standby != "" && !w.copies.Standby.Ready()
	m, moved := s.MoveOf(w.ID)
	if moved && m.Undecided() {
		t.MovingTo = topology.CellID(m.To)
	}
	switch {
	case moved && (!m.Over() || m.Phase == migration.Aborted):
		t.Blocked = "its latest move has not ended"
	case s.IsRestoring(w.ID):
		t.Blocked = "it is being restored"
	case s.IsReturning(w.ID):
		t.Blocked = "it is returning after a drain"
	case t.StandbyMovingTo != "":
		t.Blocked = "its standby is being replaced"
	}
	return t
}

// setLoads gives each cell the load of its workspaces and standbys. A report names only the busiest workspaces, so the
// others are assumed to share the rest of their cell's load equally.
func (v *View) setLoads(s *state.State) {
	loads, unnamed := map[topology.CellID]placement.Load{}, map[topology.CellID]float64{}
	for _, w := range s.Workspaces {
		unnamed[topology.CellID(w.Cell)]++
	}
	for _, t := range v.tenants {
		loads[t.Cell] = loads[t.Cell].Plus(t.Expected)
		loads[t.Standby] = loads[t.Standby].Plus(placement.Load{PostsPerS: t.Expected.PostsPerS, BytesStored: t.Expected.BytesStored})
		unnamed[t.Cell]--
	}
	shares := map[topology.CellID]placement.Load{}
	for id := range v.Reports {
		c := v.r.cells[id]
		rest, n := c.smoothed(), max(unnamed[id], 1)
		loads[id] = loads[id].Plus(rest)
		shares[id] = placement.Load{PostsPerS: rest.PostsPerS / n, BytesStored: int64(float64(rest.BytesStored) / n)}
	}
	for id, r := range s.Replication {
		if _, named := v.r.workspaces[topology.WorkspaceID(id)]; !named {
			standby := topology.CellID(r.Standby.Cell)
			loads[standby] = loads[standby].Plus(shares[topology.CellID(s.Workspaces[id].Cell)])
		}
	}
	partial := map[topology.RegionID]bool{}
	for _, c := range v.Placement.Cells {
		report, ok := v.Reports[c.ID]
		partial[c.Region] = partial[c.Region] || ok && !report.Whole
	}
	v.Placement.Cells = slices.Clone(v.Placement.Cells)
	for i := range v.Placement.Cells {
		c := &v.Placement.Cells[i]
		if c.Load = loads[c.ID]; partial[c.Region] { // compare these metrics only if every cell in the region reports them
			c.Load.DeliveriesPerS, c.Load.BytesStored = 0, 0
		}
	}
}

// Plan returns up to limit moves for an operator to review.
func (v *View) Plan(limit int) placement.Plan {
	return placement.Balance(v.Placement, v.tenants, limit)
}

// Workspace returns a workspace that a plan or an action names.
func (v *View) Workspace(id topology.WorkspaceID) state.Workspace {
	return v.workspaces[string(id)].Workspace
}
