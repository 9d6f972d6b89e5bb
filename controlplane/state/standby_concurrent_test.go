package state_test

import (
	"bytes"
	"strings"
	"testing"

	"parley/controlplane/state"
	"parley/migration"
)

// newGuarded returns a state in which workspace "one" in cell a has a ready automatic standby in cell u. Cells c and d are free.
func newGuarded(t *testing.T) protected {
	t.Helper()
	p := newProtected(t)
	p.do(state.CreateCell, state.Cell{ID: "d", Region: "us"})
	p.do(state.SetStandby, automaticIn("u"))
	p.do(state.StandbyJoining, p.step(w1, ""))
	p.do(state.StandbyReady, p.step(w1, ""))
	return p
}

func automaticIn(cell string) state.SetStandbyBody {
	return state.SetStandbyBody{Changes: []state.StandbyChange{{ID: w1, Policy: state.StandbyPolicy{Mode: state.StandbyAuto}, Cell: cell}}}
}

func TestConcurrent_AttachesBesideAnOperation(t *testing.T) {
	t.Parallel()
	for begin, body := range map[state.Type]any{
		state.BeginMove:             state.MoveBody{ID: w1, To: "c"},
		state.BeginWorkspaceRestore: restoreRequest(w1, "one", "c"),
	} {
		p := newGuarded(t)
		p.do(begin, body)
		p.refuses("have changed", state.AttachStandby, p.step(w1, "d")) // as in 0.3.0
		p.refuses("have changed", state.Concurrent(state.AttachStandby), p.step(w1, "c"))
		p.do(state.Concurrent(state.AttachStandby), p.step(w1, "d"))
		if w := p.Workspaces[w1]; p.Replication[w1].Standby.Cell != "d" || p.OperationTarget(w) != "c" || p.CanAttach(w) {
			t.Errorf("%s: got %+v, want a standby in d while the operation continues", begin, p.Replication[w1])
		}
	}
}

func TestConcurrent_WaitsForSwapsAndCutovers(t *testing.T) {
	t.Parallel()
	for to, want := range map[string]string{"u": "swaps", "c": "cutover"} {
		p := newGuarded(t)
		p.do(state.CellTold, p.step(w1, "u"))
		if p.do(state.BeginMove, state.MoveBody{ID: w1, To: to}); to == "c" {
			p.do(state.AdvanceMove, migration.Advance{Workspace: w1, Number: p.Index, To: migration.Switching})
		}
		for _, step := range []state.Type{state.AttachStandby, state.ReplaceStandby, state.DetachStandby} {
			p.refuses("have changed", state.Concurrent(step), p.step(w1, "d"))
		}
		if err := p.CheckOperations(p.Workspaces[w1], ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a move to %s gives %v, want %q", to, err, want)
		}
	}
}

func TestConcurrent_CutoverDropsTheReplacementAndKeepsTheStandbyReady(t *testing.T) {
	t.Parallel()
	p := newGuarded(t)
	readableBy030 := func() bool {
		var b bytes.Buffer
		if err := p.Write(&b); err != nil {
			t.Fatal(err)
		}
		return strings.HasPrefix(b.String(), `{"v":10,`)
	}
	p.do(state.BeginMove, state.MoveBody{ID: w1, To: "c"})
	number := p.Index
	if p.do(state.Concurrent(state.NameStandby), automaticIn("d")); p.Replication[w1].Replacement.Cell != "d" || readableBy030() {
		t.Fatalf("got %+v, want a replacement in a snapshot that 0.3.0 rejects", p.Replication[w1])
	}
	passed := p.Replication[w1].Version
	p.do(state.AdvanceMove, migration.Advance{Workspace: w1, Number: number, To: migration.Switching, StandbyPassed: passed})
	p.do(state.AdvanceMove, migration.Advance{Workspace: w1, Number: number, To: migration.Committed})
	if r := p.Replication[w1]; r.Replacement.Cell != "" || r.Standby.Cell != "u" || !r.Standby.Ready() || !readableBy030() {
		t.Errorf("got %+v, want only the ready standby in u", r)
	}
}

func TestRestoreWithStandby_FailsOverWithoutALoss(t *testing.T) {
	t.Parallel()
	p := newGuarded(t)
	p.do(state.BeginRestoreWithStandby, restoreRequest(w1, "one", "a"))
	restore := p.Restores[p.Index]
	if why := p.Superseded(restore); why != "" {
		t.Errorf("the restore is superseded at its start: %s", why)
	}
	p.do(state.Failover, state.FailoverBody{From: "a", To: "u", Automatic: true})
	if r := p.Replication[w1]; r.Timeline != 0 || r.Loss.Cause != "" || !strings.Contains(p.Superseded(restore), "cell u") {
		t.Errorf("got %+v and the reason %q, want no loss and a superseded restore", r, p.Superseded(restore))
	}
	p.do(state.CellTold, p.step(w1, "u"))
	p.refuses("have changed", state.Concurrent(state.RewindStandby), p.step(w1, "a"))
	p.do(state.AbortWorkspaceRestore, state.RestoreStep{ID: w1, Number: restore.Number})
	p.do(state.RewindStandby, p.step(w1, "a"))
}
