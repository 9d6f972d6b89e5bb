package rebalance_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
	"parley/regions"
)

// cluster runs a Rebalancer on the real state machine with a simulated clock. It plays the cells, and the leader's
// drivers of moves and standbys.
type cluster struct {
	*state.State

	t          *testing.T
	rebalancer *rebalance.Rebalancer
	now        time.Time
	period     time.Duration // of the load reports and of the rebalancer
	zones      map[string]string
	conditions map[string]placement.CellState // of the cells that are not simply active or cordoned
	versions   map[string]string              // by cell

	load    func(workspace string) regions.TopWorkspace
	fate    func(rebalance.Action) fate
	begun   []*attempt // oldest first
	pending []*attempt
	view    *rebalance.View // the latest
}

// fate is how a move ends.
type fate int

const (
	succeeds fate = iota
	fails         // a standby's move stalls instead, because nothing aborts it
	stalls
	refused // it cannot begin
)

// attempt is an automatic move.
type attempt struct {
	rebalance.Action

	id        uint64
	at        time.Time
	fate      fate
	succeeded time.Time
}

func (a *attempt) String() string {
	if a.Standby {
		return fmt.Sprintf("standby of %s to %s", a.Workspace, a.To)
	}
	return fmt.Sprintf("%s to %s", a.Workspace, a.To)
}

// moveDuration is how long a move that does not stall takes.
const moveDuration = 20 * time.Second

func newCluster(t *testing.T, cells ...string) *cluster {
	t.Helper()
	c := &cluster{
		State: state.New(), t: t, rebalancer: rebalance.New(), now: time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC), period: 3 * time.Second,
		zones: map[string]string{}, conditions: map[string]placement.CellState{}, versions: map[string]string{},
		fate: func(rebalance.Action) fate { return succeeds },
	}
	c.apply("", state.CreateRegion, state.Region{ID: "eu", Etcd: []string{"etcd:2379"}})
	for _, id := range cells {
		c.apply("", state.CreateCell, state.Cell{ID: id, Region: "eu"})
	}
	return c
}

func (c *cluster) apply(actor string, t state.Type, body any) {
	c.t.Helper()
	e, err := state.NewEntry(t, c.now, body)
	if e.Actor = actor; err == nil {
		err = c.Apply(c.Index+1, e)
	}
	if err != nil {
		c.t.Fatalf("%s %+v: %v", t, body, err)
	}
}

// addWorkspace adds an active workspace whose ID is its slug, which no entry would accept.
func (c *cluster) addWorkspace(id, cell string) {
	c.t.Helper()
	c.Workspaces[id] = state.Workspace{ID: id, Slug: id, Name: id, HomeRegion: "eu", Cell: cell, State: state.WorkspaceActive, Epoch: 1}
	c.reload()
}

// reload replaces the state with its snapshot.
func (c *cluster) reload() {
	c.t.Helper()
	var snapshot bytes.Buffer
	testutil.Must(c.t, c.Write(&snapshot))
	restored, err := state.Read(&snapshot)
	testutil.Must(c.t, err)
	c.State = restored
}

// failOver replaces the leader with one that has only a snapshot.
func (c *cluster) failOver() {
	c.t.Helper()
	c.reload()
	c.rebalancer = rebalance.New()
}

// protect gives a workspace a ready standby.
func (c *cluster) protect(id, cell string, mode state.StandbyMode) {
	c.t.Helper()
	change := state.StandbyChange{ID: id, Policy: state.StandbyPolicy{Mode: mode}, Cell: cell}
	if mode == state.StandbyNamed {
		change.Policy.Cell, change.Cell = cell, ""
	}
	c.apply("", state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{change}})
	c.finishStandby(id)
}

func (c *cluster) standbyStep(t state.Type, id, cell string) {
	c.t.Helper()
	c.apply("", t, state.StepsBody{Steps: []state.Step{{ID: id, Version: c.Replication[id].Version, Cell: cell}}})
}

func (c *cluster) finishStandby(id string) {
	c.t.Helper()
	c.standbyStep(state.StandbyJoining, id, "")
	c.standbyStep(state.StandbyReady, id, "")
	c.deliverAssignment(id)
}

// deliverAssignment lets a workspace's cells store its assignment and delete its former copies.
func (c *cluster) deliverAssignment(id string) {
	c.t.Helper()
	r := c.Replication[id]
	if r.Version == 0 {
		return
	}
	for _, f := range r.Former {
		c.standbyStep(state.CellTold, id, f.Cell)
	}
	c.standbyStep(state.CellTold, id, c.Workspaces[id].Cell)
	c.standbyStep(state.CellTold, id, r.Standby.Cell)
}

