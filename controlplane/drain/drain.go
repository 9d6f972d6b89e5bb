// Package drain plans the next steps of a drain or an evacuation from its record in Raft. It performs no I/O, reads no clock and
// keeps no state, so a new leader continues where the previous one stopped. See docs/adr/0043-drains.md.
package drain

import (
	"cmp"
	"slices"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/backoff"
	"parley/migration"
)

// Defaults of a drain that moves workspaces.
const (
	DefaultAtOnce   = 2
	DefaultPauseMax = 2 * time.Second
)

const (
	// urgentAtOnce replaces DefaultAtOnce for a zone.
	urgentAtOnce = 32
	// After a failed move, a drain starts no other for firstRetryDelay. That doubles with each further failure in a row.
	firstRetryDelay, maxRetryDelay = 2 * time.Second, 5 * time.Minute
	// lastingFailures is the number of failed moves in a row at which a drain is stuck.
	lastingFailures = 3
)

// Env is what the leader knows in addition to the state.
type Env struct {
	Now            time.Time
	Verdicts       *health.Report
	ManualFailover bool
	// Connections has the connections of the busiest workspaces, by ID.
	Connections map[string]int
	// Refused has the reason why a workspace's latest Step could not start, by ID, until it is due to be tried again.
	Refused map[string]string
}

// Step is a move of a workspace, or of its standby, that placement must allow.
type Step struct {
	Workspace state.Workspace
	Standby   bool
	To        string   // a cell; empty if placement chooses
	Regions   []string // in which a primary may be placed, the best first
	// Optional means that the standby stays, without blocking the drain, if no other cell can hold it.
	Optional bool
	Since    int64 // for Plan.Seeding: when the newest standby entered its status (µs)
}

// Obstacle is why a workspace or its standby does not move.
type Obstacle struct{ Slug, Why string }

// Plan holds the next steps of a drain, and what remains.
type Plan struct {
	// These need no placement, and no response from any cell.
	Swaps     []state.MoveBody
	Failovers []state.FailoverBody
	Cancels   []migration.Advance

	// Steps are the candidates in order, of which Slots may start now.
	Steps []Step
	Slots int
	// Seeding has the workspaces that wait for a new standby.
	Seeding []Step
	// Returned has the IDs of the workspaces with which an undone drain has finished.
	Returned []string

	Primaries, Standbys int // those that have yet to leave, or to return
	Running             int // the workspaces that progress without a further step
	Blockers            []Obstacle
	Kept                []Obstacle // the optional standbys that stay
	// Failing is why the latest move has failed, if enough have in a row.
	Failing string
}

// Done reports whether nothing is left that could move.
func (p *Plan) Done() bool {
	return p.Primaries+p.Running+len(p.Seeding)+len(p.Cancels) == 0 && p.Standbys == len(p.Kept)
}

// Stuck reports whether the drain is unfinished, and cannot progress as things are.
func (p *Plan) Stuck() bool {
	idle := p.Running+len(p.Seeding)+len(p.Swaps)+len(p.Failovers)+len(p.Cancels) == 0
	return !p.Done() && (p.Failing != "" || idle && len(p.Blockers) > 0 && len(p.Steps) == 0)
}

// Refuse records why a step cannot be taken.
func (p *Plan) Refuse(step Step, why string) {
	if o := (Obstacle{step.Workspace.Slug, why}); step.Optional {
		p.Kept = append(p.Kept, o)
	} else {
		p.Blockers = append(p.Blockers, o)
	}
}

type planner struct {
	Plan
	Env
	s     *state.State
	d     state.Drain
	cells []string
	// failures counts the drain's failed moves of each workspace, by ID.
	failures map[string]int
}

// Next returns the plan of a drain that is in force, or whose workspaces are returning.
func Next(s *state.State, d state.Drain, env Env) Plan {
	p := &planner{Env: env, s: s, d: d, cells: s.CellsOf(d)}
	if d.Returning() {
		p.planReturn()
	} else {
		p.planExit()
	}
	if d.StoppedBy != "" {
		p.Swaps, p.Failovers, p.Slots = nil, nil, 0
	}
	return p.Plan
}

