package placement

import (
	"cmp"
	"slices"

	"parley/internal/topology"
)

// regionModel is the working state of a region's cells during planning.
type regionModel struct {
	state *State // shared by all regions, and updated by each planned move
	rules []rule
	cells []*cellModel
	// rebalancing is set if workspaces are moving or have just moved. Planning then continues down
	// to targetLoad. That can take several plans, because each sees only the currently busiest
	// workspaces.
	rebalancing bool
	automatic   bool                // see BalanceAutomatically
	sized       [numMetrics]bool    // every cell has a configured capacity
	mean        [numMetrics]float64 // mean load per unit of capacity
}

// cellModel is a cell and its workspaces during planning.
type cellModel struct {
	*Cell
	copies     []workspaceCopy // those that are eligible to move
	before     float64         // relative load before the plan
	offloading bool            // see BalanceAutomatically

	throttled   []*Tenant // workspaces that the cell throttles or just did, whether or not they can move
	highestCost float64   // of any of its workspaces
	throttling  bool      // it throttles a workspace or will receive a throttled one, so it gets no other
	held        bool      // a throttled workspace is leaving or may soon, so no other one leaves
	arriving    Load      // of the copies that are moving to the cell
	leaving     Load      // of the copies that are moving out of it
}

// workspaceCopy is the primary or the standby of a workspace.
type workspaceCopy struct {
	*Tenant
	standby bool
}

// load returns what the copy adds to its cell.
func (c workspaceCopy) load() Load {
	if c.standby {
		return c.Expected.replicated()
	}
	return c.Expected
}

// movedTo returns the load that a move to a cell takes along. After a swap with the standby, both
// cells still have the workspace's writes and data.
func (c workspaceCopy) movedTo(cell topology.CellID) Load {
	if !c.standby && cell == c.Standby {
		return c.Expected.Less(c.Expected.replicated())
	}
	return c.load()
}

// metric is one component of load.
type metric int

const (
	connections metric = iota
	posts
	searches
	deliveries
	stored
	numMetrics = 5
)

func (m metric) String() string {
	return [numMetrics]string{"connections", "posts/s", "searches/s", "deliveries/s", "bytes stored"}[m]
}

func (m metric) of(l Load) float64 {
	return [numMetrics]float64{float64(l.Connections), l.PostsPerS, l.SearchesPerS, l.DeliveriesPerS, float64(l.BytesStored)}[m]
}

func (m metric) capacity(c Capacity) float64 {
	return [numMetrics]float64{float64(c.Connections), c.PostsPerS, 0, 0, 0}[m]
}

// minMean returns the mean load per cell below which rebalancing has no benefit.
func (m metric) minMean() float64 { return [numMetrics]float64{100, 5, 5, 500, 10 << 30}[m] }

// lightLoad returns the load up to which automatic plans do not relieve a cell without a configured capacity.
func (m metric) lightLoad() float64 { return [numMetrics]float64{5000, 100, 20, 5000, 100 << 30}[m] }

// lightUtilization replaces lightLoad if capacities are configured.
const lightUtilization = 0.5

// groupByRegion groups cells and their workspaces by region. It excludes cells without a recent
// report, because their load is unknown, and those that something else is emptying or that have failed.
func groupByRegion(s State, tenants []Tenant) (out []*regionModel) {
	byRegion := map[topology.RegionID]*regionModel{}
	byID := map[topology.CellID]*cellModel{}
	s.Cells = slices.SortedFunc(slices.Values(s.Cells), func(a, b Cell) int { return cmp.Compare(a.ID, b.ID) })
	for i := range s.Cells {
		c := &s.Cells[i]
		if c.Silent || c.Unseen || c.State != Active && c.State != Cordoned {
			continue
		}
		r := byRegion[c.Region]
		if r == nil {
			r = &regionModel{state: &s, rules: append(rules(), protections, zoneSpread)}
			byRegion[c.Region], out = r, append(out, r)
		}
		c.Groups = slices.Clone(c.Groups)
		byID[c.ID] = &cellModel{Cell: c}
		r.cells = append(r.cells, byID[c.ID])
	}
	tenants = slices.Clone(tenants)
	for i := range tenants {
		t := &tenants[i]
		at, standby := byID[t.Cell], byID[t.Standby]
		if at == nil {
			continue
		}
		if t.Stays {
			byRegion[at.Region].rebalancing = true
		} else if t.Blocked == "" && !t.StandbyUnready {
			t.offer(at, standby)
		}
		t.countMoves(at, standby, byID)
		at.countThrottling(t, byID[t.MovingTo])
	}
	for _, r := range out {
		r.computeMeans()
	}
	return out
}

// offer makes the workspace's copies candidates for a move out of their cells. standby may be nil.
func (t *Tenant) offer(primary, standby *cellModel) {
	if t.Pin == "" {
		primary.copies = append(primary.copies, workspaceCopy{Tenant: t})
	}
	if t.MovableStandby && standby != nil {
		standby.copies = append(standby.copies, workspaceCopy{Tenant: t, standby: true})
	}
}

