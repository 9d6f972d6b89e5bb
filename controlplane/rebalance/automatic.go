package rebalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
)

const (
	// maxConcurrentMoves limits the automatic moves of workspaces and standbys together.
	maxConcurrentMoves = 2
	// confirmPeriod is how long plans must have wanted to relieve a cell. The report with which a new load begins to count
	// may cover only a part of it, and a plan would then choose the wrong workspace or too small a target.
	confirmPeriod = defaultReportPeriod
	// offloadPeriod is how long after an automatic move its source counts as still being relieved.
	offloadPeriod = 10 * time.Minute
	// stallTimeout is how long an automatic move may run without progress. It then fails, which frees its place.
	stallTimeout = 5 * time.Minute
	// lastingFailures in a row out of one cell are a finding, once the first is lastingPeriod old.
	lastingFailures, lastingPeriod = 3, 5 * time.Minute
)

// Action is an entry that automatic rebalancing wants to append to the Raft log.
type Action struct {
	// Step is the move that the entry begins or cancels, with the reason for that.
	placement.Step
	Type state.Type
	Body any
}

// progress records when a move was last seen to advance.
type progress struct {
	copied int64
	at     time.Time
}

// Begin returns the moves that the policy allows to begin now.
func (v *View) Begin() (actions []Action) {
	for _, step := range v.confirmed(v.planAutomatically()) {
		w := v.workspaces[string(step.Workspace)]
		if step.Standby {
			actions = append(actions, Action{step, state.ChangeStandby, w.standbyIn(string(step.To))})
			continue
		}
		move := state.MoveBody{ID: w.ID, To: string(step.To), Actor: Actor, Expected: w.Version, PauseMax: v.policy.PauseMax}
		actions = append(actions, Action{step, state.BeginMove, move})
	}
	return actions
}

func (v *View) planAutomatically() []placement.Step {
	automatic := v.history.filter(func(m Move) bool { return m.automatic })
	active := automatic.filter(func(m Move) bool { return m.outcome == running })
	recent := automatic.filter(func(m Move) bool { return v.Now.Sub(m.begun) < time.Hour })
	limit := min(maxConcurrentMoves-len(active), v.policy.MovesPerHour-len(recent))
	if !v.policy.Automatic || v.paused || !inWindow(v.policy.Windows, v.Now) || limit <= 0 {
		return nil
	}
	var offloading []topology.CellID
	for _, m := range automatic {
		if m.outcome == running || v.Now.Sub(m.last) < offloadPeriod {
			offloading = append(offloading, topology.CellID(m.from))
		}
	}
	cells, tenants := v.automaticInput()
	v.applyBackoff(tenants)
	return placement.BalanceAutomatically(cells, tenants, offloading, limit).Steps
}

// confirmed returns the steps before the first one that must wait for confirmPeriod. That of a throttled workspace need not.
func (v *View) confirmed(steps []placement.Step) []placement.Step {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	since := map[topology.CellID]time.Time{}
	for _, step := range steps {
		since[step.From] = cmp.Or(v.r.wanted[step.From], v.Now)
	}
	v.r.wanted = since
	for i, step := range steps {
		if !step.Throttled && v.Now.Sub(since[step.From]) < confirmPeriod {
			return steps[:i]
		}
	}
	return steps
}

func inWindow(windows []string, now time.Time) bool {
	return len(windows) == 0 || slices.ContainsFunc(windows, func(s string) bool {
		w, err := placement.ParseWindow(s)
		return err == nil && w.Open(now)
	})
}

// standbyIn returns the body of the entry that moves the workspace's standby to a cell, or keeps it there.
func (w *record) standbyIn(cell string) state.SetStandbyBody {
	return state.SetStandbyBody{Changes: []state.StandbyChange{{ID: w.ID, Expected: w.Version, Policy: w.copies.Policy, Cell: cell}}}
}

// automaticInput returns the cells and workspaces with the restrictions that keep automatic moves from undoing an
// operator's choice, another controller's work or each other.
func (v *View) automaticInput() (placement.State, []placement.Tenant) {
	cells, tenants := v.Placement, slices.Clone(v.tenants)
	cells.Cells = slices.Clone(cells.Cells)
	available := map[topology.CellID]bool{}
	for i := range cells.Cells {
		c := &cells.Cells[i]
		if c.State == placement.Cordoned { // its workspaces stay too
			c.State = placement.Draining
		}
		available[c.ID] = c.State == placement.Active
	}
	for i := range tenants {
		t := &tenants[i]
		w := v.workspaces[string(t.Workspace)]
		t.MovableStandby = t.MovableStandby && available[t.Cell]
		t.Avoid = slices.Clone(v.degraded)
		if t.Standby != "" && (w.copies.Policy.Mode == state.StandbyNamed || !available[t.Standby]) { // a swap would change the policy
			t.Avoid = append(t.Avoid, t.Standby)
		}
		for _, m := range w.moves {
			if m.automatic && m.outcome == succeeded {
				t.Avoid = append(t.Avoid, topology.CellID(m.from))
			}
		}
	}
	return cells, tenants
}

