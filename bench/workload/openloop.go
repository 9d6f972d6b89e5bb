package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/load"
	"parley/internal/problem"
)

// OpenLoop is the typical population under open-loop load: users post independently of each other
// and of the server's responses.
type OpenLoop struct {
	Typical
	Search

	Rate    int // if not 0, measure this many posts per second instead of searching
	TLS     bool
	Standby bool // give the workspace a standby in a second cell
	// ReferenceRate is the rate at which a search also compares latency and CPU time with
	// Env.Before, in Env.Runs runs of ReferenceDuration.
	ReferenceRate     int
	ReferenceDuration time.Duration
	// Trace, if set, is the file for an execution trace, which an extra run records for
	// TraceDuration.
	Trace         string
	TraceDuration time.Duration
}

// OpenLoopSize returns the parameters used for the published results.
func OpenLoopSize() OpenLoop {
	return OpenLoop{
		Typical: TypicalSize(), Search: Search{Sustain: time.Minute, Rounds: 1, Seed: 1},
		ReferenceRate: 1000, ReferenceDuration: 10 * time.Second, TraceDuration: 3 * time.Second,
	}
}

const rawDurableHub = "raw durable hub"

// Run measures one rate, or searches for the highest rate with a delivery p99 below 200 ms.
func (o OpenLoop) Run(ctx context.Context, e *Env) ([]Row, error) {
	if o.Rate < 0 || o.Rate > maxRate {
		return nil, problem.Field("rate", "must be 0 to %d", maxRate)
	}
	if o.Trace != "" && (o.TraceDuration < time.Second || o.TraceDuration > time.Minute) {
		return nil, problem.Field("trace-duration", "must be 1 s to 1 min")
	}
	e = e.withTLS(o.TLS)
	own := deployment{name: "Parley", binary: e.Parley, standby: o.Standby}
	deployments := []deployment{own}
	if e.Before != "" {
		deployments = append(deployments, deployment{name: earlierBuild, binary: e.Before, standby: o.Standby})
	}
	if e.Floor {
		deployments = append(deployments, deployment{name: rawDurableHub})
	}
	ts, dir, end, err := o.startTrials(ctx, e, o.Typical, deployments)
	if err != nil {
		return nil, err
	}
	defer end()
	measure := o.measureHighestRate
	if o.Rate > 0 {
		measure = o.measureFixedRate
	}
	rows, rate, err := measure(ctx, ts)
	if err != nil || rate == 0 {
		return rows, err
	}
	rows[0].Profile, err = o.record(ctx, ts, rate, dir)
	return rows, err
}

// CompareBuilds is like Run without the raw durable hub. It measures nothing unless Env.Before is set.
func (o OpenLoop) CompareBuilds(ctx context.Context, e *Env) ([]Row, error) {
	if e.Before == "" {
		return nil, nil
	}
	env := *e
	env.Floor = false
	return o.Run(ctx, &env)
}

// name returns the workload name of a row.
func (o OpenLoop) name(rate string) string {
	name := fmt.Sprintf("open loop, %s: %d channels × %d online of %d, %d sockets", rate, o.Channels, o.Online, o.Members, o.Sockets)
	if o.TLS {
		name += ", TLS"
	}
	if o.Standby {
		name += ", standby"
	}
	return name
}

// targets returns t if the workload is a published one.
func (o OpenLoop) targets(t []Target) []Target {
	if o.Typical != TypicalSize() || o.Standby {
		return nil
	}
	return t
}

// measureHighestRate compares Parley's highest rate with that of each other server.
func (o OpenLoop) measureHighestRate(ctx context.Context, ts *trials) (rows []Row, rate int, err error) {
	var reference []Row
	if ts.env.Before != "" { // first, while both builds have stored the same number of messages
		runs, err := ts.repeat(ctx, ts.subjects[:2], o.ReferenceRate, o.ReferenceDuration)
		if err != nil {
			return nil, 0, err
		}
		reference = o.fixedRateRows(ts.subjects[:2], runs)
		reference[1].Targets = o.targets(atMost(0.3, 0.15))
	}
	found, err := o.search(ctx, ts)
	if err != nil {
		return nil, 0, err
	}
	name := o.name("highest rate")
	if len(found) == 1 {
		rows = append(rows, found[0].row(name, nil))
	}
	for _, other := range found[1:] {
		r := found[0].row(name, other)
		if other.name == earlierBuild {
			r.Targets = o.targets(atLeast(2, 3.3))
		}
		rows = append(rows, r)
	}
	o.describe(&rows[0], ts, found)
	return append(rows, reference...), int(rows[0].Parley.Median), nil
}

// measureFixedRate measures all servers at o.Rate.
func (o OpenLoop) measureFixedRate(ctx context.Context, ts *trials) ([]Row, int, error) {
	runs, err := ts.repeat(ctx, ts.subjects, o.Rate, ts.env.For)
	if err != nil {
		return nil, 0, err
	}
	rows := o.fixedRateRows(ts.subjects, runs)
	rows[0].Notes = append(rows[0].Notes, ts.env.textsNote())
	return rows, o.Rate, nil
}

// fixedRateRows compares the first subject with the second, if there is one. The rows are the
// delivery p50, p99 and maximum, and the CPU time.
func (o OpenLoop) fixedRateRows(subjects []*subject, runs [][]trial) []Row {
	var rows []Row
	for _, metric := range []struct {
		name string
		of   func(*trial) float64
	}{
		{"delivery p50, ms", func(t *trial) float64 { return ms(t.Delivery.P50) }},
		{"delivery p99, ms", func(t *trial) float64 { return ms(t.Delivery.P99) }},
		{"delivery maximum, ms", func(t *trial) float64 { return ms(t.Delivery.Max) }},
		{"server CPU per delivery, µs", func(t *trial) float64 { return micros(t.cpuPerDelivery()) }},
	} {
		r := Row{Workload: o.name(fmt.Sprintf("%d posts/s", runs[0][0].rate)), Measure: metric.name}
		values := make([][]float64, max(len(runs), 2))
		for i := range runs {
			for _, t := range runs[i] {
				values[i] = append(values[i], metric.of(&t))
				r.Counts, r.Aborted = addCounts(r.Counts, t.Counts), r.Aborted || t.Aborted
			}
		}
		if len(subjects) > 1 {
			r.Against = subjects[1].name
		}
		r.set(values[0], values[1])
		rows = append(rows, r)
	}
	for i, s := range subjects {
		for _, t := range runs[i] {
			note := s.name + ", " + t.String()
			if why := t.failure(); why != "" {
				note += "; did not keep up: " + why
			}
			rows[0].Notes = append(rows[0].Notes, note)
		}
	}
	return rows
}

// record takes Parley's CPU profile and execution trace, if they are enabled. Each has its own run,
// so that its overhead affects nothing else.
func (o OpenLoop) record(ctx context.Context, ts *trials, rate int, dir string) ([]Share, error) {
	s := ts.subjects[0]
	plan := func(d time.Duration) load.Plan { return ts.plan(s, rate, d) }
	file := fmt.Sprintf("open-loop-%d.pprof", rate)
	if o.TLS {
		file = "tls-" + file
	}
	shares, err := ts.env.profile(ctx, s, plan(0), filepath.Join(dir, file))
	if err != nil || o.Trace == "" {
		return shares, err
	}
	ts.env.Say("parley: tracing")
	return shares, s.recordUnderLoad(ctx, plan(o.TraceDuration+time.Second), func() error { return s.parley.Trace(ctx, o.TraceDuration, o.Trace) })
}
