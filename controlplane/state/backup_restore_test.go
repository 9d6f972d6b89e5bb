package state_test

import (
	"bytes"
	"strings"
	"testing"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// restoring is a state with the active workspace "one" in cell a. After each entry, it checks that a
// snapshot reproduces the state with its slots.
type restoring struct {
	*state.State
	t *testing.T
}

func newRestoring(t *testing.T) restoring {
	t.Helper()
	s := restoring{begun(t), t}
	s.must(state.Activate, state.ActivateBody{ID: w1, Epoch: 1})
	return s
}

func (s restoring) must(t state.Type, body any) uint64 {
	s.t.Helper()
	if err := s.Apply(s.Index+1, entry(s.t, t, body)); err != nil {
		s.t.Fatal(err)
	}
	var b bytes.Buffer
	if err := s.Write(&b); err != nil {
		s.t.Fatal(err)
	}
	read, err := state.Read(&b)
	if err != nil {
		s.t.Fatal(err)
	}
	same(s.t, "the snapshot after "+string(t), s.State, read)
	return s.Index
}

func (s restoring) refuses(want string, t state.Type, body any) {
	s.t.Helper()
	before := s.Clone()
	before.Index++
	if err := s.Apply(s.Index+1, entry(s.t, t, body)); err == nil || !strings.Contains(err.Error(), want) {
		s.t.Fatalf("%s: got %v, want an error that mentions %q", t, err, want)
	}
	same(s.t, "the state after a refusal", before, s.State)
}

func restoreRequest(id, slug, cell string) state.RestoreRequest {
	return state.RestoreRequest{ID: id, Slug: slug, Name: slug, Cell: cell, Actor: "root", Replace: true, PointTime: 5, MinEpoch: 40, MinTimeline: 7}
}

func (s restoring) restore(r state.RestoreRequest) cellapi.Assignment {
	s.t.Helper()
	number := s.must(state.BeginWorkspaceRestore, r)
	s.must(state.FinishWorkspaceRestore, state.RestoreStep{ID: r.ID, Number: number})
	s.must(state.EndWorkspaceRestore, state.RestoreStep{ID: r.ID, Number: number})
	s.must(state.CellTold, state.StepsBody{Steps: []state.Step{{ID: r.ID, Version: s.Replication[r.ID].Version, Cell: r.Cell}}})
	a, _ := s.Assignment(r.ID)
	if string(a.Primary) != r.Cell || uint64(a.Generation) != number || !a.Promoted || a.Loss.Cause != cellapi.LossRestore || a.Loss.From != r.PointTime {
		s.t.Fatalf("restore %d ended with the assignment %+v", number, a)
	}
	return a
}

func TestWorkspaceRestore_RaisesEpochAndTimeline(t *testing.T) {
	t.Parallel()
	s := newRestoring(t)
	if a := s.restore(restoreRequest(w2, "two", "c")); a.Epoch != 41 || a.Timeline != 8 {
		t.Errorf("an unknown workspace got epoch %d and timeline %d, want them above the backup's", a.Epoch, a.Timeline)
	}
	if a := s.restore(restoreRequest(w2, "two", "c")); a.Epoch != 42 || a.Timeline != 9 {
		t.Errorf("a second restore got epoch %d and timeline %d, want them above the first one's", a.Epoch, a.Timeline)
	}
	s.must(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: w2, CellIsGone: true})
	s.refuses("deletion", state.BeginWorkspaceRestore, restoreRequest(w2, "two", "c"))
	if a := s.restore(restoreRequest(w2, "two", "a")); a.Epoch != 44 || a.Timeline != 10 {
		t.Errorf("a deleted workspace got epoch %d and timeline %d, want them above its tombstone's", a.Epoch, a.Timeline)
	}
	if f, ok := s.Replication[w2].FormerIn("c"); len(s.Deleted)+len(s.Owed("c")) > 0 || !ok || f.Retained {
		t.Errorf("tombstones %v, former copy %+v; want only a copy to drop", s.Deleted, f)
	}
}

func TestWorkspaceRestore_RetainsTheLiveCopy(t *testing.T) {
	t.Parallel()
	s := newRestoring(t)
	s.restore(restoreRequest(w1, "old-slug", "c"))
	if f, _ := s.Replication[w1].FormerIn("a"); !f.Retained || s.Workspaces[w1].Slug != "one" || s.Workspaces[w1].AntiAffinity != "g" {
		t.Errorf("former copy %+v, workspace %+v", f, s.Workspaces[w1])
	}
	s.refuses("discard-copy", state.BeginWorkspaceRestore, restoreRequest(w1, "one", "a"))
}

