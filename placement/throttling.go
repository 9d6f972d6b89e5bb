package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"parley/internal/topology"
)

// ThrottleWindow is the period over which throttled time is added up.
const ThrottleWindow = 30 * time.Second

const (
	// sustainedThrottling is the throttled time per window at which a workspace should move.
	sustainedThrottling = 20 * time.Second
	// intermittentThrottling replaces sustainedThrottling once throttling has lasted for maxThrottleWait. A cell
	// that waits for slow engines throttles a workspace only part of the time.
	intermittentThrottling = 10 * time.Second
	// maxTargetThrottling is the throttled time per window at which a cell stops receiving moves.
	maxTargetThrottling = 3 * time.Second
	// maxThrottleWait limits how long a cell's other moves wait to see whether throttling is sustained.
	maxThrottleWait = 45 * time.Second
	// minActiveRate is the request rate below which a cell's other workspaces do not compete with a
	// throttled one. Admission control regards a workspace as active for 10 s after a request.
	minActiveRate = 0.1
	// maxTargetCost limits a target cell's cost per core, relative to that of the other workspaces in the
	// source cell. The margin keeps a workspace from moving back.
	maxTargetCost = 0.5
)

// Throttling describes how a cell's overload has delayed a workspace's requests. Refusals because of
// an operator's rate limit do not count.
type Throttling struct {
	Recent  time.Duration // throttled time within the last ThrottleWindow
	Ongoing bool          // the latest load report has throttled time
	Age     time.Duration // time since throttling began, ignoring gaps shorter than ThrottleWindow
}

// threshold returns the throttled time per window at which the workspace should move.
func (t Throttling) threshold() time.Duration {
	if t.Age < maxThrottleWait {
		return sustainedThrottling
	}
	return intermittentThrottling
}

// undecided reports whether the next load reports may still lead to a move.
func (t Throttling) undecided() bool { return t.Age < maxThrottleWait || t.Recent >= t.threshold() }

// Skipped is a throttled workspace that a plan does not move.
type Skipped struct {
	Workspace topology.WorkspaceID
	Cell      topology.CellID
	Why       string
}

// relieve adds to p the moves of workspaces that are throttled for a sustained time, up to a total of
// limit steps. It moves at most one workspace out of a cell, the one with the highest cost that can
// move, because that may end the overload.
func (r *regionModel) relieve(p *Plan, limit int) {
	for _, from := range r.cells {
		slices.SortStableFunc(from.throttled, func(a, b *Tenant) int { return cmp.Compare(b.Expected.Cost, a.Expected.Cost) })
		for _, t := range from.throttled {
			to, why := r.relief(from, t)
			if to != nil && len(p.Steps) >= limit {
				to, why, from.held = nil, "the plan has reached its limit of moves", true
			}
			why = fmt.Sprintf("throttled for %.0f of the last %.0f s; %s", math.Floor(t.Throttling.Recent.Seconds()), ThrottleWindow.Seconds(), why)
			if to == nil {
				p.Skipped = append(p.Skipped, Skipped{Workspace: t.Workspace, Cell: from.ID, Why: why})
				continue
			}
			c := workspaceCopy{Tenant: t}
			p.Steps = append(p.Steps, Step{
				Workspace: t.Workspace, Throttled: true, From: from.ID, To: to.ID, Load: c.movedTo(to.ID), Why: why,
			})
			from.held, to.throttling = true, true
			r.move(c, from, to)
		}
	}
}

