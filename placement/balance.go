package placement

import (
	"cmp"
	"fmt"
	"slices"

	"parley/internal/topology"
)

// Tenant is a placed workspace. Expected is its current contribution to the cell's load.
type Tenant struct {
	Request
	Cell  topology.CellID
	Stays bool // not eligible to move, because it is moving or has just moved

	MovingTo   topology.CellID // target of a move in progress; "" = none
	Throttling Throttling
}

// movedTo returns the load that a move to a cell takes along. After a swap with the standby, both
// cells still have the workspace's writes and data.
func (t *Tenant) movedTo(cell topology.CellID) Load {
	if cell == t.Standby {
		return t.Expected.Less(t.Expected.replicated())
	}
	return t.Expected
}

// Step is one move of a plan.
type Step struct {
	Workspace topology.WorkspaceID
	From, To  topology.CellID
	Load      Load // load that moves with the workspace
	Why       string
}

// Heat is a cell's load relative to its region, before and after a plan. A value of 1 is the
// regional mean, weighted by capacity if capacities are known.
type Heat struct {
	Cell          topology.CellID
	Before, After float64
}

// Plan is a list of moves that balance the load across the cells of each region.
type Plan struct {
	Steps []Step
	Cells []Heat // sorted by cell ID
	// Skipped explains why the throttled workspaces that are not in Steps stay in their cells.
	Skipped []Skipped
}

// Relative load thresholds. Rebalancing starts when a cell exceeds triggerLoad and continues until
// all cells in its region are at most targetLoad, which target cells should not exceed either. This
// hysteresis, and the exclusion of recently moved workspaces, prevent oscillation.
const (
	triggerLoad = 1.25
	targetLoad  = 1.1
	// maxTargetRatio lets a large workspace push its target cell above targetLoad, as long as the
	// target stays below this fraction of the source cell's load.
	maxTargetRatio = 0.8
)

// Balance plans up to limit moves: first those of throttled workspaces, and then those that even out the
// load. Like Decide, it is a pure function.
func Balance(s State, tenants []Tenant, limit int) Plan {
	var p Plan
	regions := groupByRegion(s, tenants)
	for _, r := range regions {
		for _, at := range r.cells {
			at.before = r.relativeLoad(at)
		}
		r.relieve(&p, limit)
	}
	for _, r := range regions {
		seen := map[*cellModel]bool{}
		for at := r.nextOverloaded(seen); at != nil; at = r.nextOverloaded(seen) {
			seen[at] = true
			p.Steps = append(p.Steps, r.offload(at, limit-len(p.Steps))...)
		}
		for _, at := range r.cells {
			p.Cells = append(p.Cells, Heat{Cell: at.ID, Before: at.before, After: r.relativeLoad(at)})
		}
	}
	slices.SortFunc(p.Cells, func(a, b Heat) int { return cmp.Compare(a.Cell, b.Cell) })
	return p
}

// nextOverloaded returns the busiest overloaded cell that is not in seen, or nil.
func (r *regionModel) nextOverloaded(seen map[*cellModel]bool) (next *cellModel) {
	threshold := triggerLoad
	if r.rebalancing || len(seen) > 0 {
		threshold = targetLoad
	}
	for _, at := range r.cells {
		if !seen[at] && !at.held && r.relativeLoad(at) > threshold && (next == nil || r.relativeLoad(at) > r.relativeLoad(next)) {
			next = at
		}
	}
	return next
}

// offload plans as few moves as possible to bring a cell down to targetLoad.
func (r *regionModel) offload(from *cellModel, limit int) (steps []Step) {
	sorted := metric(-1)
	for r.relativeLoad(from) > targetLoad && len(steps) < limit {
		in := r.dominantMetric(from)
		if in != sorted {
			slices.SortStableFunc(from.tenants, func(a, b *Tenant) int { return cmp.Compare(in.of(b.Expected), in.of(a.Expected)) })
			sorted = in
		}
		i, to := r.choose(from, in)
		if to == nil {
			break
		}
		t := from.tenants[i]
		steps = append(steps, Step{
			Workspace: t.Workspace, From: from.ID, To: to.ID, Load: t.movedTo(to.ID),
			Why: fmt.Sprintf("%s has %s times the regional mean in %s, while %s is at %s", from.ID, formatNumber(r.relativeLoad(from)), in, to.ID, formatNumber(r.relativeLoad(to))),
		})
		from.tenants = slices.Delete(from.tenants, i, i+1)
		r.move(t, from, to)
	}
	return steps
}

// maxCandidates limits the workspaces considered for one move. If the rules block that many, they
// probably block the rest too.
const maxCandidates = 200

// choose picks the workspace to move and its target cell. To minimize the number of moves, it tries
// the smallest workspace that removes the surplus, then larger ones, then the rest from largest to
// smallest.
func (r *regionModel) choose(from *cellModel, in metric) (i int, to *cellModel) {
	surplus := in.of(from.Load) - targetLoad*r.mean[in]*from.size(r, in)
	enough, _ := slices.BinarySearchFunc(from.tenants, surplus, func(t *Tenant, least float64) int {
		if in.of(t.Expected) >= least {
			return -1
		}
		return 1
	})
	for tried := range min(len(from.tenants), maxCandidates) {
		if i = enough - 1 - tried; i < 0 {
			i = tried
		}
		t := from.tenants[i]
		if in.of(t.Expected) <= 0 {
			break
		}
		if to = r.bestTarget(from, t, in); to != nil {
			return i, to
		}
	}
	return 0, nil
}

// bestTarget returns the eligible cell that would have the lowest relative load with t, or nil. The
// move must relieve the source of some load in the given metric.
func (r *regionModel) bestTarget(from *cellModel, t *Tenant, in metric) *cellModel {
	type candidate struct {
		*cellModel
		heat float64
	}
	var candidates []candidate
	for _, at := range r.cells {
		moved := t.movedTo(at.ID)
		if at == from || at.throttling || in.of(moved) <= 0 {
			continue
		}
		if h := r.relativeLoadWith(at, at.Load.Plus(moved)); h <= targetLoad || h < maxTargetRatio*r.relativeLoad(from) {
			candidates = append(candidates, candidate{at, h})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.heat, b.heat) })
	for _, p := range candidates {
		if evaluate(r.rules, *r.state, t.Request, *p.Cell).OK {
			return p.cellModel
		}
	}
	return nil
}
