package workload

import (
	"context"
	"path/filepath"
	"strconv"

	"parley/bench/load"
)

// CompareBuilds measures the throughput of this build and of Env.Before, if that is set. Both start
// with empty stores, and each finishes its background work before the other is measured, because
// they share the machine.
func (t Typical) CompareBuilds(ctx context.Context, e *Env) ([]Row, error) {
	if e.Before == "" {
		return nil, nil
	}
	dir, remove, err := e.tempDir("builds")
	if err != nil {
		return nil, err
	}
	defer remove()
	var subjects []*subject
	inFlight := map[*subject]int{}
	for i, binary := range []string{e.Parley, e.Before} {
		env := *e
		env.Parley = binary
		stop := keepAlive(ctx, subjects)
		s, err := t.startParley(ctx, &env, filepath.Join(dir, strconv.Itoa(i)))
		if stop(); err != nil {
			return nil, err
		}
		defer s.close()
		subjects, inFlight[s] = append(subjects, s), highConcurrency
	}
	subjects[1].name = earlierBuild
	runs, err := e.interleave(subjects, func(s *subject) (m runResult, err error) {
		m, inFlight[s], err = climb(inFlight[s], func(n int) (runResult, error) {
			return s.measureTotalCPU(ctx, load.Plan{InFlight: n, Warm: e.Warm, For: e.For}, without(subjects, s), e.Say)
		})
		return m, err
	})
	if err != nil {
		return nil, err
	}
	r := Row{Workload: "typical, against an earlier build", Measure: "posts/s, p99 < 200 ms", Against: earlierBuild, Targets: atLeast(0.95)}
	r.compare(runs, func(m runResult) float64 { return m.PostsPerS })
	return []Row{r}, nil
}
