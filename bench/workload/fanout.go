package workload

import (
	"context"
	"fmt"
	"path/filepath"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Fanout measures delivery to a single channel that all sockets are subscribed to.
type Fanout struct {
	Sockets  int
	InFlight int
	TLS      bool
}

// Run measures deliveries per second.
func (f Fanout) Run(ctx context.Context, e *Env) ([]Row, error) {
	if f.Sockets < 1 || f.Sockets > 50_000 || f.InFlight < 1 || f.InFlight > 10_000 {
		return nil, problem.Field("sockets", "must be 1 to 50,000, and posts in flight 1 to 10,000")
	}
	e = e.withTLS(f.TLS)
	dir, remove, err := e.tempDir("fanout")
	if err != nil {
		return nil, err
	}
	defer remove()
	subjects, end, err := e.startSubjects(
		ctx,
		func() (*subject, error) {
			return e.parleySubject(ctx, dir, cluster.Seed{Prefix: "fanout", Users: f.Sockets, Channels: 1, Members: f.Sockets}, 1, nil)
		},
		func() (*subject, error) {
			follows := make([][]int, f.Sockets)
			for i := range follows {
				follows[i] = []int{1}
			}
			return e.hubSubject(ctx, dir, false, follows)
		},
	)
	if err != nil {
		return nil, err
	}
	defer end()
	runs, err := e.interleave(subjects, func(s *subject) (runResult, error) {
		return s.measure(ctx, load.Plan{InFlight: f.InFlight, Warm: e.Warm, For: e.For}, without(subjects, s))
	})
	if err != nil {
		return nil, err
	}
	r := Row{
		Workload: fmt.Sprintf("fan-out, %d sockets, %d in flight", f.Sockets, f.InFlight), Measure: "deliveries/s", Against: "raw hub",
		Targets: f.targets(),
	}
	profile := fmt.Sprintf("fanout-%dx%d.pprof", f.Sockets, f.InFlight)
	if f.TLS {
		r.Workload, r.Against, profile = r.Workload+", TLS", "raw TLS hub", "tls-"+profile
	}
	r.compare(runs, func(m runResult) float64 { return m.DeliveriesPerS })
	r.addDetails(runs)
	r.Profile, err = e.profile(ctx, subjects[0], load.Plan{InFlight: f.InFlight, Warm: e.Warm / 2}, filepath.Join(dir, profile))
	return []Row{r}, err
}

// targets returns the performance targets, which exist only for the published sizes.
func (f Fanout) targets() []Target {
	switch f {
	case Fanout{Sockets: 1000, InFlight: 16, TLS: true}:
		return atLeast(0.8, 0.9)
	case Fanout{Sockets: 1000, InFlight: 16}:
		return atLeast(0.75, 0.85)
	case Fanout{Sockets: 5000, InFlight: 16}:
		return atLeast(0.4, 0.7)
	case Fanout{Sockets: 1000, InFlight: 1}:
		return atLeast(0.75, 0.92)
	default:
		return nil
	}
}

// startSubjects starts Parley and, if enabled, the baseline.
func (e *Env) startSubjects(ctx context.Context, parley, baseline func() (*subject, error)) (subjects []*subject, end func(), err error) {
	end = func() {
		for _, s := range subjects {
			s.close()
		}
	}
	for i, start := range []func() (*subject, error){parley, baseline} {
		if i == 1 && !e.Floor {
			break
		}
		stop := keepAlive(ctx, subjects) // seeding a cluster takes longer than an edge keeps a silent socket
		s, err := start()
		if stop(); err != nil {
			end()
			return nil, nil, err
		}
		subjects = append(subjects, s)
	}
	return subjects, end, nil
}