// advance takes a workspace's move through some phases.
func (c *cluster) advance(id, why string, phases ...migration.Phase) {
	c.t.Helper()
	m, _ := c.MoveOf(id)
	for _, to := range phases {
		passed := c.Replication[id].Version
		c.apply("", state.AdvanceMove, migration.Advance{Workspace: id, Number: m.Number, To: to, Why: why, StandbyPassed: passed})
	}
	c.deliverAssignment(id)
}

func (c *cluster) finishMove(id string) {
	c.t.Helper()
	c.advance(id, "", migration.Switching, migration.Committed, migration.Moved)
}

// move moves a workspace at once.
func (c *cluster) move(actor, id, to string) {
	c.t.Helper()
	c.apply(actor, state.BeginMove, state.MoveBody{ID: id, To: to, Actor: actor})
	c.finishMove(id)
}

// run lets time pass, and returns the automatic moves that have begun meanwhile.
func (c *cluster) run(d time.Duration) []*attempt {
	c.t.Helper()
	before := len(c.begun)
	for end := c.now.Add(d); c.now.Before(end); {
		c.step()
	}
	return c.begun[before:]
}

// step lets one period pass.
func (c *cluster) step() {
	c.t.Helper()
	c.now = c.now.Add(c.period)
	c.pending = slices.DeleteFunc(c.pending, c.drive)
	reports := c.reports()
	c.rebalancer.Record(c.State, reports)
	c.view = c.rebalancer.View(c.State, rebalance.Cluster{Placement: c.placement(), Reports: reports, Now: c.now})
	for _, a := range c.view.Cancel(func(rebalance.Move) int64 { return 0 }) {
		c.apply(rebalance.Actor, a.Type, a.Body)
	}
	for _, action := range c.view.Begin() {
		a := &attempt{Action: action, at: c.now, fate: c.fate(action)}
		if a.fate == refused {
			c.view.Refused(action)
			break
		}
		c.apply(rebalance.Actor, a.Type, a.Body)
		a.id, c.begun, c.pending = c.Index, append(c.begun, a), append(c.pending, a)
	}
}

// drive ends a move whose time has come, and reports whether it is over.
func (c *cluster) drive(a *attempt) (over bool) {
	id := string(a.Workspace)
	switch due := c.now.Sub(a.at) >= moveDuration; {
	case a.Standby && c.Replication[id].Replacement.ID != a.id:
		c.deliverAssignment(id)
	case !a.Standby && c.Moves[a.id].Phase == migration.Aborted:
		c.advance(id, "", migration.Stayed)
	case !due || a.fate == stalls || a.fate == fails && a.Standby:
		return false
	case a.fate == fails:
		c.advance(id, "the target is too slow", migration.Aborted, migration.Stayed)
	case a.Standby:
		c.finishStandby(id)
		a.succeeded = c.now
	default:
		c.finishMove(id)
		a.succeeded = c.now
	}
	return true
}

func (c *cluster) reports() map[topology.CellID]regions.Load {
	out := map[topology.CellID]regions.Load{}
	for id := range c.Cells {
		cell := topology.CellID(id)
		out[cell] = regions.Load{Cell: cell, At: c.now, PeriodS: c.period.Seconds(), Whole: true, Cores: 4, Version: c.versions[id]}
	}
	for _, id := range slices.Sorted(maps.Keys(c.Workspaces)) {
		w, r := c.load(id), out[topology.CellID(c.Workspaces[id].Cell)]
		w.Workspace = topology.WorkspaceID(id)
		r.Connections, r.PostsPerS, r.DeliveriesPerS = r.Connections+w.Connections, r.PostsPerS+w.PostsPerS, r.DeliveriesPerS+w.DeliveriesPerS
		if r.BytesStored, r.Usage = r.BytesStored+w.BytesStored, r.Usage.Plus(w.Usage); w != (regions.TopWorkspace{Workspace: w.Workspace}) {
			r.Top = append(r.Top, w)
		}
		out[r.Cell] = r
	}
	return out
}

// placement stands in for leader.Leader.PlacementState.
func (c *cluster) placement() (in placement.State) {
	describe := func(id string) placement.Cell {
		p := leader.PlacementCell(c.Cells[id])
		if p.Zone = c.zones[id]; c.conditions[id] != "" {
			p.State = c.conditions[id]
		}
		return p
	}
	groups := leader.StandbyGroups(c.State)
	for _, id := range slices.Sorted(maps.Keys(c.Cells)) {
		p := describe(id)
		p.Workspaces, p.Groups = c.PlacedIn(id)
		p.Cores = 4
		for primary, ids := range groups[id] {
			p.CountStandbys(describe(primary), len(ids), placement.Load{})
		}
		in.Cells = append(in.Cells, p)
	}
	return in
}
