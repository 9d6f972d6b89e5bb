package state_test

import (
	"bytes"
	"strings"
	"testing"

	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/migration"
)

// TestMoves applies the log entries that move a workspace between cells and checks which operations
// each phase rejects.
func TestMoves(t *testing.T) {
	t.Parallel()
	s := begun(t)
	next := s.Index
	apply := func(typ state.Type, body any) error {
		next++
		return s.Apply(next, entry(t, typ, body))
	}
	do := func(typ state.Type, body any) {
		t.Helper()
		if err := apply(typ, body); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(what string, kind problem.Kind, says string, err error) {
		t.Helper()
		if !problem.Is(err, kind) || !strings.Contains(problem.Show(err), says) {
			t.Errorf("%s: %v", what, err)
		}
	}
	places := func(want string) {
		t.Helper()
		place := func(c string) string {
			n, groups := s.PlacedIn(c)
			return c + strings.Repeat("+", n) + strings.Join(groups, "")
		}
		if got := place("a") + place("c"); got != want {
			t.Errorf("got placements %s, want %s", got, want)
		}
	}

	refused("before its cell has opened it", problem.Conflict, "creating", apply(state.BeginMove, state.MoveBody{ID: w1, To: "c"}))
	do(state.Activate, state.ActivateBody{ID: w1, Epoch: 1})
	refused("to a cordoned cell", problem.Unavailable, `"b" is not accepting workspaces`, apply(state.BeginMove, state.MoveBody{ID: w1, To: "b"}))
	refused("to where it is", problem.Conflict, "already", apply(state.BeginMove, state.MoveBody{ID: w1, To: "a"}))

	do(state.BeginMove, state.MoveBody{ID: w1, To: "c", Actor: "me"})
	first := next
	advance := func(m uint64, to migration.Phase) error {
		return apply(state.AdvanceMove, migration.Advance{Workspace: w1, Number: m, To: to})
	}
	places("a+gc+g")
	refused("twice", problem.Conflict, "is already being moved to cell c", apply(state.BeginMove, state.MoveBody{ID: w1, To: "c"}))
	refused("deleted meanwhile", problem.Conflict, "parley migration cancel", apply(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: w1}))
	refused("committed before the switch", problem.Conflict, "copying", advance(first, migration.Committed))
	if err := advance(first, migration.Aborted); err != nil {
		t.Fatal(err)
	}
	places("a+gc")
	refused("committed after all", problem.Conflict, "aborted", advance(first, migration.Committed))
	if err := advance(first, migration.Stayed); err != nil {
		t.Fatal(err)
	}

	later := migration.Pace{AheadUntil: 1 << 60}
	do(state.AheadMove, state.MoveBody{ID: w1, To: "c", Pace: later})
	waiting := next
	refused("twice, though it waits for an operator", problem.Conflict, "already being moved to cell c by move", apply(state.AheadMove, state.MoveBody{ID: w1, To: "c", Pace: later}))
	do(state.CreateCell, state.Cell{ID: "d", Region: "eu"})
	do(state.BeginMove, state.MoveBody{ID: w1, To: "d"})
	places("a+gc")
	if m := s.Moves[waiting]; m.Phase != migration.Aborted || !strings.Contains(m.Why, "to cell d took its place") {
		t.Errorf("superseded move: %+v", m)
	}
	other := next
	for _, err := range []error{advance(other, migration.Aborted), advance(other, migration.Stayed), advance(waiting, migration.Stayed)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	do(state.AheadMove, state.MoveBody{ID: w1, To: "c", Pace: later})
	do(state.TuneMove, migration.Tune{Number: next, AheadUntil: new(int64)})
	second := next - 1
	for _, p := range []migration.Phase{migration.Switching, migration.Committed, migration.Moved} {
		if err := advance(second, p); err != nil {
			t.Fatal(err)
		}
	}
	places("ac+g")
	if w := s.Workspaces[w1]; w.Cell != "c" || w.Epoch != 2 || w.Generation != second || w.State != state.WorkspaceActive {
		t.Errorf("workspace after the move: %+v", w)
	}
	refused("the old cell", problem.Conflict, "parley migration finalize", apply(state.DeleteCell, state.DeleteBody{ID: "a"}))
	read, err := state.Read(bytes.NewReader(saved(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	same(t, "the snapshot", s, read)

	do(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: w1})
	if !s.Moves[second].Drop {
		t.Error("the source cell keeps its copy of a deleted workspace")
	}
}

func TestMoves_PossibleActions(t *testing.T) {
	t.Parallel()
	s := begun(t)
	do := func(typ state.Type, body any) uint64 {
		t.Helper()
		if err := s.Apply(s.Index+1, entry(t, typ, body)); err != nil {
			t.Fatal(err)
		}
		return s.Index
	}
	complete := func(number uint64) {
		t.Helper()
		for _, p := range []migration.Phase{migration.Switching, migration.Committed, migration.Moved} {
			do(state.AdvanceMove, migration.Advance{Workspace: w1, Number: number, To: p})
		}
	}
	check := func(when string, number uint64, finalize, moveBack bool) {
		t.Helper()
		if m := s.Moves[number]; s.CanFinalize(m) != finalize || s.CanMoveBack(m) != moveBack {
			t.Errorf("%s: got finalize %t and move back %t", when, s.CanFinalize(m), s.CanMoveBack(m))
		}
	}
	do(state.Activate, state.ActivateBody{ID: w1, Epoch: 1})
	away := do(state.BeginMove, state.MoveBody{ID: w1, To: "c"})
	check("while copying", away, false, false)
	complete(away)
	check("after the move", away, true, true)
	back := do(state.BeginMove, state.MoveBody{ID: w1, To: "a"})
	check("during the move back", away, false, false)
	complete(back)
	check("after the move back", away, false, false)
	check("the move back", back, true, true)
	do(state.DropMove, migration.Advance{Workspace: w1, Number: back})
	check("after finalizing", back, false, true)
	do(state.SetCellState, state.CellStateBody{ID: "c", State: state.CellCordoned})
	check("with a cordoned source", back, false, false)
}
