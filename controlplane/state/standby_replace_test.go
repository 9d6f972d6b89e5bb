package state_test

import (
	"testing"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// newReplacing returns a state in which cell v prepares to take over the standby in cell u.
func newReplacing(t *testing.T) protected {
	t.Helper()
	p := newProtected(t)
	p.do(state.CreateCell, state.Cell{ID: "v", Region: "us"})
	p.ready(w1, "u")
	p.do(state.ChangeStandby, standbyIn("v", w1))
	p.do(state.StandbyJoining, p.step(w1, ""))
	if r := p.Replication[w1]; r.Standby.Cell != "u" || !r.Standby.Ready() || r.Replacement.Status != cellapi.StandbyJoining {
		t.Fatalf("while the replacement joins, the record is %+v", r)
	}
	return p
}

func TestReplacement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		event            func(protected)
		primary, standby string
		ready            bool
	}{
		"becomes ready":          {func(p protected) { p.do(state.StandbyReady, p.step(w1, "")) }, "a", "v", true},
		"outlives the standby":   {func(p protected) { p.do(state.StandbyDegraded, p.step(w1, "")) }, "a", "v", false},
		"is canceled":            {func(p protected) { p.do(state.ChangeStandby, standbyIn("u", w1)) }, "a", "u", true},
		"is not the one to lead": {func(p protected) { p.do(state.Failover, state.FailoverBody{From: "a", To: "u"}) }, "u", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newReplacing(t)
			c.event(p)
			if r := p.Replication[w1]; p.Workspaces[w1].Cell != c.primary || r.Standby.Cell != c.standby || r.Standby.Ready() != c.ready || r.Replacement.Cell != "" || len(r.Former) == 0 {
				t.Errorf("the workspace is in %s, with the record %+v", p.Workspaces[w1].Cell, r)
			}
		})
	}
}

func TestRewindKeepsTheFormerPrimarysGeneration(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	generation := p.Workspaces[w1].Generation
	p.do(state.Failover, state.FailoverBody{From: "a", To: "u"})
	if p.CanRewind(p.Workspaces[w1], "a") {
		t.Error("the former primary may rewind before its successor has opened")
	}
	p.do(state.CellTold, p.step(w1, "u"))
	p.do(state.RewindStandby, p.step(w1, "a"))
	if a, _ := p.Assignment(w1); uint64(a.Standby.Generation) != generation || !a.For("a").Rewind || a.For("u").Rewind || len(p.Replication[w1].Former) != 0 {
		t.Errorf("got the assignment %+v", a)
	}
}
