package failover_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/migration"
)

// TestSchedules runs random schedules in which cells fail, links break, requests are lost or delayed,
// leaders change, and an operator moves the workspace, changes its standby and forces failovers.
// Afterwards the cluster must settle with one primary, a ready standby, every acknowledged change and
// no orphaned copy. A seed fixes the faults but not the order of goroutines. Set SCHEDULES to run more.
func TestSchedules(t *testing.T) {
	t.Parallel()
	n := 100
	if s := os.Getenv("SCHEDULES"); s != "" {
		var err error
		if n, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	seen := map[string]int{}
	for seed := range n {
		if err := runSchedule(t, uint64(seed), seen); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Log(seen)
	for _, what := range []string{
		string(state.Failover), string(state.ForceFailover), string(state.StandbyDegraded), string(state.Concurrent(state.AttachStandby)),
		"move", "swap", "move ended by a failover",
	} {
		if seen[what] < n/20 {
			t.Errorf("%d schedules had only %d of: %s", n, seen[what], what)
		}
	}
}

// schedule is the state of one random schedule.
type schedule struct {
	*cluster
	id       string
	since    topology.Epoch // changes acknowledged before this epoch may have been lost
	timeline uint64
	retained map[string]bool // cells that must keep their copy
}

func runSchedule(t *testing.T, seed uint64, seen map[string]int) (err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, seed, 1, failover.Config{After: 3 * time.Second, ReplaceAfter: 15 * time.Second})
		s := &schedule{cluster: k, id: k.ids[0], retained: map[string]bool{}}
		k.with(func() { k.write(s.id, false) })
		k.protect(state.StandbyPolicy{Mode: state.StandbyAuto})
		if err = s.run(); err != nil {
			err = fmt.Errorf("%w\n%s", err, k.describe())
		}
		k.with(func() { s.count(seen) })
	})
	return err
}

func (s *schedule) run() (err error) {
	for range 300 {
		var pause time.Duration
		var elect bool
		s.with(func() {
			pause, elect = time.Duration(s.random.IntN(400))*time.Millisecond, s.random.IntN(100) == 0
			if m, _ := s.state.MoveOf(s.id); !m.Over() && s.cells[m.From].replica(s.id).row.Move == topology.Move(m.Number) {
				pause /= 20 // more events during cutover
			}
			s.step()
		})
		if elect {
			s.elect()
		}
		s.pause(pause)
	}
	s.with(func() {
		s.heal()
		s.faults = 0
	})
	s.pause(10 * time.Second) // for the delayed requests
	s.with(func() { err = s.finish() })
	if err != nil {
		return err
	}
	if _, ok := s.poll(10*time.Minute, func() bool { return s.finalizeMoves() && s.settled() }); !ok {
		return errors.New("the cluster does not settle")
	}
	s.with(func() {
		s.write(s.id, true)
		err = s.check(s.id, s.since)
	})
	return err
}

func (s *schedule) heal() {
	s.note("all faults end")
	clear(s.cut)
	for _, c := range s.cells {
		c.down = false
	}
}

func (s *schedule) step() {
	cell := cellIDs()[s.random.IntN(len(s.cells))]
	w, r := s.state.Workspaces[s.id], s.state.Replication[s.id]
	m, _ := s.state.MoveOf(s.id)
	switch n := s.random.IntN(300); {
	case n < 3:
		s.note("%s fails", cell)
		s.cells[cell].down = true
	case n < 6:
		from := []string{"leader", w.Cell, w.Cell}[n-3]
		s.note("%s cannot reach %s", from, cell)
		s.cut[[2]string{from, cell}] = from != cell
	case n < 14:
		s.heal()
	case n < 18:
		s.faults = s.random.IntN(3) * 15
	case n < 30:
		s.move(cell, n < 21)
	case n < 31:
		_ = s.apply(state.AdvanceMove, migration.Advance{Workspace: s.id, Number: m.Number, To: migration.Aborted})
	case n < 34:
		p := []state.StandbyPolicy{{}, {Mode: state.StandbyAuto}, named(cell), named(cell)}[s.random.IntN(4)]
		_ = s.apply(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: s.id, Policy: p}}})
	case n < 37:
		_ = s.apply(state.Failover, state.FailoverBody{From: w.Cell, To: r.Standby.Cell})
	case n < 39 && r.Standby.Cell != "":
		s.force(w, r)
	case n < 45:
		s.discard(cell)
	default:
		s.write(s.id, n%3 == 0)
	}
}

// move begins a move. A scheduled one leaves time for standbys to be lost and replaced.
func (s *schedule) move(to string, scheduled bool) {
	b := state.MoveBody{ID: s.id, To: to}
	if scheduled {
		b.NotBefore = time.Now().Add(20 * time.Second).UnixMicro()
	}
	_ = s.apply(state.BeginMove, b)
}

// force fails over to a seeded standby, as the API does.
func (s *schedule) force(w state.Workspace, r state.Replication) {
	row := s.cells[r.Standby.Cell].replica(s.id).row
	if !row.Seeded || row.Assigned != r.Version {
		return
	}
	err := s.apply(state.ForceFailover, state.ForceFailoverBody{Workspaces: []state.Forced{{ID: s.id, Standby: r.Standby.ID, Epoch: w.Epoch}}})
	if err == nil && !r.Standby.Ready() {
		s.since, s.timeline, s.retained[w.Cell] = topology.Epoch(w.Epoch+1), s.timeline+1, true
	}
}

func (s *schedule) discard(cell string) {
	if s.apply(state.DiscardCopy, state.DiscardBody{Workspaces: []string{s.id}, Cell: cell}) == nil {
		delete(s.retained, cell)
	}
}

// finish checks the effects of forced failovers, and then makes room for a standby.
func (s *schedule) finish() error {
	if got := s.state.Replication[s.id].Timeline; got != s.timeline {
		return fmt.Errorf("the timeline is %d, want %d", got, s.timeline)
	}
	for cell := range s.retained {
		if s.cells[cell].replica(s.id).row.Generation == 0 {
			return fmt.Errorf("cell %s has deleted its copy after a forced failover", cell)
		}
	}
	for _, cell := range cellIDs() {
		s.discard(cell)
	}
	return s.apply(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: s.id, Policy: state.StandbyPolicy{Mode: state.StandbyAuto}}}})
}

// finalizeMoves ends the rollback windows, and reports whether none was open.
func (s *schedule) finalizeMoves() bool {
	for n, m := range s.state.Moves {
		if m.Phase == migration.Moved && !m.Drop {
			_ = s.apply(state.DropMove, migration.Advance{Number: n})
			return false
		}
	}
	return true
}

func (s *schedule) count(seen map[string]int) {
	for t, n := range s.entries {
		seen[string(t)] += n
	}
	for _, m := range s.state.Moves {
		switch {
		case m.Why == "the workspace failed over or was restored":
			seen["move ended by a failover"]++
		case m.Phase == migration.Finished && m.Swap:
			seen["swap"]++
		case m.Phase == migration.Finished:
			seen["move"]++
		}
	}
}