// planExit takes the primaries out of the drained cells, and then the standbys.
func (p *planner) planExit() {
	inside := p.s.WorkspacesIn(p.cells...)
	if p.d.Planned() && p.d.Finished == 0 {
		p.awaitNewStandbys()
	}
	if p.cancelMoves(); len(inside) == 0 {
		return
	}
	mayMove := p.readHistory()
	swaps := p.newSwapper()
	for _, w := range inside {
		if w.State == state.WorkspaceDeleting {
			continue
		}
		if slices.Contains(p.cells, w.Cell) {
			if p.Primaries++; !p.d.Urgent() || !swaps.plan(w) {
				p.planMove(w)
			}
		}
		if slices.ContainsFunc(p.cells, p.s.Replication[w.ID].HasStandbyIn) {
			p.Standbys++
			p.planStandby(w)
		}
	}
	if swaps.finish(); swaps.running+len(p.Swaps) > 0 { // seeding would slow the swaps, for which users wait
		p.Steps = slices.DeleteFunc(p.Steps, func(step Step) bool { return step.Standby && !slices.Contains(p.cells, step.Workspace.Cell) })
	}
	p.allot(mayMove)
}

// awaitNewStandbys makes the drain last until the standbys that it has caused are ready.
func (p *planner) awaitNewStandbys() {
	for id := range p.d.Origins {
		w, r := p.s.Workspaces[id], p.s.Replication[id]
		left := !slices.Contains(p.cells, w.Cell) && !slices.ContainsFunc(p.cells, r.HasStandbyIn)
		switch m, moved := p.s.MoveOf(id); {
		case !left || w.State != state.WorkspaceActive:
		case moved && !m.Over() && p.d.Owns(m):
			p.Running++
		case r.Policy.Mode != state.StandbyNone && !r.Standby.Ready() && !p.s.StandbyWaived(id):
			p.awaitSeeding(Step{Workspace: w, Standby: true, Optional: r.Standby.Cell == ""})
			p.Standbys++
		}
	}
}

// cancelMoves cancels the precopies out of the drained cells, which would keep their workspaces from leaving. An operator's drain
// also cancels the moves into them, and its own moves into a cell that has failed.
func (p *planner) cancelMoves() {
	for _, m := range p.s.UndecidedMoves() {
		arrives := p.d.Planned() && slices.Contains(p.cells, m.To)
		switch {
		case m.Ahead() && slices.Contains(p.cells, m.From), arrives && m.Phase == migration.Copying:
			p.cancel(m, "cancelled by the "+p.d.MoveActor())
		case p.d.Planned() && p.d.Owns(m) && m.Phase == migration.Copying && p.isDown(m.To): // it would wait for that cell
			p.cancel(m, "cell "+m.To+" is down")
		case arrives: // it must leave again after its cutover
			p.Running++
		}
	}
}

func (p *planner) cancel(m migration.Move, why string) {
	p.Cancels = append(p.Cancels, migration.Advance{Workspace: m.Workspace, Number: m.Number, To: migration.Aborted, Why: why})
}

// readHistory counts the drain's failed moves, and reports whether the delay after the latest one has passed.
func (p *planner) readHistory() (mayMove bool) {
	var decided []migration.Move
	for _, m := range p.s.Moves {
		if m.Decided != 0 && p.d.Owns(m) {
			decided = append(decided, m)
		}
	}
	slices.SortFunc(decided, func(a, b migration.Move) int {
		return cmp.Or(cmp.Compare(a.Decided, b.Decided), cmp.Compare(a.Number, b.Number))
	})
	p.failures = map[string]int{}
	inARow := 0
	for _, m := range decided {
		if inARow++; hasFailed(m) {
			p.failures[m.Workspace]++
		} else {
			inARow = 0
		}
	}
	if inARow == 0 || p.d.Kind == state.Evacuation {
		return true
	}
	last := decided[len(decided)-1]
	if inARow >= lastingFailures && p.s.Workspaces[last.Workspace].Cell == last.From {
		p.Failing = "the move of workspace " + last.Slug + " was aborted: " + last.Why
	}
	delay := backoff.Policy{First: firstRetryDelay, Max: maxRetryDelay}.Exact(inARow - 1)
	return p.Now.Sub(time.UnixMicro(last.Decided)) >= delay
}

func hasFailed(m migration.Move) bool {
	return m.Phase == migration.Aborted || m.Phase == migration.Stayed
}

