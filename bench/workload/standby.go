package workload

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"parley/internal/problem"
)

// Standby measures what a synchronous standby costs. It puts open-loop load on three clusters, of which
// one runs at a time: with a standby in another process, with one in another region, and without one.
type Standby struct {
	Typical
	Search // the zero value selects that of StandbySize

	RoundTrip time.Duration // simulated, between the regions
}

// StandbySize returns the parameters used for the published results.
func StandbySize() Standby {
	return Standby{Typical: TypicalSize(), Search: comparisonSearch(), RoundTrip: 40 * time.Millisecond}
}

// latencyPostsPerS is the post rate at which latency is measured. It is too low for posts to queue.
const latencyPostsPerS = 50

// Run measures the highest rate and the post latency with and without a standby.
func (s Standby) Run(ctx context.Context, e *Env) ([]Row, error) {
	if s.RoundTrip <= 0 || s.RoundTrip >= typicalP99Limit/2 {
		return nil, problem.Field("round-trip", "must be above 0 and below %s", typicalP99Limit/2)
	}
	s.Search = cmp.Or(s.Search, comparisonSearch())
	const near, far, none = 0, 1, 2
	deployments := []deployment{
		near: {name: "standby in another process", binary: e.Parley, standby: true},
		far:  {name: fmt.Sprintf("standby in another region, %s round trip", s.RoundTrip), binary: e.Parley, standby: true, apart: s.RoundTrip},
	}
	if e.Floor {
		deployments = append(deployments, deployment{name: "no standby", binary: e.Parley})
	}
	latencies := make([][]runResult, len(deployments))
	found, err := s.search(ctx, e, s.Typical, deployments, func(i int, ts *trials) error {
		runs, err := measureLatency(ctx, ts)
		latencies[i] = append(latencies[i], runs...)
		return err
	})
	if err != nil {
		return nil, err
	}
	var baseline *searchResult
	var baselineLatency []runResult
	if e.Floor {
		baseline, baselineLatency = found[none], latencies[none]
	}
	rows := append(s.rows(found[near], baseline, latencies[near], baselineLatency), s.rows(found[far], baseline, latencies[far], baselineLatency)...)
	s.describe(&rows[0], e, found)
	if !e.Floor {
		return rows, nil
	}
	if s.Typical == TypicalSize() {
		rows[0].Targets = atLeast(0.5, 0.7)
	}
	return append(rows, s.addedLatency(rows[len(rows)-1])), nil
}

// measureLatency measures a cluster at latencyPostsPerS. It fails if writes did not wait for a standby,
// because they would be too fast.
func measureLatency(ctx context.Context, ts *trials) (runs []runResult, err error) {
	for range ts.env.Runs {
		t, err := ts.runAt(ctx, latencyPostsPerS, ts.env.For)
		if err != nil {
			return nil, err
		}
		if t.degraded {
			return nil, problem.New(problem.Unavailable, "the standby was degraded during a run; use an idle machine")
		}
		runs = append(runs, t.runResult)
	}
	return runs, nil
}

// rows returns the highest rate and the latency of one cluster with a standby.
func (s Standby) rows(with, baseline *searchResult, latencies, baselineLatencies []runResult) []Row {
	throughput := with.row(fmt.Sprintf("%s: open loop, %d channels, %d sockets", with.name, s.Channels, s.Sockets), baseline)
	latency := Row{Workload: fmt.Sprintf("%s: %d posts/s", with.name, latencyPostsPerS), Measure: "ack p50, ms", Against: throughput.Against}
	latency.compare([][]runResult{latencies, baselineLatencies}, func(m runResult) float64 { return ms(m.Ack.P50) })
	return []Row{throughput, latency}
}

// addedLatency converts the latency of a standby in another region to round trips.
func (s Standby) addedLatency(latency Row) Row {
	added := Row{
		Workload: latency.Workload, Measure: "added ack p50, round trips", Targets: atMost(2, 1), Counts: latency.Counts,
		Notes: []string{"The added latency is the difference between the corresponding runs of two clusters, and includes the standby's commit."},
	}
	var trips []float64
	for i, with := range latency.Parley.Runs {
		trips = append(trips, (with-latency.Floor.Runs[i])/ms(s.RoundTrip))
	}
	added.set(trips, nil)
	return added
}
