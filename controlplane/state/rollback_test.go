package state_test

import (
	"testing"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

func (p protected) held(id string) state.HeldCopy {
	return state.HeldCopy{Workspace: id, Generation: p.Workspaces[id].Generation}
}

func TestCellRolledBack_WaitsForFailover(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "c")
	body := state.RollbackBody{Cell: "a", ID: 7, Copies: []state.HeldCopy{p.held(w1)}}
	p.refuses("must fail over first", state.CellRolledBack, body)
	p.do(state.Failover, state.FailoverBody{From: "a", To: "c"})
	p.do(state.CellRolledBack, body)
	r := p.Replication[w1]
	if f, ok := r.FormerIn("a"); !ok || f.Retained || r.Timeline != 0 || p.Workspaces[w1].Cell != "c" || p.Cells["a"].Rollback != 7 {
		t.Errorf("the record is %+v", r)
	}
	p.refuses("has been handled", state.CellRolledBack, body)
}

func TestCellRolledBack_StartsTimelineAndKeepsOtherCopies(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "c")
	p.do(state.StandbyDegraded, p.step(w1, ""))
	p.do(state.CellRolledBack, state.RollbackBody{Cell: "a", ID: 7, From: 3, Copies: []state.HeldCopy{p.held(w1)}})
	a, _ := p.Assignment(w1)
	if f, _ := p.Replication[w1].FormerIn("c"); !f.Retained || a.Primary != "a" || a.Epoch != 2 || a.Timeline != 1 || !a.Promoted || a.Loss.From != 3 {
		t.Errorf("the assignment is %+v, and the former standby %+v", a, f)
	}
}

// The snapshot was taken while the cell was still being seeded as the standby.
func TestCellRolledBack_NeverOpensPartialCopy(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "c")
	p.do(state.Failover, state.FailoverBody{From: "a", To: "c"})
	partial := p.held(w1)
	partial.Partial = true
	p.do(state.CellRolledBack, state.RollbackBody{Cell: "c", ID: 7, Copies: []state.HeldCopy{partial}})
	a, _ := p.Assignment(w1)
	if f, _ := p.Replication[w1].FormerIn("a"); a.Promoted || !f.Retained {
		t.Errorf("the assignment is %+v, and the former primary %+v", a, f)
	}
}

func TestCellRolledBack_RepeatsWhatTheCellHasForgotten(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "c")
	p.add(w2, "deleted", "c", "")
	p.add(w3, "elsewhere", "u", "")
	copies := []state.HeldCopy{p.held(w2), p.held(w3)}
	p.do(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: w2})
	p.do(state.WorkspaceGone, state.ActivateBody{ID: w2, Epoch: 2})
	p.do(state.CellRolledBack, state.RollbackBody{Cell: "c", ID: 7, From: 3, Copies: copies})
	if b := p.Replication[w1].Standby; b.Status != cellapi.StandbyDegraded || b.Applied != 0 || b.ReadyUntil != 3 {
		t.Errorf("the standby in the cell is %+v", b)
	}
	if p.Deleted[w2].Told {
		t.Error("the cell is not told to delete the workspace again")
	}
	if f, ok := p.Replication[w3].FormerIn("c"); !ok || f.Retained {
		t.Errorf("the stale copy is recorded as %+v", f)
	}
}

func TestStandbyAhead_KeepsBothCopies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		degraded          bool
		primary, retained string
		timeline          uint64
	}{{false, "c", "a", 0}, {true, "a", "c", 1}} {
		p := newProtected(t)
		p.ready(w1, "c")
		if c.degraded {
			p.do(state.StandbyDegraded, p.step(w1, ""))
		}
		p.do(state.StandbyAhead, p.step(w1, ""))
		r := p.Replication[w1]
		if f, _ := r.FormerIn(c.retained); !f.Retained || r.Timeline != c.timeline || p.Workspaces[w1].Cell != c.primary {
			t.Errorf("want %+v; the primary is %s, and the record %+v", c, p.Workspaces[w1].Cell, r)
		}
	}
}
