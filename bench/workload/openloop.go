package workload

import (
	"cmp"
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
	QUIC    bool // the edge reaches the cell as if it were another process
	Standby bool // give the workspace a standby in a second cell
	// ReferenceRate is the rate at which a search also compares latency, CPU time and memory with
	// Env.Before, in Env.Runs runs of ReferenceDuration. 0 selects the highest rate of that build.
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
		Typical: TypicalSize(), Sustain: time.Minute, Rounds: 1, Seed: 1,
		ReferenceDuration: time.Minute, TraceDuration: 3 * time.Second,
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
	e = e.withTLS(o.TLS).withQUIC(o.QUIC)
	own := deployment{name: "Parley", binary: e.Parley, standby: o.Standby}
	deployments := []deployment{own}
	if e.Before != "" {
		deployments = append(deployments, deployment{name: earlierBuild, binary: e.Before, standby: o.Standby})
	}
	if e.Floor {
		deployments = append(deployments, deployment{name: rawDurableHub})
	}
	measure := o.measureHighestRate
	if o.Rate > 0 {
		measure = o.measureFixedRate
	}
	rows, rate, err := measure(ctx, e, deployments)
	if err != nil || rate == 0 || e.Profile == 0 && o.Trace == "" {
		return rows, err
	}
	return rows, o.alternate(ctx, e, o.Typical, deployments[:1], 1, func(_ int, ts *trials) (err error) {
		rows[0].Profile, err = o.record(ctx, ts, rate)
		return err
	})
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
	if o.QUIC {
		name += ", QUIC"
	}
	if o.Standby {
		name += ", standby"
	}
	return name
}

// rateTargets returns the targets against release 0.3.0, which apply to the published population.
func (o OpenLoop) rateTargets() []Target {
	if o.Typical != TypicalSize() || o.TLS || o.QUIC {
		return nil
	}
	return atLeast(1.3, 1.7)
}

// measureHighestRate compares Parley's highest rate with that of each other server.
func (o OpenLoop) measureHighestRate(ctx context.Context, e *Env, deployments []deployment) (rows []Row, rate int, err error) {
	found, err := o.search(ctx, e, o.Typical, deployments, nil)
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
			r.Targets = o.rateTargets()
		}
		rows = append(rows, r)
	}
	o.describe(&rows[0], e, found)
	if e.Before != "" {
		reference, err := o.measureReference(ctx, e, deployments[:2], cmp.Or(o.ReferenceRate, int(statOf(found[1].rates).Median)))
		if err != nil {
			return nil, 0, err
		}
		rows = append(rows, reference...)
	}
	return rows, int(rows[0].Parley.Median), nil
}

// measureReference compares two builds at one rate, unless that is 0.
func (o OpenLoop) measureReference(ctx context.Context, e *Env, builds []deployment, rate int) ([]Row, error) {
	if rate == 0 {
		return nil, nil
	}
	runs, err := o.repeat(ctx, e, builds, rate, o.ReferenceDuration)
	if err != nil {
		return nil, err
	}
	return o.fixedRateRows(builds, runs), nil
}

// measureFixedRate measures all servers at o.Rate.
func (o OpenLoop) measureFixedRate(ctx context.Context, e *Env, deployments []deployment) ([]Row, int, error) {
	runs, err := o.repeat(ctx, e, deployments, o.Rate, e.For)
	if err != nil {
		return nil, 0, err
	}
	rows := o.fixedRateRows(deployments, runs)
	rows[0].Notes = append(rows[0].Notes, e.textsNote())
	return rows, o.Rate, nil
}

// repeat runs Env.Runs trials at one rate on each deployment, each on a new server.
func (o OpenLoop) repeat(ctx context.Context, e *Env, deployments []deployment, rate int, d time.Duration) ([][]trial, error) {
	runs := make([][]trial, len(deployments))
	return runs, o.alternate(ctx, e, o.Typical, deployments, e.Runs, func(i int, ts *trials) error {
		t, err := ts.runAt(ctx, rate, d)
		runs[i] = append(runs[i], t)
		return err
	})
}

// fixedRateRows compares the first server with the second, if there is one. The rows are the
// delivery p50, p99 and maximum, the CPU time and the memory.
func (o OpenLoop) fixedRateRows(subjects []deployment, runs [][]trial) []Row {
	var rows []Row
	for _, metric := range []struct {
		name string
		of   func(*trial) float64
	}{
		{"delivery p50, ms", func(t *trial) float64 { return ms(t.Delivery.P50) }},
		{"delivery p99, ms", func(t *trial) float64 { return ms(t.Delivery.P99) }},
		{"delivery maximum, ms", func(t *trial) float64 { return ms(t.Delivery.Max) }},
		{"server CPU per delivery, µs", func(t *trial) float64 { return micros(t.cpuPerDelivery()) }},
		{"peak RSS, MB", func(t *trial) float64 { return float64(t.peakRSS) / 1e6 }},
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
	if len(subjects) > 1 && subjects[1].name == rawDurableHub { // its memory is not sampled
		rows = rows[:len(rows)-1]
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
func (o OpenLoop) record(ctx context.Context, ts *trials, rate int) ([]Share, error) {
	s := ts.subject
	plan := func(d time.Duration) load.Plan { return ts.plan(rate, d) }
	file := fmt.Sprintf("open-loop-%d.pprof", rate)
	if o.TLS {
		file = "tls-" + file
	}
	shares, err := ts.env.profile(ctx, s, plan(0), filepath.Join(ts.dir, file))
	if err != nil || o.Trace == "" {
		return shares, err
	}
	ts.env.Say("parley: tracing")
	return shares, s.recordUnderLoad(ctx, plan(o.TraceDuration+time.Second), func() error { return s.parley.Trace(ctx, o.TraceDuration, o.Trace) })
}
