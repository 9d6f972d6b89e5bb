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
	// Blocked is any other reason why the workspace and its standby cannot move now, or "".
	Blocked string
	// Avoid lists the cells to which neither the workspace nor its standby may move.
	Avoid []topology.CellID
	// MovableStandby is set if the standby's cell is not an operator's choice.
	MovableStandby bool
	// StandbyUnready keeps both copies in place, unless the workspace is throttled. The overload may be what has
	// degraded the standby.
	StandbyUnready bool

	MovingTo        topology.CellID // target of a move in progress; "" = none
	StandbyMovingTo topology.CellID // cell of the standby's replacement; "" = none
	Throttling      Throttling

	planned bool // the plan has a step for the workspace
}

// Step is one move of a plan.
type Step struct {
	Workspace topology.WorkspaceID
	Standby   bool // the workspace's standby moves, and its primary stays
	Throttled bool // it moves because its cell throttles it
	From, To  topology.CellID
	Load      Load // load that leaves From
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
	// minAutomaticGain is the relative load that an automatic move must take away from its source. Without it, a cell
	// with one dominant workspace would lose all its small ones, and stay overloaded.
	minAutomaticGain = 0.02
)

// Balance plans up to limit moves: first those of throttled workspaces, and then those of workspaces and standbys
// that even out the load. A plan has at most one step for a workspace. Like Decide, it is a pure function.
func Balance(s State, tenants []Tenant, limit int) Plan {
	return balance(groupByRegion(s, tenants), limit)
}

// BalanceAutomatically is like Balance, for a plan that no operator reviews. It leaves lightly loaded cells alone, and
// skips the moves that gain little. A cell must exceed triggerLoad itself, unless it is in offloading, the cells that
// earlier plans have begun to relieve.
func BalanceAutomatically(s State, tenants []Tenant, offloading []topology.CellID, limit int) Plan {
	regions := groupByRegion(s, tenants)
	for _, r := range regions {
		r.automatic = true
		for _, at := range r.cells {
			at.offloading = slices.Contains(offloading, at.ID)
		}
	}
	return balance(regions, limit)
}

func balance(regions []*regionModel, limit int) Plan {
	var p Plan
	for _, r := range regions {
		for _, at := range r.cells {
			at.before = r.relativeLoadWith(at, at.Load)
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
	for _, at := range r.cells {
		threshold := triggerLoad
		if at.offloading || !r.automatic && (r.rebalancing || len(seen) > 0) {
			threshold = targetLoad
		}
		if load := r.relativeLoad(at); !seen[at] && !at.held && load > threshold && (next == nil || load > r.relativeLoad(next)) {
			next = at
		}
	}
	return next
}

// offload plans as few moves as possible to bring a cell down to targetLoad.
func (r *regionModel) offload(from *cellModel, limit int) (steps []Step) {
	sorted := metric(-1)
	for r.relativeLoad(from) > targetLoad && len(steps) < limit {
		from.copies = slices.DeleteFunc(from.copies, func(c workspaceCopy) bool { return c.planned })
		in := r.dominantMetric(from)
		if in != sorted {
			slices.SortStableFunc(from.copies, func(a, b workspaceCopy) int { return cmp.Compare(in.of(b.load()), in.of(a.load())) })
			sorted = in
		}
		c, to := r.choose(from, in)
		if to == nil {
			break
		}
		steps = append(steps, Step{
			Workspace: c.Workspace, Standby: c.standby, From: from.ID, To: to.ID, Load: c.movedTo(to.ID),
			Why: fmt.Sprintf("%s has %s times the regional mean in %s, while %s is at %s",
				from.ID, formatNumber(r.ratioToMean(from, in)), in, to.ID, formatNumber(r.ratioToMean(to, in))),
		})
		r.move(c, from, to)
	}
	return steps
}

// maxCandidates limits the copies considered for one move. If the rules block that many, they
// probably block the rest too.
const maxCandidates = 200

// choose picks the copy to move and its target cell. To minimize the number of moves, it tries
// the smallest copy that removes the surplus, then larger ones, then the rest from largest to
// smallest.
func (r *regionModel) choose(from *cellModel, in metric) (c workspaceCopy, to *cellModel) {
	surplus := in.of(from.loadAfterMoves()) - targetLoad*r.reference(in)*from.size(r, in)
	enough, _ := slices.BinarySearchFunc(from.copies, surplus, func(c workspaceCopy, least float64) int {
		if in.of(c.load()) >= least {
			return -1
		}
		return 1
	})
	for tried := range min(len(from.copies), maxCandidates) {
		i := enough - 1 - tried
		if i < 0 {
			i = tried
		}
		if c = from.copies[i]; in.of(c.load()) <= 0 {
			break
		}
		if to = r.bestTarget(from, c, in); to != nil {
			return c, to
		}
	}
	return c, nil
}

// bestTarget returns the eligible cell that would have the lowest relative load with c, or nil. The
// move must relieve the source of some load in the given metric.
func (r *regionModel) bestTarget(from *cellModel, c workspaceCopy, in metric) *cellModel {
	type candidate struct {
		*cellModel
		heat float64
	}
	var candidates []candidate
	source := r.relativeLoad(from)
	for _, at := range r.cells {
		moved := c.movedTo(at.ID)
		gain := r.relativeLoadIn(from, moved, in)
		if at == from || at.throttling || gain <= 0 || r.automatic && gain < minAutomaticGain {
			continue
		}
		if h := r.relativeLoadWith(at, at.loadAfterMoves().Plus(moved)); h <= targetLoad || h < maxTargetRatio*source {
			candidates = append(candidates, candidate{at, h})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.heat, b.heat) })
	for _, p := range candidates {
		if len(r.reject(c, p.cellModel)) == 0 {
			return p.cellModel
		}
	}
	return nil
}

// reject returns the reasons why the placement rules forbid a move, or why it would weaken the workspace's protection.
func (r *regionModel) reject(c workspaceCopy, to *cellModel) []string {
	s, target := *r.state, *to.Cell
	target.Load = target.Load.Plus(to.arriving)
	switch {
	case slices.Contains(c.Avoid, to.ID):
		return []string{"automatic moves of the workspace avoid it"}
	case !c.standby:
		return evaluate(r.rules, s, c.Request, target).Reasons
	}
	primary := s.cell(c.Primary)
	// The standby stays in its region, so the move does not change what the loss of a region does to the quorum.
	v := evaluateStandby(s, StandbyRequest{Request: c.Request, AllowQuorumLoss: true}, primary, target)
	return append(v.Reasons, weakensStandby(primary, s.cell(c.Standby), target)...)
}
