package failover_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/directory"
	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// scenario runs a test in virtual time, with workspaces in cell a whose standbys in cell b are ready.
func scenario(t *testing.T, workspaces int, cfg failover.Config, do func(k *cluster, id string)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, 1, workspaces, cfg)
		k.with(func() { k.write(k.ids[0], false) })
		k.protect(named("b"))
		do(k, k.ids[0])
	})
}

func (k *cluster) setDown(cell string, down bool) { k.with(func() { k.cells[cell].down = down }) }

func (k *cluster) replication(id string) (r state.Replication) {
	k.with(func() { r = k.state.Replication[id] })
	return r
}

func (k *cluster) status(id string, want cellapi.StandbyStatus) func() bool {
	return func() bool { return k.state.Replication[id].Standby.Status == want }
}

func TestFailoverOfManyWorkspaces(t *testing.T) {
	scenario(t, 1000, failover.Config{}, func(k *cluster, id string) {
		k.with(func() { k.cells["a"].batches, k.cells["b"].batches = 0, 0 })
		k.elect()
		k.pause(10 * time.Second)
		k.with(func() {
			if n := k.cells["a"].batches + k.cells["b"].batches; n != 0 {
				k.t.Errorf("a new leader sent %d requests for idle workspaces", n)
			}
		})
		k.setDown("a", true)
		if took := k.await("the failover", 11*time.Second, k.servedBy("b")); took < failover.DefaultAfter {
			k.t.Errorf("failed over after %s", took)
		}
		k.with(func() {
			if entries, batches := k.entries[state.Failover], k.cells["b"].batches; entries != 1 || batches != 4 {
				k.t.Errorf("the failover took %d entries and %d requests, want 1 and 4", entries, batches)
			}
		})
		k.setDown("a", false)
		k.verify()
		if r := k.replication(id); r.Standby.Cell != "a" || r.Policy != named("a") || r.Timeline != 0 {
			k.t.Errorf("after the old primary has returned: %+v", r)
		}
	})
}

func TestOldPrimaryKeepsItsCopyWhileTheNewOneIsDown(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.setDown("a", true)
		k.await("the failover", time.Minute, k.servedBy("b"))
		k.pause(time.Second)
		k.setDown("b", true)
		k.pause(time.Second)
		k.setDown("a", false)
		k.await("the old primary to stop serving", 5*time.Second, func() bool { return !serves(k.cells["a"].replica(id).row) })
		k.with(func() { k.cells["a"].batches = 0 })
		k.elect()
		k.pause(time.Minute)
		k.with(func() {
			if a := k.cells["a"]; len(a.replica(id).log) == 0 || a.batches > 1 {
				k.t.Errorf("after %d requests, the old primary has %+v", a.batches, a.replica(id))
			}
			err := k.apply(state.RemoveLostCell, state.RemoveLostCellBody{ID: "b", Losses: k.state.LossesOf("b").ID()})
			if err == nil || !strings.Contains(err.Error(), "--delete-copies") {
				k.t.Errorf("removing the new primary's cell returned %v, want a refusal", err)
			}
		})
		k.setDown("b", false)
		k.verify()
	})
}

func TestNewLeaderDoesNotRestartTheTimeout(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, _ string) {
		k.setDown("a", true)
		k.pause(9 * time.Second)
		k.elect()
		k.await("the failover", 3*time.Second, k.servedBy("b"))
	})
}

func TestQuarantinedCellFailsOver(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, _ string) {
		k.with(func() { k.cells["a"].fault = "wrong store" })
		k.await("the failover", 11*time.Second, k.servedBy("b"))
	})
}

func TestNoFailover(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		cfg   failover.Config
		fault func(k *cluster)
	}{
		"only the leader is cut off":  {fault: func(k *cluster) { k.cut[[2]string{"leader", "a"}] = true }},
		"only the standby is cut off": {fault: func(k *cluster) { k.cut[[2]string{"a", "b"}] = true }},
		"both cells are down":         {fault: func(k *cluster) { k.cells["a"].down, k.cells["b"].down = true, true }},
		"failover is manual":          {cfg: failover.Config{Manual: true}, fault: func(k *cluster) { k.cells["a"].down = true }},
		"the state is being reconciled": {fault: func(k *cluster) {
			k.cells["a"].down = true
			k.state.BeginReconciliation(1, "a test")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, tc.cfg, func(k *cluster, id string) {
				k.with(func() { tc.fault(k) })
				if _, moved := k.poll(time.Minute, func() bool { return k.state.Workspaces[id].Cell != "a" }); moved {
					k.t.Errorf("failed over\n%s", k.describe())
				}
				degrades := name == "only the standby is cut off" || name == "the state is being reconciled"
				if ready := k.replication(id).Standby.Ready(); ready == degrades {
					k.t.Errorf("ready is %v; only the primary's report or a reconciliation may degrade the standby", ready)
				}
			})
		})
	}
}

