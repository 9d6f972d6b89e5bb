package drain_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/controlplane/drain"
	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/testkit/testutil"
	"parley/migration"
)

// cluster is the state of machines a1, a2, b1 and c1, whose zone is their first letter, with a leader and cells that obey at once.
type cluster struct {
	t       *testing.T
	s       *state.State
	now     time.Time
	slow    map[string]bool
	down    string
	refused map[string]string
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, s: state.New(), now: time.Unix(1e9, 0), slow: map[string]bool{}}
	c.s.Regions["eu"] = state.Region{ID: "eu", OnMachines: true}
	for _, name := range []string{"a1", "a2", "b1", "c1"} {
		c.s.Machines[name] = state.Machine{Name: name, Region: "eu", Zone: name[:1]}
		c.s.Cells[name] = state.Cell{ID: name, Region: "eu", State: state.CellActive}
	}
	return c
}

// add creates a workspace with a default standby, unless standby is empty.
func (c *cluster) add(id, primary, standby string) {
	c.s.Workspaces[id] = state.Workspace{ID: id, Slug: id, HomeRegion: "eu", State: state.WorkspaceActive, Cell: primary, Epoch: 1}
	if standby != "" {
		c.s.Replication[id] = state.Replication{
			Policy: state.StandbyPolicy{Mode: state.StandbyAuto, Default: true}, Version: 1, Applied: 1,
			Standby: state.Standby{ID: 1, Cell: standby, Generation: 1, Status: "ready", Applied: 1},
		}
	}
	c.restart()
}

// restart replaces the state with its snapshot, which is all that a new leader has.
func (c *cluster) restart() {
	var snapshot bytes.Buffer
	testutil.Must(c.t, c.s.Write(&snapshot))
	s, err := state.Read(&snapshot)
	testutil.Must(c.t, err)
	c.s = s
}

func (c *cluster) apply(t state.Type, body any) {
	c.t.Helper()
	e, err := state.NewEntry(t, c.now, body)
	testutil.Must(c.t, err)
	testutil.Must(c.t, c.s.Apply(c.s.Index+2, e))
}

func zone(name string) state.DrainTarget {
	return state.DrainTarget{Kind: state.DrainZone, Target: name, Region: "eu"}
}

func machine(name string) state.DrainTarget {
	return state.DrainTarget{Kind: state.DrainMachine, Target: name}
}

func (c *cluster) begin(t state.DrainTarget) {
	c.apply(state.BeginDrain, state.DrainBody{DrainTarget: t, Cells: c.s.CellsOf(state.Drain{DrainTarget: t})})
}

func (c *cluster) plan(t state.DrainTarget) drain.Plan {
	env := drain.Env{Now: c.now, Verdicts: &health.Report{}, Refused: c.refused, ManualFailover: true}
	for name := range c.s.Cells {
		n := health.Status{Name: name, Cell: name, State: state.Healthy}
		if c.slow[name] {
			n.State = state.Degraded
		} else if name == c.down {
			n.State = state.Down
		}
		env.Verdicts.Nodes = append(env.Verdicts.Nodes, n)
	}
	return drain.Next(c.s, c.s.Health.Drains[t.String()], env)
}

// start takes a plan's steps, and returns how many moves and standbys it has begun.
func (c *cluster) start(t state.DrainTarget) (begun int) {
	p, actor := c.plan(t), c.s.Health.Drains[t.String()].MoveActor()
	for _, cancel := range p.Cancels {
		c.apply(state.AdvanceMove, cancel)
	}
	for _, swap := range p.Swaps {
		c.apply(state.BeginMove, swap)
	}
	for _, f := range p.Failovers {
		c.apply(state.Failover, f)
	}
	if d := c.s.Health.Drains[t.String()]; len(p.Returned) > 0 {
		c.apply(state.FinishDrain, state.DrainBody{DrainTarget: t, Since: d.Ended, Returned: p.Returned})
	}
	steps := p.Steps[:min(p.Slots, len(p.Steps))]
	for _, step := range steps {
		if step.To == "" {
			step.To = c.freeCell(step.Workspace.ID)
		}
		if step.Standby {
			c.changeStandby(step.Workspace.ID, step.To)
		} else {
			c.apply(state.BeginMove, state.MoveBody{ID: step.Workspace.ID, To: step.To, Actor: actor})
		}
	}
	return len(p.Swaps) + len(steps)
}

// freeCell returns a cell in service without a copy of the workspace.
func (c *cluster) freeCell(id string) string {
	cells := slices.Sorted(maps.Keys(c.s.Cells))
	return cells[slices.IndexFunc(cells, func(cell string) bool {
		return !c.s.CellDrained(cell) && c.s.Workspaces[id].Cell != cell && !c.s.Replication[id].HasStandbyIn(cell)
	})]
}

func (c *cluster) changeStandby(id, cell string) {
	change := state.StandbyChange{ID: id, Policy: c.s.Replication[id].Policy, Cell: cell}
	c.apply(state.ChangeStandby, state.SetStandbyBody{Changes: []state.StandbyChange{change}})
}

