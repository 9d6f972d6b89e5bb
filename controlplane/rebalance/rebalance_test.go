package rebalance_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
	"parley/placement"
	"parley/regions"
)

// withConnections returns a cluster whose workspaces are in cell a, and have the connections that the map holds at the time.
func withConnections(t *testing.T, connections map[string]int, otherCells ...string) *cluster {
	t.Helper()
	c := newCluster(t, append(otherCells, "a")...)
	for id := range connections {
		c.addWorkspace(id, "a")
	}
	c.load = func(id string) regions.TopWorkspace { return regions.TopWorkspace{Connections: connections[id]} }
	return c
}

// overloaded returns a cluster in which only the move of workspace hot to cell b is needed.
func overloaded(t *testing.T) (*cluster, map[string]int) {
	t.Helper()
	connections := map[string]int{"hot": 6000, "pinned": 6000}
	c := withConnections(t, connections, "b")
	c.apply("", state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: "pinned", Pin: new("a")})
	return c, connections
}

func expect(t *testing.T, when string, got []*attempt, want ...string) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: got the moves %v, want %v", when, got, want)
	}
}

func TestBegin_WaitsForALastingLoad(t *testing.T) {
	t.Parallel()
	connections := map[string]int{"hot": 0, "other": 4000}
	c := withConnections(t, connections, "b")
	expect(t, "light load", c.run(5*time.Minute))
	connections["hot"] = 1_000_000
	c.run(27 * time.Second)
	connections["hot"] = 0
	c.run(5 * time.Minute)
	expect(t, "a burst", c.begun)
	connections["hot"] = 3900
	expect(t, "a lasting load", c.run(33*time.Second), "hot to b")
	expect(t, "during and after the move", c.run(3*time.Hour))
}

// The first report of a new load covers only a part of it, and is the first to count. A plan must not rely on that value.
func TestBegin_WaitsForTheFullSizeOfANewLoad(t *testing.T) {
	t.Parallel()
	for _, first := range []int{0, 2400, 3500, 6000} {
		connections := map[string]int{"hot": 0, "other": 3000}
		c := withConnections(t, connections, "b", "c")
		c.run(time.Minute)
		connections["hot"] = first
		c.step()
		connections["hot"] = 6000
		expect(t, fmt.Sprint("after a first report of ", first), c.run(time.Minute), "hot to b")
	}
}

func TestBegin_Holds(t *testing.T) {
	t.Parallel()
	machine := func(m state.Machine) func(*cluster) {
		return func(c *cluster) { c.Machines["x"], c.Machines["y"] = m, state.Machine{} }
	}
	policy := func(p state.Policy) func(*cluster) {
		return func(c *cluster) { c.apply("", state.SetPolicy, state.PolicyBody{Policy: p}) }
	}
	for name, hold := range map[string]func(*cluster){
		"turned off":                    policy(state.Policy{}),
		"outside the windows":           policy(state.Policy{Automatic: true, Windows: []string{"22:00-23:00"}}),
		"a machine has another build":   machine(state.Machine{Build: "0.4.0"}),
		"a machine is stopping":         machine(state.Machine{Name: "x", Stopping: true}),
		"a cell has another version":    func(c *cluster) { c.versions["b"] = "0.4.0" },
		"the target is evacuated":       func(c *cluster) { c.conditions["b"] = "evacuated" },
		"the source is evacuated":       func(c *cluster) { c.conditions["a"] = "evacuated" },
		"the source is cordoned":        func(c *cluster) { c.conditions["a"] = placement.Cordoned },
		"the target is degraded":        func(c *cluster) { c.Health.Verdicts = map[string]state.Verdict{"b": {State: state.Degraded}} },
		"the target is a named standby": func(c *cluster) { c.protect("hot", "b", state.StandbyNamed) },
		"the standby is not ready": func(c *cluster) {
			c.protect("hot", "b", state.StandbyAuto)
			c.apply("", state.StandbyDegraded, state.StepsBody{Steps: []state.Step{{ID: "hot", Standby: c.Replication["hot"].Standby.ID}}})
		},
	} {
		c, _ := overloaded(t)
		hold(c)
		expect(t, name, c.run(10*time.Minute))
	}
	c, _ := overloaded(t)
	c.protect("hot", "b", state.StandbyAuto)
	expect(t, "nothing holds it", c.run(time.Minute), "hot to b")
}

