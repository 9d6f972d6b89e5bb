//go:build failpoints

package sim_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/chaos/check"
	"parley/internal/failpoint"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// rejoinTimeout covers the longest backoff of a standby that keeps failing.
const rejoinTimeout = 7 * time.Minute

func threeCells() []topology.CellID { return []topology.CellID{cellID, "eu-2", "eu-3"} }

// TestStandby_SurvivesRandomFaults checks the invariants while a workspace with a standby goes
// through each kind of outage under load, often during a move, a swap or a replacement of the standby.
func TestStandby_SurvivesRandomFaults(t *testing.T) {
	for seed := range uint64(seeds(t, 2)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			if r := (scenario{seed: seed}).runWithStandby(t); r.Verdict() != check.OK {
				t.Errorf("seed %d:\n%s", seed, verdict(r))
			}
		})
	}
}

// TestStandby_RandomFaultsRevealLoss checks that the same outages lose messages if commits do not wait
// for the standby.
func TestStandby_RandomFaultsRevealLoss(t *testing.T) {
	skipMutantsIfShort(t)
	const tries = 3
	for seed := range uint64(tries) {
		r := scenario{seed: seed, mutants: []string{failpoint.ShowUnconfirmed}}.runWithStandby(t)
		if slices.ContainsFunc(r.Checks, func(c check.Result) bool { return c.Name == "kept" && c.Verdict == check.Violated }) {
			t.Logf("seed %d:\n%s", seed, verdict(r))
			return
		}
	}
	t.Errorf("no lost message detected in %d runs", tries)
}

// runWithStandby runs the outages under a chat workload.
func (sc scenario) runWithStandby(t *testing.T) check.Report {
	t.Helper()
	sc.speed, sc.rooms = 2, 3
	sc.skip = []string{"readstate"} // read positions are replicated in the background, so a failover may lose some
	return sc.play(t, func(w *world, r *rand.Rand) {
		if err := sc.runOutages(w, r); err != nil {
			w.found = append(w.found, check.Result{Name: "standby", Verdict: check.Violated, First: err.Error()})
		}
	}, threeCells()...)
}

// runOutages runs every outage once, in random order, and returns the first violation.
func (sc scenario) runOutages(w *world, r *rand.Rand) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	_, err := w.cells[0].Cache.PutUsers(ctx, acme, []directory.User{{ID: "Uvisitor", Name: "visitor"}})
	testutil.Must(w.t, err)
	visitor, member := w.newObserver(ctx, "Uvisitor", 0), w.newObserver(ctx, userID(0), 1)
	visitor.ignoresMessages, member.ignoresMessages = true, true
	testutil.Must(w.t, errors.Join(visitor.listen(ctx), member.listen(ctx)))
	c := newController(w, sc.seed)
	c.start()
	testutil.Must(w.t, c.setStandby(w.cells[1]))
	if _, err := c.awaitPlacement(settleMax, placement.settled); err != nil {
		return fmt.Errorf("the first standby is not ready: %w", err)
	}
	outages := slices.Concat(primaryOutages(), standbyOutages())
	r.Shuffle(len(outages), func(i, j int) { outages[i], outages[j] = outages[j], outages[i] })
	failovers := 0
	for _, o := range outages {
		before, _ := c.placed()
		during := c.runOutage(o, r, func(ctx context.Context) { visitor.churn(ctx, sc.rooms) })
		p, err := c.awaitPlacement(rejoinTimeout, placement.settled)
		if err == nil {
			err = errors.Join(verify(visitor, member), c.settleCells())
		}
		if err != nil {
			return fmt.Errorf("%s, during %s: %w", o.name, during, err)
		}
		after, _ := c.placed()
		if after.Epoch != before.Epoch && p.Promoted {
			failovers++
		}
		w.t.Logf("%s, during %s: epoch %d in %s; %d failovers so far", o.name, during, after.Epoch, after.Cell, failovers)
	}
	if failovers == 0 {
		w.t.Error("no outage caused a failover")
	}
	return nil
}

// runOutage runs one outage during a random operation, which it describes, and possibly while
// assignments and confirmations are unreliable.
func (c *controller) runOutage(o outage, r *rand.Rand, users func(context.Context)) (during string) {
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { users(ctx) })
	shared := &sharedRand{r: rand.New(rand.NewPCG(r.Uint64(), 5))}
	if r.IntN(2) == 0 {
		background.Go(func() { c.disturbAssignments(ctx, shared) })
	}
	if r.IntN(2) == 0 {
		for _, one := range c.w.cells {
			background.Go(func() { one.disturbConfirmations(ctx, shared) })
		}
	}
	time.Sleep(time.Second)
	during = c.beginOperation(r)
	p, _ := c.placement()
	c.w.log.Info("an outage begins", "part", o.name, "during", during)
	o.do(c, p, r)
	c.w.log.Info("an outage ended", "part", o.name)
	return during
}

// beginOperation may start a move, a swap or a replacement of the standby, and then waits until a
// random point of it.
func (c *controller) beginOperation(r *rand.Rand) (name string) {
	p, _ := c.placement()
	to, when := p.spare, moments()[r.IntN(len(moments()))]
	begin := c.moveTo
	switch r.IntN(5) {
	case 0:
		testutil.Must(c.w.t, []func(*cell) error{c.setStandby, c.changeStandby}[r.IntN(2)](to))
		time.Sleep(while(r, 0, 3*time.Second))
		return "a replacement of the standby"
	case 1:
		name = "a move"
	case 2:
		name, to = "a swap", p.standby
	case 3:
		name, begin = "a precopy with a new standby", func(to *cell) error { return c.reseedDuringPrecopy(to, r) }
	default:
		time.Sleep(while(r, 0, time.Second))
		return "normal operation"
	}
	testutil.Must(c.w.t, begin(to))
	m, _ := c.await(settleMax, when.reached)
	time.Sleep(while(r, when.from, when.to))
	return fmt.Sprintf("%s (%s)", name, m.Phase)
}
