package failover_test

import (
	"testing"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/migration"
)

// evacuate evacuates a cell, and takes the steps that the leader would until the cell is empty.
func (k *cluster) evacuate(cell string, manual bool, limit time.Duration) (empty bool) {
	k.t.Helper()
	k.must(state.Note, state.NoteBody{Health: &state.HealthBody{Changes: []state.HealthChange{{Kind: state.EventEvacuation, Target: cell, Cell: cell}}}})
	verdicts := &health.Report{}
	for _, id := range cellIDs() {
		if id != cell {
			verdicts.Nodes = append(verdicts.Nodes, health.Status{Name: id, Cell: id, State: state.Healthy})
		}
	}
	for began := time.Now(); time.Since(began) < limit; k.pause(250 * time.Millisecond) {
		var p health.Plan
		k.with(func() {
			p = health.PlanEvacuation(k.state, k.state.Health.Evacuations[cell], verdicts, manual, time.Now())
		})
		if p.Primaries+p.Standbys == 0 {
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
	k.must(state.Note, state.NoteBody{Health: &state.HealthBody{Changes: []state.HealthChange{{Kind: state.EventEvacuation, Target: "a", Cell: "a"}}}})
	k.must(state.BeginMove, state.MoveBody{ID: id, To: "b", Actor: health.Actor, Pace: migration.Pace{NotBefore: time.Now().Add(time.Hour).UnixMicro()}})
}

func TestEvacuation_SwapsAndThenReplacesTheStandby(t *testing.T) {
	scenario(t, 20, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		if !k.evacuate("a", false, 15*time.Second) {
			k.t.Fatalf("the cell is not empty\n%s", k.describe())
		}
		k.verify()
		k.with(func() {
			if lost := k.entries[state.Failover] + k.entries[state.StandbyDegraded]; lost != 0 || k.state.Workspaces[id].Cell != "b" {
				k.t.Errorf("the workspaces lost their protection %d times", lost)
			}
		})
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
			k.t.Fatalf("the cell is not empty\n%s", k.describe())
		}
		k.verify()
		if r := k.replication(id); r.Standby.Cell == "a" || !r.Standby.Ready() {
			k.t.Errorf("the standby is %+v", r.Standby)
		}
	})
}

func TestEvacuation_KeepsASlowStandbyIfNoOtherCellIsEligible(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		for _, cell := range []string{"c", "d"} {
			k.must(state.SetCellState, state.CellStateBody{ID: cell, State: state.CellCordoned})
		}
		k.holdSwap(id)
		k.evacuate("a", false, time.Minute)
		k.verify()
		if r := k.replication(id); r.Standby.Cell != "a" || !r.Standby.Ready() {
			k.t.Errorf("the standby is %+v", r.Standby)
		}
	})
}
