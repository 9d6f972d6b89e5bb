package state_test

import (
	"bytes"
	"strings"
	"testing"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/migration"
)

// begunActive returns the state from begun with its workspace activated.
func begunActive(t *testing.T) (s *state.State, apply func(typ state.Type, body any) error) {
	t.Helper()
	s = begun(t)
	next := s.Index
	apply = func(typ state.Type, body any) error {
		next++
		return s.Apply(next, entry(t, typ, body))
	}
	if err := apply(state.Activate, state.ActivateBody{ID: w1, Epoch: 1}); err != nil {
		t.Fatal(err)
	}
	return s, apply
}

func TestUpdates_KeepOmittedFields(t *testing.T) {
	t.Parallel()
	s, apply := begunActive(t)
	yes := true
	for _, do := range []error{
		apply(state.UpdateRegion, state.UpdateRegionBody{ID: "eu", Etcd: []string{"h:1", "h:2"}}),
		apply(state.UpdateCell, state.UpdateCellBody{ID: "a", Labels: map[string]string{"rack": "b"}}),
		apply(state.UpdateCell, state.UpdateCellBody{ID: "a", Protected: &yes}),
		apply(state.UpdateCell, state.UpdateCellBody{ID: "a", Capacity: &state.Capacity{Workspaces: 1}}),
		apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Residency: []string{"eu"}}),
		apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Pin: new("a")}),
		apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, AntiAffinity: new("h"), Protected: &yes}),
	} {
		if do != nil {
			t.Fatal(do)
		}
	}
	if r := s.Regions["eu"]; strings.Join(r.Etcd, " ") != "h:1 h:2" {
		t.Errorf("region: %+v", r)
	}
	if c := s.Cells["a"]; c.Labels["rack"] != "b" || !c.Protected || c.Capacity.Workspaces != 1 || c.Region != "eu" || c.State != state.CellActive {
		t.Errorf("cell: %+v", c)
	}
	w := s.Workspaces[w1]
	if w.Name != "one" || strings.Join(w.Residency, " ") != "eu" || w.Pin != "a" || w.AntiAffinity != "h" || !w.Protected || w.State != state.WorkspaceActive {
		t.Errorf("workspace: %+v", w)
	}
	if n, groups := s.PlacedIn("a"); n != 1 || strings.Join(groups, " ") != "h" {
		t.Errorf("in its cell: %d, %v", n, groups)
	}
	text := saved(t, s)
	again, err := state.Read(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	same(t, "by way of a snapshot", s, again)
}

// A rename reaches the workspace's cell, even during a move.
func TestUpdateWorkspace_RenameReachesTheCell(t *testing.T) {
	t.Parallel()
	s, apply := begunActive(t)
	testutil.Must(t, apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Name: new("Acme")}))
	if ws := s.Creating("a"); len(ws) != 1 || ws[0].Name != "Acme" || ws[0].State != state.WorkspaceActive {
		t.Fatalf("pending updates for cell a: %v", ws)
	}
	testutil.Must(t, apply(state.Activate, state.ActivateBody{ID: w1, Epoch: 1}))
	if ws := s.Creating("a"); len(ws) != 0 {
		t.Fatalf("cell a still has pending updates: %v", ws)
	}
	testutil.Must(t, apply(state.BeginMove, state.MoveBody{ID: w1, To: "c"}))
	m, _ := s.MoveOf(w1)
	testutil.Must(t, apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Name: new("Acme & Co")}))
	testutil.Must(t, apply(state.Activate, state.ActivateBody{ID: w1, Epoch: 1}))
	for _, to := range []migration.Phase{migration.Switching, migration.Committed} {
		testutil.Must(t, apply(state.AdvanceMove, migration.Advance{Workspace: w1, Number: m.Number, To: to}))
	}
	if ws := s.Creating("c"); len(ws) != 1 || ws[0].Name != "Acme & Co" {
		t.Errorf("pending updates for cell c: %v", ws)
	}
}

