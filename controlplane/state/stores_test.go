package state_test

import (
	"bytes"
	"strings"
	"testing"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/migration"
)

// movedTo returns a state in which the move of workspace "one" from cell a to cell c has gone
// through the given phases, and a function that applies further entries.
func movedTo(t *testing.T, phases ...migration.Phase) (*state.State, func(state.Type, any) error) {
	t.Helper()
	s := begun(t)
	apply := func(typ state.Type, body any) error { return s.Apply(s.Index+1, entry(t, typ, body)) }
	errs := []error{apply(state.Activate, state.ActivateBody{ID: w1, Epoch: 1}), apply(state.BeginMove, state.MoveBody{ID: w1, To: "c"})}
	number := s.Index
	for _, p := range phases {
		errs = append(errs, apply(state.AdvanceMove, migration.Advance{Workspace: w1, Number: number, To: p}))
	}
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
	return s, apply
}

// TestRemoveLostCell_InEveryPhase removes the source and the target of a move in each phase. The
// result must equal the state that a node rebuilds from its snapshot.
func TestRemoveLostCell_InEveryPhase(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		phases      []migration.Phase
		owner, copy string
	}{
		{nil, "a", "c"},
		{[]migration.Phase{migration.Switching}, "a", "c"},
		{[]migration.Phase{migration.Aborted}, "a", "c"},
		{[]migration.Phase{migration.Switching, migration.Committed}, "c", "a"},
		{[]migration.Phase{migration.Switching, migration.Committed, migration.Moved}, "c", "a"},
	} {
		for _, cell := range []string{"a", "c"} {
			s, apply := movedTo(t, tc.phases...)
			losses, lost := s.LossesOf(cell), cell == tc.owner
			if lost != (len(losses.Workspaces) == 1) || lost != (len(losses.Copies) == 1 && losses.Copies[0].Cell == tc.copy) || len(losses.Moves) != 1 {
				t.Fatalf("%v, cell %s: losses %+v", tc.phases, cell, losses)
			}
			epoch := s.Workspaces[w1].Epoch
			if err := apply(state.RemoveLostCell, state.RemoveLostCellBody{ID: cell, Losses: losses.ID(), DeleteCopies: true, Store: "1-2"}); err != nil {
				t.Fatalf("%v, cell %s: %v", tc.phases, cell, err)
			}
			_, kept := s.Workspaces[w1]
			m, _ := s.MoveOf(w1)
			if kept == lost || lost != (s.Deleted[w1].Epoch > epoch) || m.Active() || len(s.Retired[cell].Stores) != 1 {
				t.Errorf("%v, cell %s: workspace kept %t, tombstone %+v, move %s, retired %v", tc.phases, cell, kept, s.Deleted[w1], m.Phase, s.Retired)
			}
			var snapshot bytes.Buffer
			if err := s.Write(&snapshot); err != nil {
				t.Fatal(err)
			}
			restored, err := state.Read(&snapshot)
			if err != nil {
				t.Fatalf("%v, cell %s: %v", tc.phases, cell, err)
			}
			same(t, "after a snapshot", s, restored)
		}
	}
}

func TestRemoveLostCell_Refusals(t *testing.T) {
	t.Parallel()
	yes := true
	for want, tc := range map[string]struct {
		before state.Type
		with   any
		copies bool
	}{
		"is not the confirmed one":  {state.CreateWorkspace, workspace(w2, "two", "c", ""), true},
		"cell c is protected":       {state.UpdateCell, state.UpdateCellBody{ID: "c", Protected: &yes}, true},
		"protected workspace one":   {state.UpdateWorkspace, state.UpdateWorkspaceBody{ID: w1, Protected: &yes}, true},
		"cell a still holds a copy": {state.Note, state.NoteBody{}, false},
	} {
		s, apply := movedTo(t, migration.Switching, migration.Committed, migration.Moved)
		confirmed := s.LossesOf("c").ID()
		if err := apply(tc.before, tc.with); err != nil {
			t.Fatal(err)
		}
		unchanged := s.Clone()
		err := apply(state.RemoveLostCell, state.RemoveLostCellBody{ID: "c", Losses: confirmed, DeleteCopies: tc.copies})
		if err == nil || !strings.Contains(problem.Show(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		unchanged.Index = s.Index
		same(t, "after a refusal", unchanged, s)
	}
}

// TestRestoreKeepsTheRemovalOfALostCell restores a snapshot in which the removed cell still has two
// workspaces. One was moved away before the removal.
func TestRestoreKeepsTheRemovalOfALostCell(t *testing.T) {
	t.Parallel()
	now, _ := movedTo(t)
	move := now.Index
	applyNext(t, now, state.CreateWorkspace, workspace(w2, "two", "a", ""))
	applyNext(t, now, state.Note, state.NoteBody{Store: &state.StoreBody{Cell: "a", Store: "1-2"}})
	s := reloaded(t, now)
	for _, p := range []migration.Phase{migration.Switching, migration.Committed, migration.Moved} {
		applyNext(t, now, state.AdvanceMove, migration.Advance{Workspace: w1, Number: move, To: p})
	}
	applyNext(t, now, state.RemoveLostCell, state.RemoveLostCellBody{ID: "a", Losses: now.LossesOf("a").ID(), Store: "1-2"})

	s.PrepareRestore(now, "O1", 1)
	s = reloaded(t, s)
	if _, back := s.Cells["a"]; back || len(s.Retired["a"].Stores) != 1 || len(s.Owed("a")) > 0 {
		t.Errorf("cells %v, retired %v, pending deletions %v", s.Cells, s.Retired, s.Owed("a"))
	}
	if len(s.Workspaces) != 1 || s.Workspaces[w1].Cell != "c" {
		t.Errorf("workspaces %+v", s.Workspaces)
	}
}