// An overload can degrade the standby, which must not keep the workspace from leaving.
func TestBegin_MovesAThrottledWorkspaceWhoseStandbyIsDegraded(t *testing.T) {
	t.Parallel()
	c := withConnections(t, map[string]int{"hot": 0, "light": 0}, "b", "c")
	c.protect("hot", "c", state.StandbyNamed)
	c.apply("", state.StandbyDegraded, state.StepsBody{Steps: []state.Step{{ID: "hot", Standby: c.Replication["hot"].Standby.ID}}})
	c.load = func(id string) regions.TopWorkspace {
		if id == "hot" {
			return regions.TopWorkspace{Usage: regions.Usage{RequestsPerS: 900, Cost: regions.Cost{Read: 4}, Throttled: 1}}
		}
		return regions.TopWorkspace{Usage: regions.Usage{RequestsPerS: 20, Cost: regions.Cost{Read: 0.1}}}
	}
	expect(t, "at first", c.run(18*time.Second))
	expect(t, "after 20 s", c.run(3*time.Second), "hot to b")
}

func TestBegin_RespectsAnOperator(t *testing.T) {
	t.Parallel()
	c, _ := overloaded(t)
	c.move("ada", "hot", "b")
	c.move("ada", "hot", "a")
	expect(t, "after the operator's move", c.run(59*time.Minute))
	c.fate = func(rebalance.Action) fate { return stalls }
	expect(t, "an hour later", c.run(2*time.Minute), "hot to b")
	c.advance("hot", "cancelled by ada", migration.Aborted)
	expect(t, "after the operator has canceled that", c.run(59*time.Minute))
}

func TestBegin_DoesNotMoveBackForADay(t *testing.T) {
	t.Parallel()
	c, connections := overloaded(t)
	c.period = 30 * time.Second
	expect(t, "at first", c.run(2*time.Minute), "hot to b")
	c.addWorkspace("new", "b")
	c.apply("", state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: "new", Pin: new("b")})
	connections["new"], connections["pinned"] = 6000, 0
	c.failOver()
	expect(t, "the load has shifted", c.run(23*time.Hour))
	expect(t, "a day later", c.run(2*time.Hour), "hot to a")
}

func TestPaused_UntilWorkspacesHaveReturnedToARestartedMachine(t *testing.T) {
	t.Parallel()
	c := withConnections(t, map[string]int{"handed-over": 6000, "other": 6000}, "b")
	c.move("ada", "handed-over", "b")
	c.protect("handed-over", "a", state.StandbyAuto)
	c.move(leader.HandOverActor("b"), "handed-over", "a")
	expect(t, "after the handover", c.run(time.Minute))
	if why := rebalance.Paused(c.State, nil, c.now); !strings.Contains(why, "returning") {
		t.Errorf("paused because %q", why)
	}
	expect(t, "the workspace has not returned", c.run(2*time.Minute), "other to b")
}

func TestBegin_RetriesWithBackoffUnderANewLeader(t *testing.T) {
	t.Parallel()
	c, _ := overloaded(t)
	c.fate = func(rebalance.Action) fate { return fails }
	for range 40 {
		c.run(5 * time.Minute)
		c.failOver()
	}
	var delays []int
	for i := 1; i < len(c.begun); i++ {
		delays = append(delays, int(c.begun[i].at.Sub(c.begun[i-1].at).Minutes()))
	}
	if want := []int{1, 2, 4, 8, 16, 32, 60, 60}; !slices.Equal(delays, want) {
		t.Errorf("retried after %v minutes, want %v", delays, want)
	}
}

func TestBegin_AFailingWorkspaceDoesNotBlockTheOthers(t *testing.T) {
	t.Parallel()
	for _, bad := range []fate{fails, stalls, refused} {
		c := withConnections(t, map[string]int{"bad": 5000, "good": 5100}, "b")
		c.fate = func(a rebalance.Action) fate { return map[topology.WorkspaceID]fate{"bad": bad}[a.Workspace] }
		c.run(time.Hour)
		if at := c.Workspaces["good"].Cell; at != "b" || len(c.begun) > 2 || len(c.view.Failures()) > 0 {
			t.Errorf("fate %d: the other workspace is in %s after %v, with the failures %v", bad, at, c.begun, c.view.Failures())
		}
	}
}

func TestBegin_AvoidsAFailingTarget(t *testing.T) {
	t.Parallel()
	c := withConnections(t, map[string]int{"w1": 3000, "w2": 3000, "w3": 3000, "w4": 3000}, "b", "c")
	c.fate = func(a rebalance.Action) fate { return map[topology.CellID]fate{"b": fails}[a.To] }
	c.run(time.Hour)
	if n, _ := c.PlacedIn("c"); n == 0 || len(c.begun) > 10 {
		t.Errorf("%d workspaces are in the working cell after %v", n, c.begun)
	}
}

