package leader

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

const (
	// ProbeCellTimeout lets a health check try a second gateway after the first has timed out.
	ProbeCellTimeout = CommandTimeout + time.Second
	// probesMax limits the cells that are queried concurrently.
	probesMax = 64
	// scanPolls is the interval between scans for unserved workspaces, in multiples of GatherEvery.
	scanPolls = 30
)

// CellProbe compares the workspaces that a cell holds with those that the state places in it.
type CellProbe struct {
	Err     error             // why the cell did not list its workspaces
	Active  []state.Workspace // sorted by slug
	Missing []state.Workspace // the active workspaces that the cell does not hold

	Connectivity error // from checkConnectivity; set only for a health report
}

// HoldsNone reports whether the cell has none of its workspaces. This detects a wiped cell that has
// no recorded store ID.
func (p CellProbe) HoldsNone() bool { return len(p.Missing) > 0 && len(p.Missing) == len(p.Active) }

// HoldsNoneReason describes a cell for which CellProbe.HoldsNone is true.
const HoldsNoneReason = "it holds none of its workspaces"

// StoreChecks holds the latest probe of each cell. The zero value is ready to use.
type StoreChecks struct {
	mu     sync.Mutex
	probes map[string]CellProbe
}

func (c *StoreChecks) reset() { c.update(func(probes map[string]CellProbe) { clear(probes) }) }

// Forget discards the last probe of a removed cell.
func (c *StoreChecks) Forget(cell string) {
	c.update(func(probes map[string]CellProbe) { delete(probes, cell) })
}

func (c *StoreChecks) update(do func(probes map[string]CellProbe)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probes == nil {
		c.probes = map[string]CellProbe{}
	}
	do(c.probes)
}

func (c *StoreChecks) latest() map[string]CellProbe {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.probes)
}

// emptyCells returns a reason for each cell that holds none of its workspaces.
func (c *StoreChecks) emptyCells() map[string]string {
	out := map[string]string{}
	for cell, p := range c.latest() {
		if p.HoldsNone() {
			out[cell] = HoldsNoneReason
		}
	}
	return out
}

// runScans probes all cells periodically, which keeps the metrics current without a caller.
func (l *Leader) runScans(ctx context.Context) {
	for sleep.For(ctx, scanPolls*l.n.Config.GatherEvery) == nil {
		l.ProbeCells(ctx, l.CellIDs(), ProbeCellTimeout)
	}
}

// CellIDs returns the sorted IDs of all cells.
func (l *Leader) CellIDs() (ids []string) {
	l.n.FSM.Read(func(s *state.State) { ids = slices.Sorted(maps.Keys(s.Cells)) })
	return ids
}

// ProbeCells asks cells for their workspaces, and returns and remembers the results.
func (l *Leader) ProbeCells(ctx context.Context, cells []string, timeout time.Duration) map[string]CellProbe {
	var before uint64
	opening := map[string]bool{} // promoted workspaces that their cell may not list yet
	l.n.FSM.Read(func(s *state.State) {
		before = s.Index
		for id, r := range s.Replication {
			opening[id] = r.Opening()
		}
	})
	held, errs := make([]map[string]uint64, len(cells)), make([]error, len(cells))
	slots := make(chan struct{}, probesMax)
	var all sync.WaitGroup
	for i, cell := range cells {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			held[i], errs[i] = l.heldWorkspaces(ctx, cell, timeout)
		})
	}
	all.Wait()
	active, unsettled := l.activeWorkspaces(before)
	out := make(map[string]CellProbe, len(cells))
	for i, cell := range cells {
		p := CellProbe{Err: errs[i], Active: active[cell]}
		slices.SortFunc(p.Active, func(a, b state.Workspace) int { return cmp.Compare(a.Slug, b.Slug) })
		for _, w := range p.Active {
			if p.Err == nil && held[i][w.ID] < w.Epoch && !unsettled[w.ID] && !opening[w.ID] {
				p.Missing = append(p.Missing, w)
			}
		}
		out[cell] = p
	}
	if ctx.Err() == nil {
		l.Stores.update(func(probes map[string]CellProbe) { maps.Copy(probes, out) })
	}
	return out
}

// heldWorkspaces returns the epoch of each workspace that a cell owns.
func (l *Leader) heldWorkspaces(ctx context.Context, cell string, timeout time.Duration) (map[string]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rows, err := l.CellInventory(ctx, cell)
	held := make(map[string]uint64, len(rows))
	for _, h := range rows {
		if h.Owns() {
			held[string(h.Workspace)] = uint64(h.Epoch)
		}
	}
	return held, err
}

// activeWorkspaces returns the active workspaces by cell. unsettled holds those that their cell may
// rightly have omitted from a list requested at Raft index since.
func (l *Leader) activeWorkspaces(since uint64) (byCell map[string][]state.Workspace, unsettled map[string]bool) {
	byCell, unsettled = map[string][]state.Workspace{}, map[string]bool{}
	recent := l.n.Deps.Now().Add(-2 * ProbeCellTimeout).UnixMicro()
	l.n.FSM.Read(func(s *state.State) {
		for _, w := range s.Workspaces {
			if w.State != state.WorkspaceActive {
				continue
			}
			byCell[w.Cell] = append(byCell[w.Cell], w)
			m, _ := s.MoveOf(w.ID)
			inCutover := m.Phase == migration.Switching || m.Phase == migration.Committed || m.Switched != 0 && max(m.Decided, m.Ended) > recent
			if s.Reconciling() || w.Version > since || inCutover {
				unsettled[w.ID] = true
			}
		}
		for _, r := range s.Restores { // the cell has set the workspace aside
			if r.InPlace() && s.Workspaces[r.ID].Cell == r.Cell && (r.Ended == 0 || r.Phase == state.RestoreAborted && r.Ended > recent) {
				unsettled[r.ID] = true
			}
		}
	})
	return byCell, unsettled
}

// SurvivingWorkspaces returns the slugs of a cell's workspaces for which another cell has a standby or
// an assigned primary. The records may lack those during a reconciliation.
func (l *Leader) SurvivingWorkspaces(ctx context.Context, s *state.State, cell string) (slugs []string) {
	others := slices.DeleteFunc(state.Sorted(s.Cells, "", len(s.Cells)), func(c state.Cell) bool { return c.ID == cell })
	inventories, _ := InParallel(others, func(c state.Cell) ([]cellapi.Holding, error) { return l.CellInventory(ctx, c.ID) }) // other cells may be lost too
	for _, h := range slices.Concat(inventories...) {
		w := s.Workspaces[string(h.Workspace)]
		if h.IsStandby() && (w.Cell == cell || string(h.Owner) == cell) || w.Cell == cell && h.Owns() && h.Assigned != 0 && uint64(h.Epoch) > w.Epoch {
			slugs = append(slugs, cmp.Or(w.Slug, h.Slug))
		}
	}
	slices.Sort(slugs)
	return slices.Compact(slugs)
}

// RefreshRegion reads and records a region's current status.
func (l *Leader) RefreshRegion(ctx context.Context, r state.Registry) (live []*controlv1.EdgeHealth, err error) {
	p, err := l.Publisher(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = p.Close() }() // the request has finished
	s, err := l.fetchRegionStatus(ctx, r, p)
	if err != nil {
		return nil, err
	}
	live = edgeHealth(s.edges, ConditionHealthy)
	l.observe(r.Key, s)
	return live, nil
}