func TestLostStandbyDelaysAPostBriefly(t *testing.T) {
	scenario(t, 300, failover.Config{}, func(k *cluster, id string) {
		k.with(func() {
			k.cells["b"].down, k.cells["b"].hung = true, true
			k.write(id, false)
		})
		k.await("the post", 3*time.Second, func() bool { return len(k.cells["a"].replica(id).pending) == 0 })
		k.await("the idle workspaces", time.Second, k.status(k.ids[299], cellapi.StandbyDegraded))
		k.with(func() { k.cells["b"].down, k.cells["b"].hung = false, false })
		k.verify()
	})
}

func TestNewStandbyWaitsForCachedRowsToExpire(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: id, Policy: named("c")}}})
		if took := k.await("the join", 5*time.Second, func() bool { return k.state.Replication[id].Standby.Waits() }); took < 3*time.Second {
			k.t.Errorf("joined %s after it was attached", took)
		}
	})
}

func TestFlappingStandbyBacksOff(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		flap := func() time.Duration {
			k.setDown("b", true)
			k.await("degraded", 3*time.Second, k.status(id, cellapi.StandbyDegraded))
			k.setDown("b", false)
			return k.await("ready", 6*time.Minute, k.status(id, cellapi.StandbyReady))
		}
		var took []time.Duration
		for range 6 {
			took = append(took, flap())
		}
		k.pause(3 * time.Minute)
		if took = append(took, flap()); took[0] > 3*time.Second || took[5] < time.Minute || took[6] > 3*time.Second {
			k.t.Errorf("the joins took %v; want a growing delay that a stable period resets", took)
		}
	})
}

func TestDivergedStandbyIsSeededAgain(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		was := k.replication(id).Standby
		k.with(func() {
			k.cells["b"].replica(id).diverged = true
			k.write(id, false)
		})
		k.await("a new standby", 5*time.Second, func() bool { return k.state.Replication[id].Standby.ID != was.ID })
		k.verify()
	})
}

func TestLostAutomaticStandbyIsReplaced(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		k.setDown("b", true)
		k.pause(time.Minute)
		k.setDown("a", true)
		k.pause(10 * time.Minute)
		if r := k.replication(id); r.Standby.Cell != "b" {
			k.t.Fatalf("replaced what may be the last copy: %+v", r)
		}
		k.setDown("a", false)
		k.await("a ready standby in cell c", 10*time.Second, func() bool {
			b := k.state.Replication[id].Standby
			return b.Cell == "c" && b.Ready()
		})
		k.setDown("b", false)
		k.verify()
	})
}

func TestDeletionDropsTheStandby(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.must(state.DeleteWorkspace, state.DeleteWorkspaceBody{ID: id})
		k.must(state.WorkspaceGone, state.ActivateBody{ID: id, Epoch: 2})
		k.await("the deletion", time.Second, func() bool { return len(k.state.Replication) == 0 && k.cells["b"].replica(id).row.Generation == 0 })
	})
}

func (k *cluster) phase(id string, want migration.Phase) func() bool {
	return func() bool {
		m, _ := k.state.MoveOf(id)
		return m.Phase == want
	}
}

func TestMoveKeepsTheStandbyReady(t *testing.T) {
	t.Parallel()
	for to, standby := range map[string]string{"c": "b", "b": "a"} {
		t.Run("to "+to, func(t *testing.T) {
			scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
				was := k.replication(id).Standby
				k.must(state.BeginMove, state.MoveBody{ID: id, To: to})
				k.await("the move", 5*time.Second, func() bool {
					k.write(id, k.changes%2 == 0)
					return k.servedBy(to)()
				})
				k.verify()
				if now := k.replication(id).Standby; now.Cell != standby || now.ID != was.ID || now.Since != was.Since {
					k.t.Errorf("the standby was %+v and is %+v", was, now)
				}
			})
		})
	}
}