func TestFailures_LastUntilTheCauseIsGone(t *testing.T) {
	t.Parallel()
	for name, cure := range map[string]func(*cluster, map[string]int){
		"a retry succeeds": func(c *cluster, _ map[string]int) {
			c.fate = func(rebalance.Action) fate { return succeeds }
			c.run(time.Hour)
		},
		"the load falls": func(_ *cluster, connections map[string]int) { connections["hot"], connections["pinned"] = 100, 100 },
		"a manual move":  func(c *cluster, _ map[string]int) { c.move("ada", "hot", "b") },
		"turned off":     func(c *cluster, _ map[string]int) { c.apply("", state.SetPolicy, state.PolicyBody{}) },
	} {
		c, connections := overloaded(t)
		c.fate = func(rebalance.Action) fate { return fails }
		if c.run(5 * time.Minute); len(c.view.Failures()) > 0 {
			t.Fatalf("early failures: %v", c.view.Failures())
		}
		c.run(time.Minute)
		c.failOver()
		for range 500 { // includes retries
			c.step()
			if f := c.view.Failures(); len(f) != 1 || f[0].Cell != "a" || f[0].Slug != "hot" || f[0].Why != "the target is too slow" {
				t.Fatalf("%s: failures: %v", c.now, f)
			}
		}
		cure(c, connections)
		if c.run(time.Minute); len(c.view.Failures()) > 0 {
			t.Errorf("%s: the failures remain: %v", name, c.view.Failures())
		}
	}
}

// withBusyStandbys returns a cluster in which cell b has the standbys of the pinned workspaces in cells a and d.
func withBusyStandbys(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, "a", "b", "c", "d")
	for _, w := range []struct {
		id, cell string
		mode     state.StandbyMode
	}{{"auto", "a", state.StandbyAuto}, {"named", "d", state.StandbyNamed}} {
		c.addWorkspace(w.id, w.cell)
		c.apply("", state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w.id, Pin: &w.cell})
		c.protect(w.id, "b", w.mode)
	}
	c.load = func(string) regions.TopWorkspace { return regions.TopWorkspace{PostsPerS: 200} }
	return c
}

func TestBegin_MovesAStandby(t *testing.T) {
	t.Parallel()
	c := withBusyStandbys(t)
	expect(t, "at first", c.run(6*time.Second), "standby of auto to c")
	if r := c.Replication["auto"]; r.Standby.Cell != "b" || !r.Standby.Ready() || r.Replacement.Cell != "c" {
		t.Errorf("during the move: %+v", r)
	}
	expect(t, "later", c.run(3*time.Hour))
	if r := c.Replication["auto"]; r.Standby.Cell != "c" || r.Policy.Mode != state.StandbyAuto {
		t.Errorf("after the move: %+v", r)
	}
}

func TestCancel_AStalledStandbyMoveIsRetriedAndReported(t *testing.T) {
	t.Parallel()
	c := withBusyStandbys(t)
	c.fate = func(rebalance.Action) fate { return stalls }
	c.run(19 * time.Minute)
	c.failOver()
	c.run(time.Minute)
	expect(t, "after three timeouts", c.begun, slices.Repeat([]string{"standby of auto to c"}, 3)...)
	if f, r := c.view.Failures(), c.Replication["auto"]; len(f) != 1 || !f[0].Standby || r.Replacement.Cell != "" || !r.Standby.Ready() {
		t.Errorf("got the failures %v and the copies %+v", f, r)
	}
}

func TestCancel_AMoveOutOfOrIntoAStoppingCell(t *testing.T) {
	t.Parallel()
	for _, cell := range []string{"a", "b"} {
		c, _ := overloaded(t)
		c.run(6 * time.Second)
		c.conditions[cell] = "stopping"
		c.step()
		if m, _ := c.MoveOf("hot"); m.Phase != migration.Aborted || !strings.Contains(m.Why, "cell "+cell+" is stopping") {
			t.Errorf("cell %s: %+v", cell, m)
		}
	}
}

func TestCancel_SparesAMoveThatAdvances(t *testing.T) {
	t.Parallel()
	c, _ := overloaded(t)
	c.run(6 * time.Second)
	for minute := range int64(60) {
		view := c.rebalancer.View(c.State, rebalance.Cluster{Placement: c.placement(), Now: c.now.Add(time.Duration(minute) * time.Minute)})
		if canceled := len(view.Cancel(func(rebalance.Move) int64 { return min(minute, 30) })) > 0; canceled != (minute >= 35) {
			t.Fatalf("minute %d: canceled is %t", minute, canceled)
		}
	}
}

// A cell measures sizes only every few minutes, so the target does not report a workspace's data at first.
func TestPlan_DataFollowsAMove(t *testing.T) {
	t.Parallel()
	c := withConnections(t, map[string]int{"w1": 0, "w2": 0}, "b")
	c.load = func(id string) regions.TopWorkspace {
		return regions.TopWorkspace{BytesStored: map[string]int64{"a": 200 << 30}[c.Workspaces[id].Cell]}
	}
	c.run(10 * time.Minute)
	if p := c.view.Plan(10); len(c.begun) != 1 || p.Cells[0].Before != 1 || p.Cells[1].Before != 1 {
		t.Errorf("after %v, the plan is %+v", c.begun, p)
	}
}
