package upgrade_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"parley/controlplane/state"
	"parley/controlplane/upgrade"
	"parley/internal/auth/machinerole"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
)

func TestOrder(t *testing.T) {
	t.Parallel()
	replica := func(name, cell string) state.Machine {
		return state.Machine{Name: name, Roles: machinerole.Cell, Cell: cell}
	}
	machines := []state.Machine{
		{Name: "busy", Control: "busy"},
		{Name: "cell", Roles: machinerole.Cell},
		{Name: "edge", Roles: machinerole.Edge},
		{Name: "idle", Control: "idle"},
		{Name: "leader", Control: "control-1"},
		{Name: "witness", Control: "witness", Witness: true},
		replica("a-r1", "a"), replica("a-r2", "a"), replica("b-r1", "b"), replica("c-r1", "c"),
	}
	layout := upgrade.Layout{Leader: "control-1", Primaries: map[string]int{"busy": 3}, StandbyIn: map[string][]string{"a": {"b"}, "b": {"c", "idle"}}}
	for rollback, want := range map[bool]string{
		false: "witness idle busy leader cell c-r1 b-r1 a-r1 a-r2 edge",
		true:  "edge c-r1 b-r1 a-r1 a-r2 cell witness idle busy leader",
	} {
		names := collect.Map(upgrade.Order(machines, layout, rollback), func(m state.Machine) string { return m.Name })
		if got := strings.Join(names, " "); got != want {
			t.Errorf("rollback %v: got %s, want %s", rollback, got, want)
		}
	}
}

func machine(name, running, installed string) upgrade.Machine {
	return upgrade.Machine{Name: name, Control: name, Builds: &machinev1.GetBuildsResponse{
		Running: &machinev1.Build{Version: running}, Installed: &machinev1.Build{Version: installed},
	}}
}

func TestPlan(t *testing.T) {
	t.Parallel()
	otherProtocol, old, down := machine("b", "1.9.0", "1.10.0"), upgrade.Machine{Unsupported: true, Excluded: true}, upgrade.Machine{Excluded: true}
	otherProtocol.Builds.Installed.Protocols, old.Name, down.Name = map[string]int32{"link": 2}, "b", "b"
	for name, c := range map[string]struct {
		a, b             upgrade.Machine
		to               string
		version, blocker string
		rollback         bool
	}{
		"versions are compared as numbers":   {a: machine("a", "1.9.0", "1.10.0"), b: machine("b", "1.10.0", "1.10.0"), version: "1.10.0"},
		"a release candidate is older":       {a: machine("a", "2.0.0", "2.0.0-rc.1"), b: down, version: "2.0.0-rc.1", rollback: true},
		"nothing to do":                      {a: machine("a", "1.9.0", "1.9.0"), b: machine("b", "1.9.0", "1.9.0")},
		"containers with different images":   {a: machine("a", "1.9.0", "1.9.0"), b: machine("b", "2.0.0", "2.0.0"), blocker: "a: it has 1.9.0"},
		"another version than the requested": {a: machine("a", "1.9.0", "2.0.0"), b: down, to: "3.0.0", blocker: "install 3.0.0"},
		"other protocols":                    {a: machine("a", "1.9.0", "1.10.0"), b: otherProtocol, version: "1.10.0", blocker: "protocol"},
		"an old control node could lead":     {a: machine("a", "1.9.0", "2.0.0"), b: old, version: "2.0.0", blocker: "b: it runs a release"},
	} {
		p := upgrade.Plan(upgrade.Cluster{Machines: []upgrade.Machine{c.a, c.b}}, &controlv1.StartUpgradeRequest{Version: c.to})
		blockers := strings.Join(p.GetBlockers(), "\n")
		if p.GetVersion() != c.version || p.GetRollback() != c.rollback || (blockers == "") != (c.blocker == "") || !strings.Contains(blockers, c.blocker) {
			t.Errorf("%s: got %v", name, p)
		}
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	type process = machinev1.GetProcessResponse
	type poll struct {
		second  int
		process *process
		want    upgrade.Step
	}
	healthy := &process{Id: "new", Version: "2"}
	for name, polls := range map[string][]poll{
		"the request is repeated until it stops": {{0, &process{Id: "old"}, upgrade.Request}, {1, &process{Id: "old", Stopping: true}, upgrade.Wait}},
		"silence":                                {{0, nil, upgrade.Wait}, {59, nil, upgrade.Wait}, {61, nil, upgrade.Fail}},
		"a long migration":                       {{0, nil, upgrade.Wait}, {500, &process{Id: "new", Version: "2", Starting: true}, upgrade.Wait}},
		"a crash loop":                           {{0, healthy, upgrade.Wait}, {3, &process{Id: "newer", Version: "2"}, upgrade.Fail}},
		"the old version again":                  {{0, &process{Id: "new", Version: "1"}, upgrade.Fail}},
		"a failed check restarts the healthy time": {
			{0, healthy, upgrade.Wait},
			{9, &process{Id: "new", Version: "2", NotReady: "no disk"}, upgrade.Wait},
			{11, healthy, upgrade.Wait},
			{21, healthy, upgrade.CheckCluster},
		},
	} {
		u := state.Upgrade{Version: "2", MinHealthyTime: 10e6, Current: state.UpgradeRestart{Machine: "a", OldProcess: "old", NewProcess: "new"}}
		var w upgrade.Watch
		for _, p := range polls {
			if got, reason := w.Next(u, p.process, false, time.Unix(int64(p.second), 0)); got != p.want {
				t.Errorf("%s, at %d s: got step %d (%s), want %d", name, p.second, got, reason, p.want)
			}
		}
	}
}

func TestUnsettled_ToleratesOnlyKnownProblems(t *testing.T) {
	t.Parallel()
	u := state.Upgrade{Pending: []string{"a"}, KnownProblems: []string{"machine b is down"}}
	h := &controlv1.GetHealthResponse{
		Nodes: []*controlv1.Node{{Name: "a", Health: "up"}, {Name: "b", Health: "down"}}, Problems: []string{"machine b is down; start it"},
	}
	if reason := upgrade.Unsettled(u, h); reason != "" {
		t.Errorf("got %q for a known problem", reason)
	}
	h.Protection = &controlv1.Protection{NotReady: 1, Unprotected: []*controlv1.UnprotectedWorkspace{{Slug: "acme"}}}
	if reason := upgrade.Unsettled(u, h); !strings.Contains(reason, "no ready standby") {
		t.Errorf("got %q for a standby that is not ready", reason)
	}
	h.Problems = append(h.Problems, "cell a is degraded: it is slow")
	if reason := upgrade.Unsettled(u, h); !slices.Contains(h.GetProblems()[1:], reason) {
		t.Errorf("got %q for a new problem", reason)
	}
}