// decide commits or aborts the moves in progress.
func (c *cluster) decide(succeeds func() bool) {
	for _, m := range c.s.UndecidedMoves() {
		phases := []migration.Phase{migration.Aborted, migration.Stayed}
		if succeeds() {
			phases = []migration.Phase{migration.Switching, migration.Committed, migration.Moved, migration.Finished}
		}
		for _, to := range phases {
			passed := c.s.Replication[m.Workspace].Version
			c.apply(state.AdvanceMove, migration.Advance{Workspace: m.Workspace, Number: m.Number, To: to, Why: "too slow", StandbyPassed: passed})
		}
	}
}

// seed does what package failover and the cells would: it places and readies the standbys, and deletes the former copies.
func (c *cluster) seed() {
	for _, id := range slices.Sorted(maps.Keys(c.s.Replication)) {
		step := func(t state.Type, cell string) {
			c.apply(t, state.StepsBody{Steps: []state.Step{{ID: id, Version: c.s.Replication[id].Version, Cell: cell}}})
		}
		for _, f := range c.s.Replication[id].Former {
			step(state.CellTold, f.Cell)
		}
		if cell := c.s.Replication[id].Newest().Cell; cell == "" || c.s.CellEvacuated(cell) {
			c.changeStandby(id, c.freeCell(id))
		}
		if !c.s.Replication[id].Newest().Ready() {
			step(state.StandbyJoining, "")
			step(state.StandbyReady, "")
		}
		step(state.CellTold, c.s.Workspaces[id].Cell)
		step(state.CellTold, c.s.Replication[id].Standby.Cell)
	}
}

// run lets leaders work on a drain, each for one round, until it is done.
func (c *cluster) run(t state.DrainTarget, succeeds func() bool) {
	c.t.Helper()
	for range 500 {
		if p := c.plan(t); p.Done() {
			return
		}
		c.start(t)
		c.now = c.now.Add(3 * time.Second)
		c.decide(succeeds)
		c.seed()
		c.restart()
	}
	c.t.Fatalf("the drain of %s does not finish: %+v; layout: %v", t, c.plan(t), c.layout())
}

func (c *cluster) layout() map[string]string {
	out := map[string]string{}
	for id, w := range c.s.Workspaces {
		out[id] = strings.TrimSpace(w.Cell + " " + c.s.Replication[id].Standby.Cell)
	}
	return out
}

func always() bool { return true }
func never() bool  { return false }

func TestADrainEmptiesItsTargetDespiteFailedMovesAndItsUndoingRestoresTheLayout(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		rng, c := rand.New(rand.NewPCG(seed, 0)), newCluster(t)
		for i := range 12 {
			cells := []string{"a1", "a2", "b1", "c1", ""}
			primary := cells[rng.IntN(4)]
			c.add(fmt.Sprint("w", i), primary, slices.DeleteFunc(cells, func(cell string) bool { return cell == primary })[rng.IntN(4)])
		}
		target, prefix, before := zone("a"), "a", c.layout()
		if seed%2 == 0 {
			target, prefix = machine("a1"), "a1"
		}
		mostly := func() bool { return rng.IntN(4) > 0 }
		c.begin(target)
		c.run(target, mostly)
		if layout := fmt.Sprint(slices.Collect(maps.Values(c.layout()))); strings.Contains(layout, prefix) {
			t.Fatalf("seed %d: after the drain of %s, the layout is %s", seed, target, layout)
		}
		c.apply(state.UndoDrain, state.DrainBody{DrainTarget: target})
		if c.run(target, mostly); !maps.Equal(c.layout(), before) {
			t.Fatalf("seed %d: the layout is %v, want %v", seed, c.layout(), before)
		}
	}
}

func TestAZoneStaggersItsSwapsAndAMachineLimitsItsMoves(t *testing.T) {
	t.Parallel()
	for target, want := range map[state.DrainTarget][]int{zone("a"): {8, 0, 8}, machine("a1"): {2, 0, 0}} {
		c := newCluster(t)
		for i := range 20 {
			c.add(fmt.Sprint("w", i), "a1", "b1")
		}
		c.begin(target)
		got := []int{c.start(target), c.start(target)}
		c.now = c.now.Add(time.Second)
		if got = append(got, c.start(target)); !slices.Equal(got, want) {
			t.Errorf("the drain of %s began %v moves, want %v", target, got, want)
		}
	}
}

func TestAZoneSeedsNoStandbyWhileItsPrimariesSwap(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.add("inside", "a1", "b1")
	c.add("outside", "b1", "a1")
	c.begin(zone("a"))
	during := c.start(zone("a")) + c.start(zone("a"))
	c.decide(always)
	if after := c.start(zone("a")); during != 1 || after != 2 {
		t.Errorf("%d steps began during the swap, and %d after it", during, after)
	}
}

