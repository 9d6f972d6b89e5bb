package state_test

import (
	"slices"
	"testing"

	"parley/controlplane/state"
)

func TestCompareCoversCopies(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	exported := protected{p.WithoutSeeds(func(state.SigningKey) []byte { return make([]byte, 32) }), t}.restored()
	if got, want := exported.Replication[w1].Standby, p.Replication[w1].Standby; got != want {
		t.Fatalf("the exported standby is %+v, want %+v", got, want)
	}
	primary := p.Workspaces[w1].Cell
	p.do(state.StandbyDegraded, p.step(w1, ""))
	p.force(w1)
	got := map[string]state.Difference{}
	for _, d := range p.Compare(exported) {
		got[d.Kind] = d
	}
	if !slices.Equal(got["standby"].Returning.First, []string{"one in u"}) || !slices.Equal(got["retained_copy"].Forgotten.First, []string{"one in " + primary}) {
		t.Errorf("the differences are %+v", got)
	}
}

func TestDeclareLost(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	primary := p.Workspaces[w1].Cell
	lost := state.DeclareLostBody{Cells: []string{primary}}
	p.refuses("no reconciliation is pending", state.DeclareLost, lost)
	p.do(state.BeginReconcile, state.ReconcileBody{Reason: "a test"})
	if b := p.Replication[w1].Standby; b.Waits() || b.ReadyUntil != 0 {
		t.Errorf("the recorded standby is still trusted: %+v", b)
	}
	p.refuses("not waiting for cell", state.DeclareLost, lost)
	p.do(state.Reconcile, state.Corrections{Started: p.Restore.Started, Waiting: []string{"cell " + primary + " (it did not respond)"}})
	p.refuses("raft reconcile --lost "+primary, state.RemoveLostCell, p.lost(primary))
	p.refuses("not waiting for any cell", state.DeclareLost, state.DeclareLostBody{Regions: []string{"us"}})
	p.do(state.DeclareLost, state.DeclareLostBody{Regions: []string{p.Cells[primary].Region}})
	if !slices.Equal(p.Restore.Lost, lost.Cells) || p.Workspaces[w1].Cell != primary {
		t.Errorf("lost cells: %v; the workspace is %+v", p.Restore.Lost, p.Workspaces[w1])
	}
}
