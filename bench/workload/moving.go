package workload

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// Moving is people who type while their workspace goes from cell to cell.
type Moving struct {
	Sockets int
	PerS    int // posts of theirs
	Moves   int
	Fresh   int // so many moves go on one cluster, whose workspace grows meanwhile; 0 = all
	Before  int // moves that don't count: engines that have just started compile what they run
	Every   int // after so many moves it is measured again how people fare without one
	// Apart is how long it takes from one of two regions to the other and back; 0 = it moves within one.
	Apart time.Duration
}

// MovingSize is the table's.
func MovingSize() Moving { return Moving{Sockets: 500, PerS: 20, Moves: 100, Fresh: 10, Every: 10} }

// FarMovingSize is the table's for moves between regions.
func FarMovingSize() Moving {
	return Moving{Sockets: 500, PerS: 20, Moves: 20, Fresh: 10, Every: 2, Apart: 90 * time.Millisecond}
}

const (
	movingMembers = 10 // of each channel
	// probesPerS are posts of more people, in channels of two, so that no pause falls between
	// posts, and nobody types faster than a person can.
	probesPerS = 200
	probes     = 100
	// moveBaselineDuration is about as long as a move takes. After each the probes rest for a moment:
	// what is measured next is not this move's.
	moveBaselineDuration = 5 * time.Second
	moveCooldown         = 500 * time.Millisecond
	moveTimeout          = 10 * time.Minute // as a move may take
)

// moveEnv is a running Parley whose workspace can move.
type moveEnv struct {
	seed  func(context.Context, cluster.Seed) (cluster.People, error)
	edges []string
	copy  func(context.Context) error // to the other cell, where move has it change cells then; nil: move does both
	move  func(context.Context) error
}

// Run measures how long the longest post or delivery takes while the workspace moves, over
// what it takes in peace.
func (m Moving) Run(ctx context.Context, e *Env) ([]Row, error) {
	var all pauses
	for all.moves() < m.Moves {
		one := m
		one.Moves = m.Moves - all.moves()
		if m.Fresh > 0 {
			one.Moves = min(one.Moves, m.Fresh)
		}
		if err := one.runOnNewCluster(ctx, e, &all); err != nil {
			return nil, err
		}
	}
	if m.Apart > 0 {
		rtt := ms(m.Apart)
		return m.rows(all, atMost(4*rtt+100, rtt+50), nil), nil
	}
	return m.rows(all, atMost(50), atMost(150, 50)), nil
}

// runOnNewCluster moves the workspace of a new cluster.
func (m Moving) runOnNewCluster(ctx context.Context, e *Env, to *pauses) error {
	dir, remove, err := e.tempDir("moving")
	if err != nil {
		return err
	}
	defer remove()
	e.Say("parley: starting")
	size := cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Cells: 2}
	if m.Apart > 0 {
		size.Cells, size.Apart = 1, m.Apart
	}
	c, err := cluster.Start(ctx, size)
	if err != nil {
		return err
	}
	defer c.Stop()
	edges, err := c.Edges()
	if err != nil {
		return err
	}
	return m.measure(ctx, e, moveEnv{seed: c.Seed, edges: edges, move: c.Move}, to)
}

// EngineMoving is the same between two cells on real engines.
type EngineMoving struct{ Moving }

// EngineMovingSize is the table's.
func EngineMovingSize() EngineMoving {
	return EngineMoving{Moving{Sockets: 500, PerS: 20, Moves: 8, Before: 2, Every: 2}}
}

// Run is Moving's.
func (m EngineMoving) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	dir, remove, err := e.tempDir("engine-moving")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := e.startSite(ctx, dir, 2)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	const slug = "moving"
	if err := s.Free(ctx, slug); err != nil {
		return nil, err
	}
	var all pauses
	var number string
	err = m.measure(ctx, e, moveEnv{
		seed:  func(ctx context.Context, seed cluster.Seed) (cluster.People, error) { return s.Seed(ctx, slug, seed) },
		edges: []string{s.Edge()},
		copy:  func(ctx context.Context) (err error) { number, err = s.CopyAhead(ctx, slug); return err },
		move:  func(ctx context.Context) error { return s.Switch(ctx, number) },
	}, &all)
	if err != nil {
		return nil, err
	}
	return m.rows(all, atMost(300, 100), nil), nil
}

// pauses are the longest waits of people, in ms: while nothing moved, during each move, and before it
// while the workspace was copied.
type pauses struct {
	baseline, moving, copying []float64
	counts                    load.Counts
}

func (p *pauses) moves() int { return len(p.moving) }