func TestAZoneFailsOverWhatItsMachinesCannotSwap(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.add("slow", "a1", "b1")
	c.add("busy", "a2", "b1")
	c.slow["a1"] = true
	c.begin(zone("a"))
	c.start(zone("a"))
	for _, step := range []struct {
		after time.Duration
		busy  string
	}{{5 * time.Second, "a2"}, {20 * time.Second, "b1"}} {
		c.now = c.now.Add(step.after)
		if c.start(zone("a")); c.s.Workspaces["slow"].Cell != "b1" || c.s.Workspaces["busy"].Cell != step.busy {
			t.Fatalf("after %s, the layout is %v", step.after, c.layout())
		}
	}
}

func TestAZoneReplacesALostStandbyWithoutWaitingForIt(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.add("acme", "a1", "b1")
	c.begin(zone("a"))
	c.start(zone("a"))
	c.down = "b1"
	c.start(zone("a")) // cancels the swap
	c.now = c.now.Add(2 * time.Second)
	if c.start(zone("a")); c.s.Replication["acme"].Newest().Cell != "c1" {
		t.Errorf("the layout is %v", c.layout())
	}
}

func TestFailedMovesAreRetriedWithBackoffUntilTheDrainIsStuck(t *testing.T) {
	t.Parallel()
	c, target := newCluster(t), machine("a1")
	c.add("acme", "a1", "")
	c.begin(target)
	var starts []time.Duration
	for began := c.now; c.now.Sub(began) < 20*time.Second; c.now = c.now.Add(time.Second) {
		if c.start(target) > 0 {
			starts = append(starts, c.now.Sub(began))
		}
		c.decide(never)
	}
	p := c.plan(target)
	if fmt.Sprint(starts) != "[0s 2s 6s 14s]" || !p.Stuck() || !strings.Contains(p.Failing, "acme was aborted: too slow") {
		t.Errorf("moves began at %v; plan: %+v", starts, p)
	}
	c.run(target, always)
}

func TestOnlyARequiredStandbyThatNoCellCanHoldBlocksADrain(t *testing.T) {
	t.Parallel()
	for target, blocks := range map[state.DrainTarget]bool{machine("a1"): false, {Kind: state.DrainCell, Target: "a1"}: true} {
		c := newCluster(t)
		c.add("acme", "b1", "a1")
		c.refused = map[string]string{"acme": "no cell can hold the standby"}
		c.begin(target)
		if p := c.plan(target); p.Stuck() != blocks || p.Done() == blocks {
			t.Errorf("the plan for %s is %+v", target, p)
		}
	}
}

func TestADrainCancelsPrecopiesAndArrivals(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.add("leaving", "a1", "b1")
	c.add("arriving", "b1", "")
	c.apply(state.AheadMove, state.MoveBody{ID: "leaving", To: "c1", AheadUntil: c.now.Add(time.Hour).UnixMicro()})
	c.apply(state.BeginMove, state.MoveBody{ID: "arriving", To: "a2"})
	c.begin(zone("a"))
	if c.run(zone("a"), always); !maps.Equal(c.layout(), map[string]string{"leaving": "b1 c1", "arriving": "b1"}) {
		t.Errorf("the layout is %v", c.layout())
	}
}

func TestAWorkspaceThatAnOperatorHasMovedSinceDoesNotReturn(t *testing.T) {
	t.Parallel()
	c, target := newCluster(t), machine("a1")
	c.add("moved", "a1", "")
	c.add("other", "a1", "")
	c.begin(target)
	c.run(target, always)
	c.apply(state.BeginMove, state.MoveBody{ID: "moved", To: "c1", ByOperator: true})
	c.decide(always)
	c.apply(state.UndoDrain, state.DrainBody{DrainTarget: target})
	if c.run(target, always); !maps.Equal(c.layout(), map[string]string{"moved": "c1", "other": "a1"}) {
		t.Errorf("the layout is %v", c.layout())
	}
}

func TestAWorkspaceReturnsToWhereTheFirstDrainFoundIt(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.add("acme", "a1", "")
	for _, name := range []string{"a1", "a2"} {
		c.begin(machine(name))
		c.run(machine(name), always)
	}
	for _, name := range []string{"a1", "a2"} {
		c.apply(state.UndoDrain, state.DrainBody{DrainTarget: machine(name)})
		if c.run(machine(name), always); c.layout()["acme"] != "a1" {
			t.Errorf("after the undrain of %s, the layout is %v", name, c.layout())
		}
	}
}

func TestADrainEndsWithItsTarget(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.apply(state.CreateRegion, state.Region{ID: "us", Etcd: []string{"etcd:2379"}})
	c.apply(state.CreateCell, state.Cell{ID: "us-1", Region: "us"})
	c.begin(state.DrainTarget{Kind: state.DrainCell, Target: "us-1"})
	c.apply(state.DeleteCell, state.DeleteBody{ID: "us-1"})
	if c.apply(state.CreateCell, state.Cell{ID: "us-1", Region: "us"}); c.s.CellDrained("us-1") {
		t.Error("a new cell has inherited the drain")
	}
}