// applyBackoff holds back the workspaces whose moves have just failed. It also avoids a cell to which the moves of
// several workspaces have just failed, so that the next ones try another.
func (v *View) applyBackoff(tenants []placement.Tenant) {
	var failing []topology.CellID
	for cell, moves := range v.history.by(func(m Move) string { return m.to }) {
		failures := moves.failures()
		if len(failures.by(func(m Move) string { return m.Workspace })) > 1 && failures.backingOff(v.Now) {
			failing = append(failing, topology.CellID(cell))
		}
	}
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	maps.DeleteFunc(v.r.refused, func(_ topology.WorkspaceID, at time.Time) bool { return v.Now.Sub(at) >= firstRetryDelay })
	for i := range tenants {
		t := &tenants[i]
		t.Avoid = append(t.Avoid, failing...)
		if _, refused := v.r.refused[t.Workspace]; refused || v.workspaces[string(t.Workspace)].moves.failures().backingOff(v.Now) {
			t.Blocked = "its latest move has failed"
		}
	}
}

// Refused records that an action of Begin could not be carried out, so that the next plans choose other workspaces.
func (v *View) Refused(a Action) {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	v.r.refused[a.Workspace] = v.Now
}

// Cancel returns the entries that end the automatic moves which have stalled, or whose cells are being emptied or have
// stopped. copied must return a number that rises as a move gets closer to its end.
func (v *View) Cancel(copied func(Move) int64) (actions []Action) {
	moves := v.history.filter(func(m Move) bool { return m.automatic && m.cancelable })
	stalled := v.r.trackProgress(moves, copied, v.Now)
	for _, m := range moves {
		step := placement.Step{
			Workspace: topology.WorkspaceID(m.Workspace), Standby: m.Standby, From: topology.CellID(m.from), To: topology.CellID(m.to),
		}
		step.Why = v.obstacle(step)
		if step.Why == "" && stalled[m.ID] {
			step.Why = fmt.Sprintf("it made no progress for %.0f minutes", stallTimeout.Minutes())
		}
		switch {
		case step.Why == "":
		case m.Standby:
			actions = append(actions, Action{step, state.ChangeStandby, v.workspaces[m.Workspace].standbyIn(m.from)})
		default:
			abort := migration.Advance{Workspace: m.Workspace, Number: m.ID, To: migration.Aborted, Why: step.Why}
			actions = append(actions, Action{step, state.AdvanceMove, abort})
		}
	}
	return actions
}

// obstacle returns why the state of its cells no longer suits a move, or "". A workspace's move would delay the swap
// that takes it out of a cell that is stopping or being emptied.
func (v *View) obstacle(step placement.Step) string {
	for _, c := range v.Placement.Cells {
		emptied := c.ID == step.From && !step.Standby && c.State != placement.Cordoned
		if c.State != placement.Active && (c.ID == step.To || emptied) {
			return fmt.Sprintf("%s%s: cell %s is %s", canceledPrefix, Actor, c.ID, c.State)
		}
	}
	return ""
}

// trackProgress returns the IDs of the moves that have not advanced for stallTimeout.
func (r *Rebalancer) trackProgress(moves history, copied func(Move) int64, now time.Time) (stalled map[uint64]bool) {
	next, stalled := map[uint64]progress{}, map[uint64]bool{}
	for _, m := range moves {
		next[m.ID] = progress{copied(m), now}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, p := range next {
		if was, known := r.progress[id]; known && was.copied >= p.copied {
			next[id], stalled[id] = was, now.Sub(was.at) >= stallTimeout
		}
	}
	r.progress = next
	return stalled
}

// Failure says that a cell stays overloaded because the automatic moves out of it keep failing.
type Failure struct {
	Cell  string
	Moves int // that have failed in a row
	// These describe the latest one.
	Slug, To, Why string
	Standby       bool
}

// Failures returns the lasting failures, sorted by cell. One ends with a successful move out of the cell, or when the
// policy would no longer move anything out of it.
func (v *View) Failures() (out []Failure) {
	var cells []topology.CellID
	for cell, moves := range v.history.by(func(m Move) string { return m.from }) {
		failures := moves.failures()
		if v.policy.Automatic && len(failures) >= lastingFailures && v.Now.Sub(failures[0].last) >= lastingPeriod {
			m := failures[len(failures)-1]
			out = append(out, Failure{
				Cell: cell, Moves: len(failures), Slug: v.workspaces[m.Workspace].Slug, To: m.to, Why: m.why, Standby: m.Standby,
			})
			cells = append(cells, topology.CellID(cell))
		}
	}
	if len(out) == 0 {
		return nil
	}
	in, tenants := v.automaticInput()
	for i := range tenants { // a retry in progress has not relieved the cell yet
		t := &tenants[i]
		if moves := v.workspaces[string(t.Workspace)].moves; len(moves) > 0 && moves[len(moves)-1].automatic && !t.Stays {
			t.Blocked, t.MovingTo, t.StandbyMovingTo, t.StandbyUnready, t.Deleting = "", "", "", false, nil
		}
	}
	needed := placement.BalanceAutomatically(in, tenants, cells, len(tenants)).Steps
	out = slices.DeleteFunc(out, func(f Failure) bool {
		return !slices.ContainsFunc(needed, func(s placement.Step) bool { return string(s.From) == f.Cell })
	})
	slices.SortFunc(out, func(a, b Failure) int { return strings.Compare(a.Cell, b.Cell) })
	return out
}