// relief returns the cell that a throttled workspace should move to, or nil, and the reason. If it is
// too early to decide about the cell's most costly workspace, it holds the cell's other moves, which
// would otherwise take away that workspace's neighbors instead.
func (r *regionModel) relief(from *cellModel, t *Tenant) (to *cellModel, why string) {
	others := from.loadAfterMoves().Less(t.Expected)
	switch {
	case t.MovingTo != "":
		return nil, "it is already moving to " + string(t.MovingTo)
	case t.Pin != "":
		return nil, "it is pinned to " + string(t.Pin)
	case t.Stays:
		return nil, "it has moved or failed over recently"
	case t.Blocked != "":
		return nil, t.Blocked
	case !t.Throttling.Ongoing || t.Throttling.Recent < t.Throttling.threshold():
		from.held = from.held || t.Expected.Cost >= from.highestCost && t.Throttling.undecided()
		if !t.Throttling.Ongoing {
			return nil, "it is not throttled at the moment"
		}
		return nil, fmt.Sprintf("a move needs at least %.0f s", t.Throttling.threshold().Seconds())
	case from.held:
		return nil, "another workspace with a high cost may leave " + string(from.ID) + " first"
	case others.RequestsPerS < minActiveRate:
		return nil, "no other workspace is active in " + string(from.ID) + ", so a move would not help"
	}
	var rejected []string
	for _, at := range r.cells {
		if at == from {
			continue
		}
		if reasons := r.rejectRelief(from, at, t); len(reasons) > 0 {
			rejected = append(rejected, string(at.ID)+": "+strings.Join(reasons, ", "))
		} else if to == nil || at.spareCores(at.loadAfterMoves()) > to.spareCores(to.loadAfterMoves()) {
			to = at
		}
	}
	if to == nil {
		return nil, noReliefReason(rejected)
	}
	return to, fmt.Sprintf("it competes with %s requests/s in %s, and would with %s in %s",
		formatNumber(others.RequestsPerS), from.ID, formatNumber(max(to.loadAfterMoves().RequestsPerS, 0)), to.ID)
}

// rejectRelief returns the reasons why a move to at would not help a throttled workspace or is not allowed.
func (r *regionModel) rejectRelief(from, at *cellModel, t *Tenant) []string {
	others, load := from.loadAfterMoves().Less(t.Expected), at.loadAfterMoves()
	// Overload inflates the cost of requests, so the target must have fewer of them too.
	quieter := load.RequestsPerS < minActiveRate || at.perCore(load.Cost) <= maxTargetCost*from.perCore(others.Cost) &&
		at.perCore(load.RequestsPerS) <= maxTargetRatio*from.perCore(others.RequestsPerS)
	switch reasons := r.reject(workspaceCopy{Tenant: t}, at); {
	case len(reasons) > 0:
		return reasons
	case at.throttling:
		return []string{"it throttles a workspace or is about to receive a throttled one"}
	case at.Cores == 0 && from.Cores > 0:
		return []string{"its build does not report usage"}
	case !quieter:
		return []string{"it is not clearly less busy than the rest of " + string(from.ID)}
	case at.Cores < from.Cores && at.spareCores(load) < from.spareCores(others):
		return []string{"it has fewer spare cores"}
	default:
		return nil
	}
}

func noReliefReason(rejected []string) string {
	const maxListed = 5
	switch n := len(rejected); {
	case n == 0:
		return "no other cell of the region is reporting its load"
	case n > maxListed:
		rejected = append(rejected[:maxListed], fmt.Sprintf("and %d more", n-maxListed))
	}
	return "no cell would be better (" + strings.Join(rejected, "; ") + ")"
}

// loadAfterMoves returns the cell's load once the moves in progress have ended. With the current load, a throttled workspace
// could follow its neighbor to the same cell.
func (at *cellModel) loadAfterMoves() Load { return at.Load.Plus(at.arriving).Less(at.leaving) }

func (at *cellModel) perCore(v float64) float64 { return v / float64(max(at.Cores, 1)) }

func (at *cellModel) spareCores(l Load) float64 { return float64(at.Cores) - l.Cost }

// countThrottling records the throttling of one of the cell's workspaces. target is the cell that
// the workspace is moving to, or nil.
func (at *cellModel) countThrottling(t *Tenant, target *cellModel) {
	at.highestCost = max(at.highestCost, t.Expected.Cost)
	if t.Throttling.Ongoing || t.Throttling.Recent >= maxTargetThrottling {
		at.throttled = append(at.throttled, t)
	}
	if t.Throttling.Recent < maxTargetThrottling {
		return
	}
	at.throttling = true
	if target != nil {
		at.held, target.throttling = true, true
	}
}
