package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Standby measures what a synchronous standby costs. It runs the typical workload on two equal clusters, of
// which only one has a standby: first in the same region, then in another one.
type Standby struct {
	Typical
	RoundTrip time.Duration // simulated, between the regions
}

// StandbySize returns the parameters used for the published results.
func StandbySize() Standby { return Standby{Typical: TypicalSize(), RoundTrip: 40 * time.Millisecond} }

// latencyPostsPerS is the post rate at which latency is measured. It is too low for posts to queue.
const latencyPostsPerS = 50

// Run measures throughput and post latency with and without a standby.
func (s Standby) Run(ctx context.Context, e *Env) ([]Row, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	if s.RoundTrip <= 0 || s.RoundTrip >= typicalP99Limit/2 {
		return nil, problem.Field("round-trip", "must be above 0 and below %s", typicalP99Limit/2)
	}
	near, err := s.compare(ctx, e, 0)
	if err != nil {
		return nil, err
	}
	far, err := s.compare(ctx, e, s.RoundTrip)
	return append(near, far...), err
}

// compare measures both clusters in alternating runs. apart is 0 for a single region.
func (s Standby) compare(ctx context.Context, e *Env, apart time.Duration) ([]Row, error) {
	dir, remove, err := e.tempDir("standby")
	if err != nil {
		return nil, err
	}
	defer remove()
	subjects, end, err := e.startSubjects(
		ctx,
		func() (*subject, error) { return s.start(ctx, e, filepath.Join(dir, "with"), apart, true) },
		func() (*subject, error) { return s.start(ctx, e, filepath.Join(dir, "without"), apart, false) },
	)
	if err != nil {
		return nil, err
	}
	defer end()
	latencies, err := e.interleave(subjects, func(one *subject) (runResult, error) {
		return one.measure(ctx, load.Plan{PerS: latencyPostsPerS, Warm: e.Warm, For: e.For}, without(subjects, one))
	})
	if err != nil {
		return nil, err
	}
	best, rates, err := s.measure(ctx, e, subjects)
	if err != nil {
		return nil, err
	}
	rows := s.rows(apart, rates, latencies)
	rows[0].Notes = append(rows[0].Notes, s.concurrencyNote(subjects, best, rates))
	return rows, nil
}

// rows returns the throughput, the latency and, between regions, the added latency in round trips.
func (s Standby) rows(apart time.Duration, rates, latencies [][]runResult) []Row {
	const against = "no standby"
	where := "standby in the same region"
	if apart > 0 {
		where = fmt.Sprintf("standby in another region, %s round trip", apart)
	}
	throughput := Row{Workload: fmt.Sprintf("%s: typical, %d channels, %d sockets", where, s.Channels, s.Sockets), Measure: "posts/s, p99 < 200 ms", Against: against}
	if apart == 0 && s.Typical == TypicalSize() {
		throughput.Targets = atLeast(0.45, 0.6)
	}
	throughput.compare(rates, func(m runResult) float64 { return m.PostsPerS })
	throughput.addDetails(rates)
	latency := Row{Workload: fmt.Sprintf("%s: %d posts/s", where, latencyPostsPerS), Measure: "ack p50, ms", Against: against}
	latency.compare(latencies, func(m runResult) float64 { return float64(m.Ack.P50) / float64(time.Millisecond) })
	latency.addDetails(latencies)
	if apart == 0 || len(latencies) < 2 {
		return []Row{throughput, latency}
	}
	added := Row{
		Workload: latency.Workload, Measure: "added ack p50, round trips", Targets: atMost(2, 1),
		Notes: []string{"the difference between the two latencies of each pair of runs, which includes the standby's commit"},
	}
	var trips []float64
	for i, with := range latencies[0] {
		trips = append(trips, float64(with.Ack.P50-latencies[1][i].Ack.P50)/float64(apart))
	}
	added.set(trips, nil)
	return []Row{throughput, latency, added}
}

// start starts a cluster with two cells, seeds its first workspace and connects the online users to the
// edge of the primary's region.
func (s Standby) start(ctx context.Context, e *Env, dir string, apart time.Duration, standby bool) (_ *subject, err error) {
	out := &subject{name: "no standby"}
	defer func() {
		if err != nil {
			out.close()
		}
	}()
	cfg := cluster.Config{Binary: e.Parley, Dir: dir, Cells: 2}
	if apart > 0 {
		cfg.Cells, cfg.Apart = 1, apart
	}
	e.Say("parley: starting and seeding a cluster")
	if out.parley, err = cluster.Start(ctx, cfg); err != nil {
		return nil, err
	}
	out.proc = out.parley
	seed, online := s.population()
	seeded, err := out.parley.Seed(ctx, seed)
	if err == nil && standby {
		err = out.parley.AddStandby(ctx)
	}
	if err != nil {
		return nil, err
	}
	edges, err := out.parley.Edges()
	if err != nil {
		return nil, err
	}
	if err := out.setLoad(e.openSockets(ctx, "bench", edges[:1], seeded, online)); err != nil {
		return nil, err
	}
	if standby {
		out.name, out.load = "standby", replicatedTraffic{out.load, out.parley}
	}
	return out, nil
}

// replicatedTraffic fails a run in which writes did not wait for the standby, because it would be too fast.
type replicatedTraffic struct {
	traffic
	cluster *cluster.Cluster
}

// Run implements traffic.
func (t replicatedTraffic) Run(ctx context.Context, p load.Plan) (load.Result, error) {
	before, _, err := t.cluster.StandbyWaits(ctx)
	if err != nil {
		return load.Result{}, err
	}
	r, err := t.traffic.Run(ctx, p)
	if err != nil {
		return r, err
	}
	after, released, err := t.cluster.StandbyWaits(ctx)
	if err == nil && (released > 0 || after == before) {
		err = problem.New(problem.Unavailable, "the standby was degraded during the run (%.0f writes confirmed, %.0f released); use an idle machine", after-before, released)
	}
	return r, err
}