// isBusy reports whether another operation keeps a workspace from a step now, and records why.
func (p *planner) isBusy(w state.Workspace) bool {
	switch m, moved := p.s.MoveOf(w.ID); {
	case moved && !m.Over() && (m.Paused || time.UnixMicro(m.NotBefore).After(p.Now)):
		p.block(w, "its move is paused or scheduled; resume or cancel it")
	case moved && m.Ahead() && p.d.Returning():
		p.block(w, "it has a precopy; switch or cancel it")
	case p.s.IsRestoring(w.ID):
		p.block(w, "it is being restored")
	case moved && !m.Over(), w.State != state.WorkspaceActive, p.s.Replication[w.ID].Opening():
		p.Running++
	default:
		return false
	}
	return true
}

func (p *planner) block(w state.Workspace, why string) {
	p.Blockers = append(p.Blockers, Obstacle{w.Slug, why})
}

func (p *planner) awaitSeeding(step Step) {
	step.Since = p.s.Replication[step.Workspace.ID].Newest().Since
	p.Seeding = append(p.Seeding, step)
}

func (p *planner) addStep(step Step) {
	if why := p.Refused[step.Workspace.ID]; why != "" {
		p.Refuse(step, why)
	} else {
		p.Steps = append(p.Steps, step)
	}
}

// planMove plans the move of a primary to the best cell outside the drain.
func (p *planner) planMove(w state.Workspace) {
	if !p.isBusy(w) {
		p.addStep(Step{Workspace: w, Regions: p.regionsFor(w)})
	}
}

// regionsFor returns the regions to which a workspace may move, the best first.
func (p *planner) regionsFor(w state.Workspace) []string {
	if p.d.ToRegion != "" {
		return []string{p.d.ToRegion}
	}
	regions := []string{p.d.Origins[w.ID].ToRegion, w.HomeRegion}
	if p.d.OtherRegions || p.d.Kind == state.DrainRegion {
		for _, r := range state.Sorted(p.s.Regions, "", len(p.s.Regions)) {
			regions = append(regions, r.ID)
		}
	}
	var allowed []string
	for _, r := range regions {
		drained := p.d.Kind == state.DrainRegion && r == p.d.Target
		if r != "" && !drained && !slices.Contains(allowed, r) && (len(w.Residency) == 0 || slices.Contains(w.Residency, r)) {
			allowed = append(allowed, r)
		}
	}
	return allowed
}

// planStandby plans the replacement of a standby in a drained cell. A ready one stays until the new one is ready.
func (p *planner) planStandby(w state.Workspace) {
	r := p.s.Replication[w.ID]
	step := Step{Workspace: w, Standby: true, Optional: r.Policy.Default && (p.d.AdmitsStandbys() || p.d.OtherRegions)}
	switch m, moved := p.s.MoveOf(w.ID); {
	case !slices.Contains(p.cells, r.Newest().Cell), r.Policy.Cell != "" && !slices.Contains(p.cells, r.Policy.Cell):
		p.awaitSeeding(step)
	case r.Policy.Mode == state.StandbyAuto && p.s.CellEvacuated(r.Newest().Cell) && !p.d.AllowProtectionLoss: // package failover replaces all of these together
		p.awaitSeeding(step)
	case !p.d.Planned():
		p.block(w, "the standby policy names this cell")
	case slices.Contains(p.cells, w.Cell) && !p.d.Urgent(): // its move comes first
	case moved && m.Ahead():
		p.block(w, "it has a precopy; switch or cancel it")
	case !p.isBusy(w):
		p.addStep(step)
	}
}

// allot orders the steps, and limits how many start. Primaries come first, and workspaces whose move has failed last.
// Among equals, the busiest comes last, so that problems surface with few users.
func (p *planner) allot(mayMove bool) {
	rank := func(step Step) int {
		if step.Standby && !p.d.Returning() {
			return 1
		}
		return 2 * p.failures[step.Workspace.ID]
	}
	slices.SortStableFunc(p.Steps, func(a, b Step) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(p.Connections[a.Workspace.ID], p.Connections[b.Workspace.ID]))
	})
	limit, busy := cmp.Or(p.d.AtOnce, DefaultAtOnce), 0
	if p.d.Urgent() {
		limit = cmp.Or(p.d.AtOnce, urgentAtOnce)
	}
	for _, m := range p.s.UndecidedMoves() {
		if p.d.Owns(m) && (!m.Swap || !p.d.Urgent()) {
			busy++
		}
	}
	for _, step := range p.Seeding {
		if r := p.s.Replication[step.Workspace.ID]; r.Newest().Cell != "" && !r.Newest().Ready() {
			busy++
		}
	}
	if mayMove {
		p.Slots = max(limit-busy, 0)
	}
}
