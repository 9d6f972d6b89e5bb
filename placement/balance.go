package placement

import (
	"cmp"
	"fmt"
	"slices"

	"parley/internal/topology"
)

// Tenant is a workspace in its cell. Expected is what it adds to the cell's load now.
type Tenant struct {
	Request
	Cell  topology.CellID
	Stays bool // it is being moved, or has just been
}

// Step is one move of a plan.
type Step struct {
	Workspace topology.WorkspaceID
	From, To  topology.CellID
	Load      Load // that goes with it
	Why       string
}

// Heat is how busy a cell is beside the other cells of its region, before a plan and after it.
// 1 is their mean, by what the cell was built for if that is known.
type Heat struct {
	Cell          topology.CellID
	Before, After float64
}

// Plan is moves that spread the load of each region over its cells.
type Plan struct {
	Steps []Step
	Cells []Heat // by id
}

// Once a cell is hot, its region is evened out until all cells are cool, and nothing comes to a cell that
// would not be cool then. Between the two nothing begins, and who has moved stays, so that nothing moves to
// and fro.
const (
	triggerLoad = 1.25
	targetLoad  = 1.1
	// maxTargetRatio is how hot another cell may be made by a workspace that heats any, beside its own.
	maxTargetRatio = 0.8
)

// Balance plans at most so many moves. It is as pure as Decide.
func Balance(s State, tenants []Tenant, limit int) Plan {
	var p Plan
	for _, r := range groupByRegion(s, tenants) {
		first := len(p.Cells)
		for _, at := range r.cells {
			p.Cells = append(p.Cells, Heat{Cell: at.ID, Before: r.relativeLoad(at)})
		}
		seen := map[*cellModel]bool{}
		for at := r.nextOverloaded(seen); at != nil; at = r.nextOverloaded(seen) {
			seen[at] = true
			p.Steps = append(p.Steps, r.offload(at, limit-len(p.Steps))...)
		}
		for i, at := range r.cells {
			p.Cells[first+i].After = r.relativeLoad(at)
		}
	}
	slices.SortFunc(p.Cells, func(a, b Heat) int { return cmp.Compare(a.Cell, b.Cell) })
	return p
}

// nextOverloaded is the hottest cell that was not seen yet and is to be relieved; nil if there is none.
func (r *regionModel) nextOverloaded(seen map[*cellModel]bool) (next *cellModel) {
	threshold := triggerLoad
	if r.rebalancing || len(seen) > 0 {
		threshold = targetLoad
	}
	for _, at := range r.cells {
		if !seen[at] && r.relativeLoad(at) > threshold && (next == nil || r.relativeLoad(at) > r.relativeLoad(next)) {
			next = at
		}
	}
	return next
}

// offload moves workspaces out of a cell until it is cool: as few as can be.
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
			Workspace: t.Workspace, From: from.ID, To: to.ID, Load: t.Expected,
			Why: fmt.Sprintf("%s has %s times the mean of its region in %s, %s %s", from.ID, formatNumber(r.relativeLoad(from)), in, to.ID, formatNumber(r.relativeLoad(to))),
		})
		from.tenants = slices.Delete(from.tenants, i, i+1)
		from.remove(t)
		to.add(t)
	}
	return steps
}

// maxCandidates is how many workspaces of a cell are looked at for one move: where rules keep so many in
// it, they keep the others, too.
const maxCandidates = 200

// choose finds the workspace whose leaving cools a cell with the fewest moves: the least of those
// that are enough, else the next larger one, else the largest that is not.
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
		if to = r.bestTarget(from, t); to != nil {
			return i, to
		}
	}
	return 0, nil
}

// bestTarget is the cell that a workspace would heat least, of those that may have it.
func (r *regionModel) bestTarget(from *cellModel, t *Tenant) *cellModel {
	type candidate struct {
		*cellModel
		heat float64
	}
	var candidates []candidate
	for _, at := range r.cells {
		if h := r.relativeLoadWith(at, at.Load.Plus(t.Expected)); at != from && (h <= targetLoad || h < maxTargetRatio*r.relativeLoad(from)) {
			candidates = append(candidates, candidate{at, h})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.heat, b.heat) })
	for _, p := range candidates {
		if evaluate(r.rules, r.state, t.Request, p.Cell).OK {
			return p.cellModel
		}
	}
	return nil
}