func TestUpdates_RejectBadInput(t *testing.T) {
	t.Parallel()
	yes := true
	for name, tc := range map[string]struct {
		first func(apply func(state.Type, any) error) error
		t     state.Type
		body  any
		kind  problem.Kind
		says  string
	}{
		"no such region":             {nil, state.UpdateRegion, state.UpdateRegionBody{ID: "us"}, problem.NotFound, "us"},
		"no etcd":                    {nil, state.UpdateRegion, state.UpdateRegionBody{ID: "eu", Etcd: []string{}}, problem.Invalid, "1 to 9"},
		"no such cell":               {nil, state.UpdateCell, state.UpdateCellBody{ID: "z"}, problem.NotFound, "z"},
		"another version":            {nil, state.UpdateCell, state.UpdateCellBody{ID: "a", Expected: 77}, problem.Precond, "77"},
		"a capacity below zero":      {nil, state.UpdateCell, state.UpdateCellBody{ID: "a", Capacity: &state.Capacity{Connections: -1}}, problem.Invalid, "negative"},
		"a label that breaks tables": {nil, state.UpdateCell, state.UpdateCellBody{ID: "a", Labels: map[string]string{"a": "b\nc"}}, problem.Invalid, "control character"},
		"a capacity below what lives there": {func(apply func(state.Type, any) error) error {
			return apply(state.CreateWorkspace, workspace(w2, "two", "a", ""))
		}, state.UpdateCell, state.UpdateCellBody{ID: "a", Capacity: &state.Capacity{Workspaces: 1}}, problem.Invalid, "has 2 workspaces"},
		"a pin elsewhere":       {nil, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Pin: new("c")}, problem.Conflict, "parley workspace move one --to c"},
		"a pin nowhere":         {nil, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Pin: new("z")}, problem.Invalid, `cell "z" not found`},
		"a residency nowhere":   {nil, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Residency: []string{"us"}}, problem.Invalid, `region "us" not found`},
		"a residency elsewhere": {otherRegion, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Residency: []string{"us"}}, problem.Conflict, "parley workspace move one --to-region us"},
		"a name that is none":   {nil, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Name: new("")}, problem.Invalid, "1 to 80"},
		"a group that is there": {func(apply func(state.Type, any) error) error {
			return apply(state.CreateWorkspace, workspace(w2, "two", "a", "banks"))
		}, state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, AntiAffinity: new("banks")}, problem.Conflict, "another workspace of anti-affinity group"},
		"a protected workspace is deleted": {func(apply func(state.Type, any) error) error {
			return apply(state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Protected: &yes})
		}, state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: w1, CellIsGone: true}, problem.Conflict, "--protected=false"},
		"a protected cell is deleted": {func(apply func(state.Type, any) error) error {
			return apply(state.UpdateCell, state.UpdateCellBody{ID: "c", Protected: &yes})
		}, state.DeleteCell, state.DeleteBody{ID: "c"}, problem.Conflict, "--protected=false"},
		"a window that is none": {nil, state.SetPolicy, state.PolicyBody{Windows: []string{"at night"}}, problem.Invalid, "22:00-06:00"},
		"no headroom at all":    {nil, state.SetPolicy, state.PolicyBody{Headroom: new(1.0)}, problem.Invalid, "0.9"},
		"moves below zero":      {nil, state.SetPolicy, state.PolicyBody{MovesPerHour: -1}, problem.Invalid, "1 to 10000"},
		"a pause that is none":  {nil, state.SetPolicy, state.PolicyBody{PauseMax: 1}, problem.Invalid, "50ms"},
	} {
		s, apply := begunActive(t)
		if tc.first != nil {
			if err := tc.first(apply); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		before := s.Clone()
		err := apply(tc.t, tc.body)
		if !problem.Is(err, tc.kind) || !strings.Contains(problem.Show(err), tc.says) {
			t.Errorf("%s: %v", name, err)
		}
		before.Index = s.Index
		same(t, name, before, s)
	}
}

func otherRegion(apply func(state.Type, any) error) error {
	return apply(state.CreateRegion, state.Region{ID: "us", Etcd: []string{"h:1"}})
}

func TestPolicy(t *testing.T) {
	t.Parallel()
	s, apply := begunActive(t)
	if p := s.Rules(); !p.Automatic || p.MovesPerHour != 20 || p.PauseMax != 2_000_000 {
		t.Errorf("default policy: %+v", p)
	}
	if err := apply(state.SetPolicy, state.PolicyBody{Automatic: true, Headroom: new(0.0)}); err != nil {
		t.Fatal(err)
	}
	set := s.Rules()
	haltOf030 := map[string]any{"automatic": false, "headroom": nil, "halted": "one stayed", "expected": set.Version}
	if err := apply(state.HaltPolicy, haltOf030); err != nil {
		t.Fatal(err)
	}
	if p := s.Rules(); !p.Automatic || p.MovesPerHour != 20 || *p.Headroom != 0 {
		t.Errorf("after a halt: %+v", p)
	}
	if err := apply(state.SetPolicy, state.PolicyBody{Policy: set, Expected: set.Version}); !problem.Is(err, problem.Precond) {
		t.Errorf("setting the policy with the version before the halt, which 0.3.0 rejects: %v", err)
	}
	if err := apply(state.SetPolicy, state.PolicyBody{}); err != nil || s.Rules().Automatic {
		t.Errorf("turned off: %v, %+v", err, s.Rules())
	}
}