func (m Moving) measure(ctx context.Context, e *Env, in moveEnv, to *pauses) error {
	if m.Sockets < movingMembers || m.Sockets%movingMembers != 0 || m.PerS < 1 || m.Moves < 1 || m.Every < 1 {
		return problem.Field("sockets", "must be a multiple of %d, with at least 1 post a second and 1 move", movingMembers)
	}
	users, err := m.connectUsers(ctx, e, in, cluster.Seed{Prefix: "moving", Users: m.Sockets, Channels: m.Sockets / movingMembers, Members: movingMembers})
	if err != nil {
		return err
	}
	defer users.Close()
	probe, err := m.connectUsers(ctx, e, in, cluster.Seed{Prefix: "probe", Users: probes, Channels: probes / 2, Members: 2})
	if err != nil {
		return err
	}
	defer probe.Close()
	t := &moveLoad{users: users, probe: probe, perS: m.PerS}
	noMove := func(ctx context.Context) error { return sleep.For(ctx, moveBaselineDuration) }
	if _, err := t.maxLatencyDuring(ctx, noMove); err != nil { // all has just begun
		return err
	}
	for n := range m.Before {
		e.Say(fmt.Sprintf("move %d of %d that don't count", n+1, m.Before))
		if err := t.move(ctx, in, &pauses{}); err != nil {
			return err
		}
	}
	for n := range m.Moves {
		if n%m.Every == 0 { // the machine is not always as fast
			longest, err := t.maxLatencyDuring(ctx, noMove)
			if err != nil {
				return err
			}
			to.baseline = append(to.baseline, longest)
		}
		e.Say(fmt.Sprintf("move %d of %d", n+1, m.Moves))
		if err := t.move(ctx, in, to); err != nil {
			return err
		}
	}
	to.counts = addCounts(to.counts, t.counts)
	return nil
}

func (m Moving) connectUsers(ctx context.Context, e *Env, in moveEnv, s cluster.Seed) (*load.Load, error) {
	p, err := in.seed(ctx, s)
	if err != nil {
		return nil, err
	}
	return e.openSockets(ctx, s.Prefix, in.edges, p, nil)
}

func (m Moving) rows(p pauses, medianTargets, p99Targets []Target) []Row {
	baseline := statOf(p.baseline)
	over := make([]float64, len(p.moving))
	for i, longest := range p.moving {
		over[i] = max(longest-baseline.Median, 0)
	}
	name := fmt.Sprintf("a move to another cell, %d sockets, %d posts/s", m.Sockets, m.PerS)
	if m.Apart > 0 {
		name = fmt.Sprintf("a move to another region, %s there and back, %d sockets, %d posts/s", m.Apart, m.Sockets, m.PerS)
	}
	each := Row{Workload: name, Measure: "pause seen by people, ms", Targets: medianTargets, Counts: p.counts}
	each.set(over, nil)
	if m.Before > 0 {
		each.Notes = []string{fmt.Sprintf("Before, %d moves went to and fro that don't count: engines that have just started compile what they run.", m.Before)}
	}
	if len(p.copying) > 0 {
		copying := statOf(p.copying)
		each.Notes = append(each.Notes, fmt.Sprintf("The workspace is copied ahead. While it is, both cells' engines are busy on the same cores: the longest that a post or a delivery took then was %.0f (%.0f … %.0f) ms.",
			copying.Median, copying.Min, copying.Max))
	}
	each.Notes = append(each.Notes,
		fmt.Sprintf("%d moves to and fro. The pause is the longest that a post or a delivery took while a move went on, seen by %d posts a second of %d people beside, less the %.1f ms that the longest takes in as much time without a move.",
			m.Moves, probesPerS, probes, baseline.Median))
	if m.Apart > 0 {
		each.Notes = append(each.Notes, "Half of the people are in the other region, before and after.")
	}
	longest := Row{Workload: name, Measure: "the same, p99 of the moves, ms", Targets: p99Targets}
	longest.set([]float64{quantile(over, 0.99)}, nil)
	return []Row{each, longest}
}

// moveLoad is people who post at an even rate, and a probe beside.
type moveLoad struct {
	users, probe *load.Load
	perS         int
	counts       load.Counts
}

// move moves the workspace once.
func (t *moveLoad) move(ctx context.Context, in moveEnv, to *pauses) error {
	if in.copy != nil {
		longest, err := t.maxLatencyDuring(ctx, in.copy)
		if err != nil {
			return err
		}
		to.copying = append(to.copying, longest)
	}
	longest, err := t.maxLatencyDuring(ctx, in.move)
	to.moving = append(to.moving, longest)
	return err
}

// maxLatencyDuring gives the longest that a post or a delivery takes until do is done, in ms.
func (t *moveLoad) maxLatencyDuring(ctx context.Context, do func(context.Context) error) (longest float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done, finished := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(finished)
		err := do(ctx)
		if err == nil {
			err = sleep.For(ctx, moveCooldown)
		}
		done <- err
	}()
	type outcome struct {
		load.Result
		err error
	}
	ends := make(chan outcome, 1)
	go func() {
		r, err := t.users.Run(ctx, load.Plan{PerS: t.perS, For: moveTimeout, Until: finished})
		ends <- outcome{r, err}
	}()
	seen, err := t.probe.Run(ctx, load.Plan{PerS: probesPerS, For: moveTimeout, Until: finished})
	if err != nil {
		cancel()
	}
	others := <-ends
	t.counts = addCounts(t.counts, addCounts(seen.Counts, others.Counts))
	return max(ms(seen.Ack.Max), ms(seen.Delivery.Max)), errors.Join(err, others.err, <-done)
}
