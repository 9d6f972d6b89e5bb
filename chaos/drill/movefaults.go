package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/internal/failpoint"
	"parley/internal/sleep"
)

// minCopyDuration is about how long a move copies at least, since the old cell's processes have to learn
// that the workspace may leave, and moveFor how long all of it takes on a quiet machine.
//
// A workspace that was copied ahead changes hands within 20 ms, which nothing would ever befall. So
// the Raft leader's disk is slow then, each phase lasts as long as a write, and something befalls it
// once a phase is seen.
const (
	minCopyDuration     = 3 * time.Second
	typicalMoveDuration = 5 * time.Second
	slowWrite           = "300ms"
)

// The tour's legs come in threes: one for which the swarm's workspace is copied ahead, so that it
// changes hands at a known moment; one that moves it at once; and one that goes back. Every second
// leg meets a mishap, each time another. With those beside it that makes 200 moves.
const (
	fullRounds         = 33
	shortRounds        = 3
	roundsPerFault     = 2
	maxSmallPerRound   = 5                // small workspaces that go along
	moveDrillTimeLimit = 12 * time.Minute // on a slow machine there are fewer legs
)

// moveDrill is the way of the swarm's workspace round all cells. On each leg some small ones go along.
type moveDrill struct {
	*cluster
	small   []*smallWorkspace
	batch   []*smallWorkspace // of the last leg
	last    moveStatus        // the swarm's workspace's
	rng     *rand.Rand
	results faultTable
}

// moveRound is one of its parts: who goes where, and what is to befall them.
type moveRound struct {
	from, to     cell
	preCopy      bool // the swarm's workspace is copied before it is to change hands
	rollbackNext bool // the next leg goes back
	rollback     bool // by reversing the moves of the leg before
	fault        *moveFault
}

// moveUnderFaults has workspaces move about, and every second time something befalls them: while
// they copy, or about when the swarm's changes hands. Whatever it is, each move ends, here or there,
// by itself, and what could be read before can be read after it.
func moveUnderFaults(ctx context.Context, w *cluster) error {
	if err := w.startSpares(ctx); err != nil {
		return err
	}
	all, err := w.startSmallWorkspaces(ctx)
	if err != nil {
		return err
	}
	defer all.close()
	t := moveDrill{cluster: w, small: all.workspaces, rng: rand.New(rand.NewPCG(1, 2))} // the same moments in every run
	rounds := fullRounds
	if w.cfg.Short {
		rounds = shortRounds
	}
	began := time.Now()
	for i := 0; i < rounds && time.Since(began) < moveDrillTimeLimit; i++ {
		if err := t.runRound(ctx, i); err != nil {
			return err
		}
	}
	if err := t.results.write(w.cfg.Out); err != nil {
		return err
	}
	if home := string(w.regions[0].cell.id); w.cfg.Engines != "" && t.last.finalCell() != home { // their own drills follow, and break that cell
		if err := w.move(ctx, swarmWorkspace, home); err != nil {
			return err
		}
	}
	return w.verifySmallWorkspaces(ctx, all)
}

// plan says what the next leg is.
func (t *moveDrill) plan(i int, at map[string]placement) moveRound {
	cells := t.cells()
	named := func(id string) int { return slices.IndexFunc(cells, func(c cell) bool { return string(c.id) == id }) }
	from := named(at[swarmWorkspace].Cell)
	l := moveRound{from: cells[from], to: cells[(from+1)%len(cells)]}
	switch i % 3 {
	case 0:
		l.preCopy = true
	case 1:
		l.rollbackNext = true
	default:
		if l.rollback = t.last.moved(); l.rollback {
			l.to = cells[named(t.last.From)]
		}
	}
	if i%roundsPerFault == 0 {
		all := moveFaults()
		l.fault = &all[i/roundsPerFault%len(all)]
	}
	return l
}

// selectBatch says who goes along: those who came with the swarm's workspace, if it goes back, else those
// of its cell that have been there for longest.
func (t *moveDrill) selectBatch(l moveRound, at map[string]placement) []*smallWorkspace {
	if l.rollback {
		return slices.DeleteFunc(t.batch, func(s *smallWorkspace) bool { return !s.last.moved() })
	}
	here := slices.DeleteFunc(slices.Clone(t.small), func(s *smallWorkspace) bool { return at[s.slug].Cell != string(l.from.id) })
	slices.SortStableFunc(here, func(a, b *smallWorkspace) int { return cmp.Compare(a.last.Ended, b.last.Ended) })
	return here[:min(len(here), maxSmallPerRound)]
}

