package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"parley/bench/load"
	"parley/internal/problem"
)

// Posts in flight, few and many, the same at either build, so that what goes together goes
// together in both.
const (
	lowConcurrency  = 64
	highConcurrency = 256
)

// measureCPUCost is what a post costs the server, until nothing waits that follows from it: with
// the same load, in turns with an earlier build, if there is one.
func (t Typical) measureCPUCost(ctx context.Context, e *Env, dir string, running []*subject) ([]Row, error) {
	sides := running[:1:1]
	if e.Before != "" {
		old := *e
		old.Parley = e.Before
		stop := keepAlive(ctx, running) // making its people takes long
		s, err := t.startParley(ctx, &old, filepath.Join(dir, "before"))
		stop()
		if err != nil {
			return nil, problem.Wrap(err, problem.KindOf(err), "%s: %s", earlierBuild, problem.Show(err))
		}
		defer s.close()
		s.name = earlierBuild
		sides = append(sides, s)
		running = append(slices.Clip(running), s)
	}
	var rows []Row
	for _, inFlight := range []int{highConcurrency, lowConcurrency} {
		runs, err := e.interleave(sides, func(s *subject) (runResult, error) {
			return s.measureTotalCPU(ctx, load.Plan{InFlight: inFlight, For: e.Warm + e.For}, without(running, s), e.Say)
		})
		if err != nil {
			return nil, err
		}
		r := Row{
			Workload: fmt.Sprintf("a post with %d deliveries, %d in flight", t.Online, inFlight), Measure: "CPU of the server, µs", Against: earlierBuild, Targets: atMost(0.35, 0.2),
			Notes: []string{"With the channels and sockets of the typical load, until all is derived and indexed."},
		}
		r.compare(runs, func(m runResult) float64 { return micros(m.serverCPU) / float64(max(m.Posts, 1)) })
		rows = append(rows, r)
	}
	return rows, nil
}

// earlierBuild is what the build before is called.
const earlierBuild = "before"

// measureTotalCPU runs a plan on a side where nothing waits, and measures its CPU until nothing
// does again.
func (s *subject) measureTotalCPU(ctx context.Context, p load.Plan, others []*subject, progress func(string)) (m runResult, err error) {
	all := append(slices.Clip(others), s)
	settle := func() (time.Duration, error) {
		defer keepAlive(ctx, all)()
		if err := s.parley.Settle(ctx, 0, backlogProgress(progress)); err != nil {
			return 0, err
		}
		return s.proc.CPU()
	}
	before, err := settle()
	if err != nil {
		return m, err
	}
	if m, err = s.measure(ctx, p, others); err != nil {
		return m, err
	}
	after, err := settle()
	m.serverCPU = after - before
	return m, err
}