func TestWorkspaceRestore_InPlaceReplacesTheStandby(t *testing.T) {
	t.Parallel()
	s := newRestoring(t)
	s.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: w1, Policy: state.StandbyPolicy{Mode: state.StandbyNamed, Cell: "c"}}}})
	for _, step := range []state.Type{state.StandbyJoining, state.StandbyReady} {
		s.must(step, state.StepsBody{Steps: []state.Step{{ID: w1, Version: s.Replication[w1].Version}}})
	}
	s.refuses("has the standby", state.BeginWorkspaceRestore, restoreRequest(w1, "one", "c"))
	number := s.must(state.BeginWorkspaceRestore, restoreRequest(w1, "one", "a"))
	s.refuses("ready standby", state.Failover, state.FailoverBody{From: "a", To: "c", Automatic: true})
	s.must(state.FinishWorkspaceRestore, state.RestoreStep{ID: w1, Number: number})
	if r := s.Replication[w1]; r.Standby.Cell != "" || r.Policy.Cell != "c" || len(r.Former) != 1 || r.Former[0].Cell != "c" {
		t.Errorf("got %+v, want the standby dropped and its policy kept", r)
	}
}

func TestWorkspaceRestore_Refusals(t *testing.T) {
	t.Parallel()
	s := newRestoring(t)
	s.must(state.CreateRegion, state.Region{ID: "us", Etcd: []string{"127.0.0.1:2379"}})
	for want, change := range map[string]func(r *state.RestoreRequest){
		"--replace":     func(r *state.RestoreRequest) { r.Replace = false },
		"expected 3":    func(r *state.RestoreRequest) { r.Expected = 3 },
		"--slug":        func(r *state.RestoreRequest) { r.ID = w2 },
		"not accepting": func(r *state.RestoreRequest) { r.Cell = "b" },
		"not found":     func(r *state.RestoreRequest) { r.Cell = "z" },
		"limit":         func(r *state.RestoreRequest) { r.MinTimeline = 1 << 14 },
		"must stay in":  func(r *state.RestoreRequest) { r.ID, r.Slug, r.Residency = w2, "two", []string{"us"} },
	} {
		r := restoreRequest(w1, "one", "c")
		change(&r)
		s.refuses(want, state.BeginWorkspaceRestore, r)
	}
	s.must(state.BeginMove, state.MoveBody{ID: w1, To: "c"})
	s.refuses("migration cancel", state.BeginWorkspaceRestore, restoreRequest(w1, "one", "a"))
}

func TestWorkspaceRestore_BlocksChangesUntilAborted(t *testing.T) {
	t.Parallel()
	s := newRestoring(t)
	before := s.Workspaces[w1]
	one := state.RestoreStep{ID: w1, Number: s.must(state.BeginWorkspaceRestore, restoreRequest(w1, "one", "c")), Why: "canceled"}
	two := state.RestoreStep{ID: w2, Number: s.must(state.BeginWorkspaceRestore, restoreRequest(w2, "two", "a"))}
	s.refuses("full", state.CreateWorkspace, workspace(w3, "three", "a", ""))
	for entryType, body := range map[state.Type]any{
		state.BeginMove:             state.MoveBody{ID: w1, To: "c"},
		state.DeleteWorkspace:       state.DeleteWorkspaceBody{ID: w1},
		state.DeleteCell:            state.DeleteBody{ID: "c"},
		state.CreateWorkspace:       workspace(w3, "two", "c", ""),
		state.SetStandby:            state.SetStandbyBody{Changes: []state.StandbyChange{{ID: w1, Policy: state.StandbyPolicy{Mode: state.StandbyAuto}}}},
		state.BeginWorkspaceRestore: restoreRequest(w3, "two", "c"),
	} {
		s.refuses("--abort", entryType, body)
	}
	s.must(state.AbortWorkspaceRestore, one)
	s.must(state.AbortWorkspaceRestore, two)
	s.refuses("aborted: canceled", state.FinishWorkspaceRestore, one)
	if after := s.Workspaces[w1]; after.Version != before.Version || after.Epoch != before.Epoch || len(s.Workspaces) != 1 {
		t.Errorf("the aborted restores left %+v", s.Workspaces)
	}
	s.must(state.CreateWorkspace, workspace(w3, "two", "a", ""))
	s.must(state.BeginMove, state.MoveBody{ID: w1, To: "c"})
}