// runRound makes the next leg.
func (t *moveDrill) runRound(ctx context.Context, i int) error {
	at, err := t.placements(ctx)
	if err != nil {
		return err
	}
	l := t.plan(i, at)
	t.batch = t.selectBatch(l, at)
	var moves errgroup.Group
	for _, s := range t.batch {
		delay := t.randomDelay(minCopyDuration)
		moves.Go(func() error { return errors.Join(sleep.For(ctx, delay), t.moveSmall(ctx, s, l)) })
	}
	waitForFaultTime, cleanup, err := t.startSwarmMove(ctx, l, &moves)
	injectedAt, name := time.Time{}, "nothing"
	if err == nil && l.fault != nil {
		err = waitForFaultTime()
		injectedAt, name = time.Now(), l.fault.name
		err = errors.Join(err, l.fault.do(ctx, t.cluster, l.from, l.to))
	}
	if err := errors.Join(err, moves.Wait(), cleanup()); err != nil {
		return fmt.Errorf("%s on leg %d: %w", name, i, err)
	}
	t.results.record(name, t.last, injectedAt)
	for _, s := range t.batch {
		t.results.record(name, s.last, injectedAt)
	}
	return nil
}

// randomDelay is some time below d.
func (t *moveDrill) randomDelay(d time.Duration) time.Duration {
	return time.Duration(t.rng.Int64N(int64(d)))
}

// startSwarmMove begins the move of the swarm's workspace. due waits until something should befall it, and mend
// is for when all is over. Where l.ahead says so it is copied first.
func (t *moveDrill) startSwarmMove(ctx context.Context, l moveRound, moves *errgroup.Group) (waitForFaultTime, cleanup func() error, err error) {
	cleanup = func() error { return nil }
	if !l.preCopy {
		before := t.last
		moves.Go(func() (err error) {
			t.last, err = t.runMove(ctx, swarmWorkspace, before, l)
			return err
		})
		return func() error { return sleep.For(ctx, t.randomDelay(typicalMoveDuration)) }, cleanup, nil
	}
	m, err := t.beginMove(ctx, swarmWorkspace, string(l.to.id), "--ahead", "10m")
	for err == nil && m.Passes == 0 {
		if err = sleep.For(ctx, minCopyDuration); err == nil {
			m, err = t.getMove(ctx, m.Number)
		}
	}
	if err != nil {
		return nil, cleanup, err
	}
	leader, err := t.leader(ctx)
	if err == nil {
		err = t.setFailpointIn(ctx, leader, failpoint.Order{Name: failpoint.RaftAppend, Do: "delay", For: slowWrite})
	}
	if err != nil {
		return nil, cleanup, err
	}
	moves.Go(func() (err error) {
		t.requestCutover(ctx, m.Number)
		t.last, err = t.waitForMove(ctx, m.Number)
		return err
	})
	phase := []string{"switching", "committed"}[t.rng.IntN(2)]
	return func() error { return t.waitForPhase(ctx, m.Number, phase) }, func() error { return t.clearFailpoints(ctx, leader) }, nil
}

// waitForPhase waits until a move is seen in a phase, or has left it behind.
func (w *cluster) waitForPhase(ctx context.Context, number uint64, phase string) error {
	for began := time.Now(); time.Since(began) < startTimeout; {
		m, err := w.getMove(ctx, number)
		if err == nil && (m.Phase == phase || m.Decided != 0 || m.done()) {
			return nil
		}
		if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil // what befalls it then tells why
}

// runMove has an operator's command move a workspace, and waits until the move is over. The command
// may end sooner: its control node may just be killed.
func (t *moveDrill) runMove(ctx context.Context, workspace string, last moveStatus, l moveRound) (m moveStatus, err error) {
	args := []string{"workspace", "move", workspace, "--to", string(l.to.id)}
	switch {
	case l.rollback:
		args = []string{"migration", "reverse", strconv.FormatUint(last.Number, 10)}
	case l.rollbackNext && workspace != swarmWorkspace:
		args = append(args, "--way-back", "10m")
	}
	for began := time.Now(); ; {
		_, err := t.cli(ctx, args...)
		m, listErr := t.latestMove(ctx, workspace)
		switch {
		case listErr != nil || m.Number <= last.Number:
		case m.done():
			return m, nil
		default:
			return t.waitForMove(ctx, m.Number)
		}
		if time.Since(began) > startTimeout {
			return m, errors.Join(err, listErr)
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return m, err
		}
	}
}

// requestCutover says so until the control plane has heard it: its leader may just be killed.
func (w *cluster) requestCutover(ctx context.Context, number uint64) {
	for ctx.Err() == nil {
		if _, err := w.cli(ctx, "migration", "switch", strconv.FormatUint(number, 10)); err == nil {
			return
		}
		if m, err := w.getMove(ctx, number); err == nil && (m.AheadUntil == 0 || m.Phase != "copying") {
			return
		}
		_ = sleep.For(ctx, 200*time.Millisecond) // with ctx the loop ends
	}
}