// moveAfterUnconfirmedChange moves a workspace whose last directory change did not reach the standby,
// and returns an error if the standby still lacks that change after a retry has acknowledged it.
func moveAfterUnconfirmedChange(t *testing.T) (err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, 1, 1, failover.Config{})
		id := k.ids[0]
		k.protect(named("b"))
		k.must(state.BeginMove, state.MoveBody{ID: id, To: "c"})
		k.pause(2500 * time.Millisecond) // cutover begins after three seconds
		k.with(func() {
			k.cut[[2]string{"a", "b"}] = true
			k.write(id, true)
			clear(k.cut)
		})
		k.await("the move", 5*time.Second, func() bool { return k.servedBy("c")() && k.settled() })
		k.with(func() {
			k.write(id, true)
			err = k.check(id, 0)
		})
	})
	return err
}

func TestStandbyCopiesTheClosedDirectory(t *testing.T) {
	t.Parallel()
	if err := moveAfterUnconfirmedChange(t); err != nil {
		t.Error(err)
	}
}

func TestAbortedSwapLeavesTheStandby(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		was := k.replication(id).Standby
		k.must(state.BeginMove, state.MoveBody{ID: id, To: "b"})
		k.pause(time.Second)
		var m migration.Move
		k.with(func() { m, _ = k.state.MoveOf(id) })
		k.must(state.AdvanceMove, migration.Advance{Workspace: id, Number: m.Number, To: migration.Aborted})
		k.verify()
		if now := k.replication(id).Standby; now != was {
			k.t.Errorf("the standby was %+v and is %+v", was, now)
		}
	})
}

func TestMoveToAnOlderCellIsAborted(t *testing.T) {
	scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
		k.with(func() { k.cells["c"].old = true })
		k.must(state.BeginMove, state.MoveBody{ID: id, To: "c"})
		k.await("the abort", time.Second, func() bool {
			m, _ := k.state.MoveOf(id)
			return m.Phase == migration.Stayed && strings.Contains(m.Why, "upgrade")
		})
	})
}

// TestCellFailsDuringMove stops a cell as soon as a move has reached a given point.
func TestCellFailsDuringMove(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		to, fails string
		source    directory.State
		phase     migration.Phase
		serves    string
	}{
		"source while copying":       {"c", "a", directory.StateOpen, migration.Copying, "b"},
		"source before the fence":    {"c", "a", directory.StateClosing, migration.Copying, "b"},
		"source after the fence":     {"c", "a", directory.StateFenced, migration.Switching, "b"},
		"source after commit":        {"c", "a", directory.StateFenced, migration.Committed, "c"},
		"standby before its pass":    {"c", "b", directory.StateClosing, migration.Copying, "c"},
		"target while copying":       {"c", "c", directory.StateOpen, migration.Copying, "a"},
		"target after the fence":     {"c", "c", directory.StateFenced, migration.Switching, "a"},
		"target after commit":        {"c", "c", directory.StateFenced, migration.Committed, "b"},
		"target after it opened":     {"c", "c", directory.StateMoved, migration.Moved, "b"},
		"swap source while copying":  {"b", "a", directory.StateOpen, migration.Copying, "b"},
		"swap source after fence":    {"b", "a", directory.StateFenced, migration.Switching, "b"},
		"swap target after fence":    {"b", "b", directory.StateFenced, migration.Switching, "a"},
		"swap target after a commit": {"b", "b", directory.StateFenced, migration.Committed, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, failover.Config{}, func(k *cluster, id string) {
				k.must(state.BeginMove, state.MoveBody{ID: id, To: tc.to})
				for began, reached := time.Now(), false; !reached; k.pause(time.Millisecond) {
					if time.Since(began) > time.Minute {
						k.t.Fatalf("the move never reached that point\n%s", k.describe())
					}
					k.with(func() {
						row := k.cells["a"].replica(id).row
						reached = row.Reading != 0 && row.State == tc.source && k.phase(id, tc.phase)()
						k.cells[tc.fails].down = reached
					})
				}
				k.await("cell "+tc.serves+" to serve", 12*time.Second, func() bool {
					m, _ := k.state.MoveOf(id)
					return m.Over() && k.servedBy(tc.serves)()
				})
				k.with(func() { k.write(id, false) })
				k.setDown(tc.fails, false)
				k.pause(time.Second)
				k.verify()
			})
		})
	}
}
