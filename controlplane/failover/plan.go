package failover

import (
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/backoff"
	"parley/internal/failpoint"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Intervals and thresholds of the planner.
const (
	// recheckInterval is how often the planner looks again while it waits for a cell's health to change.
	recheckInterval = 500 * time.Millisecond
	// minRejoinDelay is the delay before a standby joins after its second failure in a row. It doubles
	// with each further failure, because each one stalls writes.
	minRejoinDelay = 4 * time.Second
	maxRejoinDelay = 5 * time.Minute
	// minAttachAge is the minimum time between the primary storing a new standby and its first join. It
	// exceeds the maximum age of a cached workspace row, so no process still assumes that there is none.
	minAttachAge = 3 * time.Second
)

// View is what the Raft state and the detector say about one workspace.
type View struct {
	state.Replication
	Assignment cellapi.Assignment // zero while Version is 0
	ID         string
	State      string // of the workspace; empty once it has been deleted
	InCutover  bool   // see state.State.InCutover

	PrimaryUp   bool // the primary's cell responds and can write
	Connected   bool // the newest standby's cell does too, and the primary's heartbeats reach it
	StandbyLost bool // the standby's cell, or its link with the primary, has failed for Config.ReplaceAfter

	Cells      map[string]CellView
	Unverified bool     // every former copy counts as Kept
	Rewinds    []string // the cells of which state.State.CanRewind is true

	Compared map[string]cellapi.FormerResult // by cell; nil if former copies are not compared
	Kept     map[string]bool                 // the former copies of which state.State.MayDelete is false
	Disputed bool                            // two copies differ; see state.Dispute
}

// CellView is what the planner knows about a cell.
type CellView struct {
	Damaged   bool
	Evacuated bool // its automatic standbys must be replaced now
	Drained   bool // it gets a standby only if no other cell is eligible
	Closed    bool // it gets none at all

	Polled   bool // it has responded to this leader; the following fields are false until then
	Up       bool
	Repairs  bool // see cellapi.ReplicationReport
	Compares bool // see cellapi.ReplicationReport
}

// Class separates the orders to one cell, so that slow ones do not delay urgent ones.
type Class int

// The classes of orders.
const (
	Release Class = iota // lets a primary stop waiting, which users may be waiting for
	Primary              // any other order to a primary
	Standby              // a new version or a copy pass for a join
	Poll                 // the progress of a degraded standby
	Former               // makes a cell drop or retain its former copy
	Compare              // not an order: the plan waits for a comparison of the cell's former copy with the primary
)

// Action is an order to send to a cell or, if Entry is set, a step to append to the Raft log. An
// AttachStandby step without a cell leaves the choice to placement.
type Action struct {
	Cell  string
	Class Class
	Order cellapi.AssignmentOrder
	// Provisional marks an order to retain a copy only until it is no longer needed. Raft does not record it.
	Provisional bool
	// Outgoing marks an order to a standby that is being replaced.
	Outgoing bool
	// Whole marks a comparison of all data.
	Whole bool

	Entry state.Type
	Step  state.Step
	Why   string
}

// Settled reports whether a workspace needs no action until its record changes or a cell fails.
func Settled(r state.Replication) bool {
	for _, f := range r.Former {
		if !f.Told {
			return false
		}
	}
	if r.Standby.Cell == "" {
		return r.Applied == r.Version && r.Policy.Mode == state.StandbyNone
	}
	return r.Applied == r.Version && r.Standby.Applied == r.Version && r.Newest().Ready() && !misplaced(r)
}

// misplaced reports whether the policy names another cell than the standby's.
func misplaced(r state.Replication) bool {
	return r.Policy.Mode == state.StandbyNamed && r.Policy.Cell != r.Newest().Cell
}

// Plan returns the actions to execute now, concurrently, and the time to call Plan again even if
// nothing changes, or zero for never. k must be current for v.Version; see Known.For and
// Known.Observe.
func Plan(v View, k Known, now time.Time) (do []Action, again time.Time) {
	p := planner{v: v, k: k, now: now, b: v.Newest()}
	p.formerCopies()
	if v.State == state.WorkspaceActive {
		p.primary()
		p.attach()
		p.standby()
	}
	return p.do, p.again
}

type planner struct {
	v   View
	k   Known
	b   state.Standby // the newest
	now time.Time

	do    []Action
	again time.Time
}

// due reports whether t has passed. If not, it schedules the next call of Plan.
func (p *planner) due(t time.Time) bool {
	if !p.now.Before(t) {
		return true
	}
	p.again = earliest(p.again, t)
	return false
}

// earliest returns the earlier of two times, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// healthy returns ok. If it is false, it schedules another look at the cells' health.
func (p *planner) healthy(ok bool) bool { return ok || p.due(p.now.Add(recheckInterval)) }

func (p *planner) send(cell string, class Class, o cellapi.AssignmentOrder) {
	if p.due(p.k.Retries[cell].At) {
		o.Assignment = p.v.Assignment.For(topology.CellID(cell))
		o.Disputed = p.v.Disputed && cell == p.b.Cell && p.v.Cells[cell].Compares
		p.do = append(p.do, Action{Cell: cell, Class: class, Order: o, Provisional: o.Retain && !p.retains(cell), Outgoing: cell == p.v.Standby.Cell && cell != p.b.Cell})
	}
}

func (p *planner) propose(t state.Type, cell, why string) {
	if p.due(p.k.Proposals[t]) && !slices.ContainsFunc(p.do, func(a Action) bool { return a.Entry != "" }) { // each changes the version
		p.do = append(p.do, Action{Entry: t, Step: state.Step{ID: p.v.ID, Version: p.v.Version, Cell: cell}, Why: why})
	}
}

func (p *planner) primary() {
	class := Release
	if p.v.Standby.Waits() || p.v.Opening() {
		class = Primary
	}
	if p.v.Applied != p.v.Version {
		p.send(string(p.v.Assignment.Primary), class, cellapi.AssignmentOrder{})
	}
}

func (p *planner) diverged() bool {
	return p.b.Diverged || p.k.Current(p.v.Replication).Diverged
}

// attach plans a new standby. It replaces one only while the primary is up, because the old standby
// may otherwise be the last copy.
func (p *planner) attach() {
	v := p.v
	switch {
	case p.k.Current(v.Replication).Ahead && v.Replacement.Cell == "":
		if !v.Standby.Ready() && p.healthy(v.PrimaryUp) && p.due(p.k.Proposals[state.StandbyAhead]) {
			p.do = append(p.do, Action{Entry: state.StandbyAhead, Step: state.Step{ID: v.ID, Version: v.Version, Standby: v.Standby.ID}, Why: whyAhead})
		}
	case v.Policy.Mode == state.StandbyNone || v.InCutover || v.Opening():
	case v.Standby.Cell == "":
		p.propose(state.AttachStandby, v.Policy.Cell, "")
	case misplaced(v.Replication):
		if p.healthy(v.PrimaryUp) {
			p.propose(p.attachType(), v.Policy.Cell, "")
		}
	case p.diverged():
		p.replaceDiverged()
	case v.Policy.Mode != state.StandbyAuto:
	case v.Cells[p.b.Cell].Evacuated: // a ready standby stays until the new one is ready, or if no other cell is eligible
		if p.healthy(v.PrimaryUp && (p.primaryCell().Repairs || !p.b.Ready())) {
			p.propose(p.attachType(), "", "the standby's cell is drained or evacuated")
		}
	case !p.b.Ready():
		if p.healthy(v.StandbyLost && v.PrimaryUp) {
			p.propose(p.attachType(), "", "the standby's cell is lost or cut off from the primary")
		}
	case v.Cells[p.b.Cell].Damaged:
		if p.healthy(v.PrimaryUp && p.primaryCell().Repairs) {
			p.propose(state.ReplaceStandby, "", "the standby's cell is damaged")
		}
	}
}

// replaceDiverged makes a diverged standby a former copy if the cells can compare it, and otherwise seeds it again.
func (p *planner) replaceDiverged() {
	const why = "the standby's copy had diverged"
	switch v := p.v; {
	case !p.due(rejoinTime(p.b)):
	case v.Compared != nil:
		if p.healthy(v.PrimaryUp) {
			p.propose(state.DetachStandby, "", why)
		}
	case p.healthy(v.Connected):
		p.propose(p.attachType(), p.b.Cell, why)
	}
}

func (p *planner) primaryCell() CellView { return p.v.Cells[string(p.v.Assignment.Primary)] }

// attachType returns the entry type for a new standby. It keeps a ready one if the primary can wait for two.
func (p *planner) attachType() state.Type {
	if p.v.Replacement.Cell != "" || p.v.Standby.Ready() && p.primaryCell().Repairs && !p.diverged() {
		return state.ReplaceStandby
	}
	return state.AttachStandby
}

// rejoinTime returns the earliest time at which a degraded standby may join.
func rejoinTime(b state.Standby) time.Time {
	if b.Flaps < 2 {
		return time.Time{}
	}
	return time.UnixMicro(b.Since).Add(backoff.Policy{First: minRejoinDelay, Max: maxRejoinDelay}.Exact(b.Flaps - 2))
}

func (p *planner) standby() {
	v, b := p.v, p.b
	if v.Replacement.Cell != "" && v.Standby.Applied != v.Version {
		p.send(v.Standby.Cell, Standby, cellapi.AssignmentOrder{})
	}
	switch {
	case b.Cell == "":
	case b.ID == v.Version && v.Applied != v.Version: // the primary would not admit a new standby yet
	case b.Status == cellapi.StandbyDegraded:
		p.catchUp()
	case b.Status == cellapi.StandbyJoining && !v.InCutover:
		p.join()
	case b.Applied != v.Version:
		p.send(b.Cell, Standby, cellapi.AssignmentOrder{})
	}
}

// passed reports whether the standby has completed this version's pass and can be promoted.
func (p *planner) passed() bool {
	s := p.k.Current(p.v.Replication)
	return s.Passed == p.k.Pass && s.Seeded && !p.diverged()
}

// admitted reports whether every process of the primary's cell knows about the standby.
func (p *planner) admitted() bool {
	b := p.b
	return b.ReadyUntil != 0 || p.k.Admitted == b.ID && p.due(p.k.AdmittedAt.Add(minAttachAge))
}

// catchUp polls a degraded standby. It may join once a pass has shown that it keeps up.
func (p *planner) catchUp() {
	v := p.v
	mayJoin := v.Applied == v.Version && !v.InCutover && !p.diverged() && p.admitted() && p.due(rejoinTime(p.b)) && p.healthy(v.Connected)
	class, order := Poll, cellapi.AssignmentOrder{}
	if p.b.Applied != v.Version {
		class = Standby
	}
	if mayJoin {
		order.Pass = p.k.Pass
	}
	if mayJoin && p.passed() {
		p.propose(state.StandbyJoining, "", "")
		return
	}
	p.send(p.b.Cell, class, order)
}

// join asks for a pass only after the primary has run its barrier. The pass then covers every change
// that was acknowledged without waiting.
func (p *planner) join() {
	switch {
	case p.v.Applied != p.v.Version:
	case p.passed() || failpoint.Mutant(failpoint.JoinNoPass):
		p.propose(state.StandbyReady, "", "")
	default:
		p.send(p.b.Cell, Standby, cellapi.AssignmentOrder{Pass: p.k.Pass})
	}
}
