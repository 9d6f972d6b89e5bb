package drain

import (
	"maps"
	"slices"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
)

const (
	// swapTimeout is how long a swap out of a slow cell may take, of which it waits 3 s for the source's caches to expire. It
	// needs many steps on the slow machine, and a failover needs none.
	swapTimeout = 4 * time.Second
	// healthySwapTimeout applies to the other cells of a zone. It leaves time for an election.
	healthySwapTimeout = 20 * time.Second
	// swapRetryDelay separates two swaps of a workspace if failover is manual, because each one pauses its writes.
	swapRetryDelay = time.Minute
	maxSwaps       = 64
	// attachTimeout is how long a workspace that should have a standby waits for one, before it is moved instead.
	attachTimeout = 10 * time.Second
	// maxHealthySwaps is lower, because swaps yield to users on a busy cell, and more of them would queue until they time out.
	maxHealthySwaps = 32
	// A zone's healthy cells begin swapsPerInterval swaps in each swapInterval, so that the cutovers do not wait for each other.
	swapsPerInterval, swapInterval = 8, 200 * time.Millisecond
)

// swapper swaps each primary with its ready standby, which keeps the workspace protected. If that fails or times out, the
// workspace fails over, which needs nothing from the drained cell. Neither loses an acknowledged change.
type swapper struct {
	*planner
	running, recent int             // the drain's undecided swaps, and those of the last swapInterval
	stuck           map[string]bool // the slow cells in which a swap has failed or timed out
	failovers       map[[2]string][]string
}

func (p *planner) newSwapper() *swapper {
	sw := &swapper{planner: p, stuck: map[string]bool{}, failovers: map[[2]string][]string{}}
	for _, m := range p.s.Moves {
		if !m.Swap || !p.d.Urgent() || !p.d.Owns(m) {
			continue
		}
		age := p.Now.Sub(time.UnixMicro(m.Begun))
		if m.Undecided() {
			sw.running++
		}
		if age < swapInterval {
			sw.recent++
		}
		if (hasFailed(m) || m.Undecided() && age >= swapTimeout) && p.isSlow(m.From) {
			sw.stuck[m.From] = true
		}
	}
	return sw
}

// isSlow reports whether a drained cell is evacuated, or has a verdict against it.
func (p *planner) isSlow(cell string) bool {
	unhealthy := func(n health.Status) bool { return n.Cell == cell && n.State != state.Healthy }
	return !p.d.Planned() || slices.ContainsFunc(p.Verdicts.Nodes, unhealthy)
}

// plan plans how a primary leaves. It returns false if that takes an ordinary move.
func (sw *swapper) plan(w state.Workspace) (planned bool) {
	r := sw.s.Replication[w.ID]
	last, moved := sw.s.MoveOf(w.ID)
	moving, own := moved && !last.Over(), sw.d.Owns(last)
	switch why, transient := sw.obstacleTo(w); {
	case why == "":
	case sw.d.Planned() && r.Standby.Cell == "" && w.Pin == "" && sw.Now.Sub(time.UnixMicro(r.Unready)) >= attachTimeout:
		return false
	case sw.d.Planned() && !sw.isSlow(w.Cell) && sw.hasLostStandby(w): // package failover would wait for its return
		if !sw.isBusy(w) {
			sw.addStep(Step{Workspace: w, Standby: true})
		}
		return true
	case transient && sw.d.Planned() && !sw.isSlow(w.Cell), moving && own:
		sw.Running++
		return true
	default:
		sw.block(w, why)
		return true
	}
	age := sw.Now.Sub(time.UnixMicro(last.Begun))
	occupied := moving && !own && !last.Ahead() || sw.s.IsRestoring(w.ID) // by an operation that may last for hours
	timedOut := own && last.Undecided() && age >= healthySwapTimeout
	givesUp := sw.stuck[w.Cell] || occupied && sw.isSlow(w.Cell) || sw.failures[w.ID] > 1 || timedOut
	switch {
	case givesUp && (sw.d.Planned() || !sw.ManualFailover):
		pair := [2]string{w.Cell, r.Standby.Cell}
		sw.failovers[pair] = append(sw.failovers[pair], w.ID)
	case occupied && sw.isSlow(w.Cell):
		sw.block(w, "a move or a restore is running")
	case sw.isBusy(w):
	case sw.hasRoom(w) && (!own || sw.d.Planned() || age >= swapRetryDelay):
		sw.Swaps = append(sw.Swaps, state.MoveBody{ID: w.ID, To: r.Standby.Cell, Actor: sw.d.MoveActor(), Expected: w.Version})
	default:
		sw.Running++
	}
	return true
}

// hasLostStandby reports whether a workspace's automatic standby is in a cell outside the drain that is down.
func (sw *swapper) hasLostStandby(w state.Workspace) bool {
	r := sw.s.Replication[w.ID]
	cell := r.Newest().Cell
	return r.Policy.Mode == state.StandbyAuto && cell != "" && !sw.s.CellDrained(cell) && sw.isDown(cell)
}

// isDown reports whether all processes of a cell are known to be down.
func (p *planner) isDown(cell string) (down bool) {
	for _, n := range p.Verdicts.Nodes {
		if n.Cell == cell && n.State != state.Down {
			return false
		}
		down = down || n.Cell == cell
	}
	return down
}

func (sw *swapper) hasRoom(w state.Workspace) bool {
	if sw.isSlow(w.Cell) {
		return sw.running+len(sw.Swaps) < maxSwaps
	}
	return sw.running+len(sw.Swaps) < maxHealthySwaps && sw.recent+len(sw.Swaps) < swapsPerInterval
}

// obstacleTo returns why a workspace's standby cannot take over, or "". A transient obstacle ends by itself.
func (sw *swapper) obstacleTo(w state.Workspace) (why string, transient bool) {
	s, r := sw.s, sw.s.Replication[w.ID]
	to := r.Standby.Cell
	inProgress := func(cell string) bool { return cell != "" && !s.CellDrained(cell) && sw.canTakeOver(cell) }
	switch {
	case w.Pin != "" && w.Pin != to:
		return "the workspace is pinned", false
	case to == "":
		return "there is no standby, so move it with `parley workspace move`", false
	case !r.Standby.Ready() || r.Opening():
		return "the standby is not ready", inProgress(to)
	case s.CellDrained(to):
		return "the standby's cell is drained too", inProgress(r.Newest().Cell)
	case s.Cells[to].State != state.CellActive || s.CellStopping(to):
		return "the standby's cell is cordoned or stopping", false
	case !sw.canTakeOver(to):
		return "the standby's cell is unhealthy or overloaded", inProgress(r.Replacement.Cell)
	default:
		return "", false
	}
}

func (p *planner) canTakeOver(cell string) bool {
	return p.s.ScrubOf(cell).Damage == "" && p.Verdicts.HasHealthy(func(n health.Status) bool { return n.Cell == cell })
}

// finish adds one failover for each pair of cells.
func (sw *swapper) finish() {
	why := sw.d.String() + " is drained, and the swap with the standbys has failed or timed out"
	if !sw.d.Planned() {
		why = sw.d.Target + " is evacuated, and too slow to swap roles with the standbys"
	}
	for _, pair := range slices.SortedFunc(maps.Keys(sw.failovers), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		sw.Failovers = append(sw.Failovers,
			state.FailoverBody{From: pair[0], To: pair[1], Workspaces: sw.failovers[pair], Automatic: !sw.d.Planned(), Why: why})
	}
}
