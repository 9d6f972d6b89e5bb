package failover_test

import (
	"strings"
	"testing"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/migration"
)

// longMoves returns the settings that keep a move from cutting over for an hour.
func longMoves() map[string]func() migration.Pace {
	later := func() int64 { return time.Now().Add(time.Hour).UnixMicro() }
	return map[string]func() migration.Pace{
		"precopy":   func() migration.Pace { return migration.Pace{AheadUntil: later()} },
		"paused":    func() migration.Pace { return migration.Pace{Paused: true} },
		"scheduled": func() migration.Pace { return migration.Pace{NotBefore: later()} },
	}
}

// beginMove makes a workspace's standby in cell b automatic, and begins a move.
func (k *cluster) beginMove(id, to string, pace migration.Pace) {
	k.t.Helper()
	k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
	k.with(func() { k.write(id, true) })
	k.must(state.BeginMove, state.MoveBody{ID: id, To: to, Pace: pace})
}

func (k *cluster) readyIn(id, cell string) func() bool {
	return func() bool {
		r := k.state.Replication[id]
		return r.Standby.Cell == cell && r.Standby.Ready()
	}
}

func (k *cluster) latestMove(id string) (m migration.Move) {
	k.with(func() { m, _ = k.state.MoveOf(id) })
	return m
}

func (k *cluster) cordon(cell string) {
	k.must(state.SetCellState, state.CellStateBody{ID: cell, State: state.CellCordoned})
}

func TestLostStandbyIsReplacedDuringMove(t *testing.T) {
	t.Parallel()
	for name, pace := range longMoves() {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
				k.beginMove(id, "c", pace())
				k.setDown("b", true)
				k.await("a ready standby in cell d", time.Minute, k.readyIn(id, "d"))
				k.with(func() { k.write(id, false) })
				k.must(state.TuneMove, migration.Tune{Number: k.latestMove(id).Number, Paused: new(false), AheadUntil: new(int64)})
				k.await("the move", time.Minute, k.servedBy("c"))
				k.setDown("c", true)
				k.await("the failover", time.Minute, k.servedBy("d"))
				k.setDown("b", false)
				k.setDown("c", false)
				k.verify()
			})
		})
	}
}

func TestMoveYieldsToTheStandby(t *testing.T) {
	t.Parallel()
	for name, pace := range longMoves() {
		for to, why := range map[string]string{"c": "needed cell c", "b": "cell b"} {
			t.Run(name+" to "+to, func(t *testing.T) {
				scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
					k.beginMove(id, to, pace())
					k.cordon("d")
					k.setDown("b", true)
					k.await("a ready standby in cell c", time.Minute, k.readyIn(id, "c"))
					if m := k.latestMove(id); !strings.Contains(m.Why, why) {
						k.t.Errorf("the move is %s, because %q; want %q", m.Phase, m.Why, why)
					}
					k.setDown("b", false)
					k.verify()
				})
			})
		}
	}
}

func TestRunningMoveYieldsAfterAGracePeriod(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id}}})
		k.with(func() { k.cut[[2]string{"a", "c"}] = true }) // so the copy takes long
		k.must(state.BeginMove, state.MoveBody{ID: id, To: "c"})
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id, Policy: named("c")}}})
		k.pause(20 * time.Second)
		if got := k.driver.Progress(id).Error; !k.latestMove(id).Undecided() || !strings.Contains(got, "parley migration cancel") {
			k.t.Errorf("the move is %s and the standby's error is %q; want it to name the running move", k.latestMove(id).Phase, got)
		}
		k.await("the abort", 20*time.Second, k.phase(id, migration.Stayed))
		k.with(func() { clear(k.cut) })
		k.verify()
	})
}

func TestMoveDoesNotYieldWhileThePrimaryIsDown(t *testing.T) {
	scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
		k.beginMove(id, "c", longMoves()["precopy"]())
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id}}})
		k.pause(5 * time.Second)
		k.setDown("a", true)
		k.pause(5 * time.Second)
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id, Policy: named("c")}}})
		if k.pause(10 * time.Minute); !k.latestMove(id).Undecided() {
			k.t.Errorf("aborted the move, whose copy may be the last one\n%s", k.describe())
		}
	})
}

func TestMoveDoesNotYieldToAReplacement(t *testing.T) {
	scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
		k.beginMove(id, "c", longMoves()["precopy"]())
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id, Policy: named("c")}}})
		k.pause(10 * time.Minute)
		if !k.latestMove(id).Undecided() || !k.replication(id).Standby.Ready() {
			k.t.Errorf("want the precopy and the ready standby to stay\n%s", k.describe())
		}
	})
}

func TestOlderControlNodeDelaysTheStandbyUntilItsUpgrade(t *testing.T) {
	scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
		k.beginMove(id, "c", longMoves()["precopy"]())
		k.with(func() { k.old = true })
		k.setDown("b", true)
		k.pause(time.Minute)
		if got := k.driver.Progress(id).Error; !strings.Contains(got, "being moved") || !strings.Contains(got, "older build") {
			k.t.Errorf("the standby's error is %q, want the move and the older node", got)
		}
		k.with(func() { k.old = false })
		k.await("a ready standby in cell d", time.Minute, k.readyIn(id, "d"))
	})
}

func TestLostStandbyIsReplacedOutsideTheTargetOfARestore(t *testing.T) {
	scenario(t, 1, failover.Config{ReplaceAfter: 15 * time.Second}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		k.must(state.BeginWorkspaceRestore, state.RestoreRequest{ID: id, Cell: "c", Replace: true})
		k.cordon("d")
		k.setDown("b", true)
		k.pause(time.Minute)
		if got := k.driver.Progress(id).Error; !strings.Contains(got, "is being restored into cell c") {
			k.t.Errorf("the standby's error is %q, want it to name the restore", got)
		}
		k.must(state.SetCellState, state.CellStateBody{ID: "d", State: state.CellActive})
		k.await("a ready standby in cell d", time.Minute, k.readyIn(id, "d"))
	})
}
