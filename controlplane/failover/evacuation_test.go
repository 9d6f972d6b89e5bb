package failover_test

import (
	"strings"
	"testing"
	"time"

	"parley/controlplane/drain"
	"parley/controlplane/failover"
	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

func (k *cluster) recordEvacuation(cell string) {
	change := state.HealthChange{Kind: state.EventEvacuation, Target: cell, Cell: cell}
	k.must(state.Note, state.NoteBody{Health: &state.HealthBody{Changes: []state.HealthChange{change}}})
}

// evacuate evacuates a cell, and takes the steps that the leader would until it has no primary.
func (k *cluster) evacuate(cell string, manual bool, limit time.Duration) (done bool) {
	k.t.Helper()
	k.recordEvacuation(cell)
	verdicts := &health.Report{}
	for _, id := range cellIDs() {
		if id != cell {
			verdicts.Nodes = append(verdicts.Nodes, health.Status{Name: id, Cell: id, State: state.Healthy})
		}
	}
	for began := time.Now(); time.Since(began) < limit; k.pause(250 * time.Millisecond) {
		var p drain.Plan
		k.with(func() {
			e, _ := k.state.Health.EvacuationOf(cell)
			p = drain.Next(k.state, e, drain.Env{Now: time.Now(), Verdicts: verdicts, ManualFailover: manual})
		})
		if p.Primaries == 0 {
			return true
		}
		for _, swap := range p.Swaps {
			k.must(state.BeginMove, swap)
		}
		for _, f := range p.Failovers {
			k.must(state.Failover, f)
		}
	}
	return false
}

// holdSwap begins a swap of an evacuation of cell a that never reaches its cutover.
func (k *cluster) holdSwap(id string) {
	k.recordEvacuation("a")
	k.must(state.BeginMove, state.MoveBody{ID: id, To: "b", Actor: state.Evacuation, NotBefore: time.Now().Add(time.Hour).UnixMicro()})
}

func TestEvacuation_SwapsPrimariesWithTheirStandbys(t *testing.T) {
	scenario(t, 20, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		if !k.evacuate("a", false, 15*time.Second) {
			k.t.Fatalf("primaries remain\n%s", k.describe())
		}
		if r := k.replication(id); r.Standby.Cell != "a" || !r.Standby.Ready() {
			k.t.Errorf("the workspace has lost its protection\n%s", k.describe())
		}
		k.verify()
	})
}

func TestEvacuation_FailsOverWhenASwapTimesOut(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		k.holdSwap(id)
		if k.evacuate("a", true, time.Minute) {
			k.t.Fatal("it failed over although failover is manual")
		}
		if !k.evacuate("a", false, time.Second) {
			k.t.Fatalf("primaries remain\n%s", k.describe())
		}
		k.verify()
		if r := k.replication(id); r.Standby.Cell == "a" || !r.Standby.Ready() {
			k.t.Errorf("the standby is %+v", r.Standby)
		}
	})
}

// A slow leader hands over right after it has recorded its evacuation, and no other entry need follow.
func TestEvacuation_ANewLeaderReplacesTheStandbys(t *testing.T) {
	scenario(t, 3, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		slow := k.replication(id).Standby.Cell
		k.with(func() { k.cells["a"].repairs = true })
		k.recordEvacuation(slow)
		k.elect()
		k.await("a replacement", 2*time.Second, func() bool { return k.state.Replication[id].Newest().Cell != slow })
	})
}

// entriesFor returns the entries that Plan proposes for a workspace in cell b, while cell a is evacuated.
func entriesFor(r state.Replication, k failover.Known) (entries []string) {
	r.Version, r.Applied, r.Standby.Applied = 5, 5, 5
	up := failover.CellView{Polled: true, Up: true, Repairs: true}
	v := failover.View{
		Replication: r, State: state.WorkspaceActive, PrimaryUp: true, Rewinds: []string{"a"},
		Assignment: cellapi.Assignment{Primary: "b", Epoch: 2, Version: 5},
		Cells:      map[string]failover.CellView{"a": {Polled: true, Up: true, Repairs: true, Evacuated: true, Drained: true}, "b": up, "c": up},
	}
	actions, _ := failover.Plan(v, k, time.Now())
	for _, a := range actions {
		if a.Entry != "" {
			entries = append(entries, strings.TrimSpace(string(a.Entry)+" "+a.Step.Cell))
		}
	}
	return entries
}

func TestPlan_AvoidsAnEvacuatedCellUnlessThatLeavesNoStandby(t *testing.T) {
	t.Parallel()
	auto, ready := state.StandbyPolicy{Mode: state.StandbyAuto}, state.Standby{ID: 1, Cell: "a", Status: cellapi.StandbyReady}
	former := []state.FormerCopy{{Cell: "a", Version: 5, Epoch: 1, Generation: 1}}
	kept := failover.Known{Retaining: map[string]bool{"a": true}, Rewindable: map[string]bool{"a": true}}
	refused := kept
	refused.Refused = "no cell is eligible"
	for name, tc := range map[string]struct {
		r    state.Replication
		k    failover.Known
		want string
	}{
		"a ready standby is replaced gradually": {r: state.Replication{Policy: auto, Standby: ready}, want: "standby.replace"},
		"a named standby stays":                 {r: state.Replication{Policy: named("a"), Standby: ready}},
		"the former primary is not reused":      {state.Replication{Policy: auto, Former: former}, kept, "standby.attach"},
		"unless no other cell is eligible":      {state.Replication{Policy: auto, Former: former}, refused, "standby.rewind a"},
	} {
		if got := strings.Join(entriesFor(tc.r, tc.k), ", "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