// countMoves records the load that the workspace's moves in progress will shift, and the partners that they will
// connect. standby may be nil.
func (t *Tenant) countMoves(primary, standby *cellModel, cells map[topology.CellID]*cellModel) {
	if to := cells[t.MovingTo]; to != nil {
		moved := workspaceCopy{Tenant: t}.movedTo(to.ID)
		primary.leaving, to.arriving = primary.leaving.Plus(moved), to.arriving.Plus(moved)
		if standby != nil && standby != to {
			standby.changeGroup(*to.Cell, 1, t.Expected.Connections)
		}
	}
	if to := cells[t.StandbyMovingTo]; to != nil {
		to.arriving = to.arriving.Plus(t.Expected.replicated())
		to.changeGroup(*primary.Cell, 1, t.Expected.Connections)
		if standby != nil {
			standby.leaving = standby.leaving.Plus(t.Expected.replicated())
		}
	}
}

// computeMeans computes the regional mean of each metric.
func (r *regionModel) computeMeans() {
	for m := range metric(numMetrics) {
		r.sized[m] = !slices.ContainsFunc(r.cells, func(at *cellModel) bool { return m.capacity(at.Capacity) <= 0 })
		load, size := 0.0, 0.0
		for _, at := range r.cells {
			load, size = load+m.of(at.Load), size+at.size(r, m)
		}
		if load >= m.minMean()*float64(len(r.cells)) {
			r.mean[m] = load / size
		}
	}
}

// size returns the cell's capacity for m if all cells in the region have one, and otherwise 1.
func (at *cellModel) size(r *regionModel, m metric) float64 {
	if r.sized[m] {
		return m.capacity(at.Capacity)
	}
	return 1
}

// reference returns the load per unit of capacity that counts as a relative load of 1, or 0 if m is ignored. For
// automatic plans, it is high enough that a lightly loaded cell stays below triggerLoad.
func (r *regionModel) reference(m metric) float64 {
	switch {
	case !r.automatic || r.mean[m] == 0:
		return r.mean[m]
	case r.sized[m]:
		return max(r.mean[m], lightUtilization/triggerLoad)
	default:
		return max(r.mean[m], m.lightLoad()/triggerLoad)
	}
}

// relativeLoad returns the cell's relative load once the moves in progress have ended.
func (r *regionModel) relativeLoad(at *cellModel) float64 {
	return r.relativeLoadWith(at, at.loadAfterMoves())
}

// relativeLoadWith returns the cell's highest relative load across all metrics, assuming load l.
func (r *regionModel) relativeLoadWith(at *cellModel, l Load) (highest float64) {
	for m := range metric(numMetrics) {
		highest = max(highest, r.relativeLoadIn(at, l, m))
	}
	return highest
}

func (r *regionModel) relativeLoadIn(at *cellModel, l Load, m metric) float64 {
	if r.mean[m] == 0 {
		return 0
	}
	return m.of(l) / at.size(r, m) / r.reference(m)
}

func (r *regionModel) dominantMetric(at *cellModel) (in metric) {
	load := at.loadAfterMoves()
	for m := range metric(numMetrics) {
		if r.relativeLoadIn(at, load, m) > r.relativeLoadIn(at, load, in) {
			in = m
		}
	}
	return in
}

// ratioToMean compares the cell with its region in a metric that is not ignored.
func (r *regionModel) ratioToMean(at *cellModel, m metric) float64 {
	return m.of(at.loadAfterMoves()) / at.size(r, m) / r.mean[m]
}

// move applies a planned move to the cells. Neither copy of the workspace can move again in the same plan.
func (r *regionModel) move(c workspaceCopy, from, to *cellModel) {
	c.planned = true
	if c.standby {
		primary := r.state.cell(c.Primary)
		from.removeStandby(primary, c.Request)
		to.AddStandby(primary, c.Request)
		return
	}
	from.remove(c.Tenant)
	if i := slices.IndexFunc(r.state.Cells, func(cell Cell) bool { return cell.ID == c.Standby }); i >= 0 {
		standby := &r.state.Cells[i]
		standby.removeStandby(*from.Cell, c.Request)
		if standby == to.Cell {
			standby = from.Cell
		}
		standby.AddStandby(*to.Cell, c.Request)
	}
	to.add(c.Tenant)
}

func (at *cellModel) remove(t *Tenant) {
	at.Load = at.Load.Less(t.Expected)
	at.Workspaces--
	if i := slices.Index(at.Groups, t.AntiAffinity); i >= 0 {
		at.Groups = slices.Delete(at.Groups, i, i+1)
	}
}

func (at *cellModel) add(t *Tenant) {
	at.Load = at.Load.Plus(t.Expected)
	at.Workspaces++
	if t.AntiAffinity != "" {
		at.Groups = append(at.Groups, t.AntiAffinity)
	}
}
