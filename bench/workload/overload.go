package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Overload measures a cell to which one workspace offers a multiple of its capacity, which is the highest rate of
// posts with a delivery p99 below 200 ms. The clients ignore retry delays.
type Overload struct {
	Typical
	Search // for the capacity. Each overload also lasts Sustain.

	Parts    []string // empty means all of OverloadParts
	Factor   float64  // the offered load, as a multiple of the capacity
	Capacity int      // if not 0, the posts per second to assume for every build instead of searching
	Messages int      // the history of the workspace that moves
}

// OverloadSize returns the parameters used for the published results.
func OverloadSize() Overload {
	return Overload{Typical: TypicalSize(), Sustain: time.Minute, Rounds: 1, Seed: 1, Factor: overloadFactor, Messages: 100_000}
}

// OverloadParts returns the measurements that follow that of the capacity.
func OverloadParts() []string { return []string{"neighbour", "throughput", "standby", "move"} }

const (
	// normalPerS is the load before and after an overload, and that of the light workspace beside a move.
	normalPerS = 200
	// quietPerS is the rate of the quiet workspace's only active user.
	quietPerS = 20
	maxFactor = 10
	// Latency is normal again at the start of recoveryWindows consecutive windows whose p99 is at most three
	// times that before the overload, or acceptableP99.
	recoveryWindow, recoveryWindows = time.Second, 3
	recoveryTimeout                 = time.Minute
)

// overloadRuns holds a build's capacity, and one value per run for each metric.
type overloadRuns struct {
	build             deployment
	capacity, offered int       // posts per second
	capacityRSS       []float64 // one per search

	shared, alone                                        floodRuns // beside the quiet workspace, and without it
	quietP99, quietFailed                                []float64
	overloadRSS, recovery, degraded, quietMove, busyMove []float64

	counts load.Counts // without refusals
	notes  map[string][]string
}

// floodRuns holds the results of the overloading workspace.
type floodRuns struct {
	completed []float64 // as a share of the capacity
	p99       []float64 // of the admitted posts, in ms
}

func (r *floodRuns) add(m runResult, capacity int) {
	r.completed, r.p99 = append(r.completed, m.PostsPerS/float64(capacity)), append(r.p99, ms(m.Delivery.P99))
}

func (r *overloadRuns) count(c load.Counts) {
	c.Refused, c.Rejection = 0, ""
	r.counts = addCounts(r.counts, c)
}

// Run finds the capacity and then measures each part, every time on a new server. Env.Before, if set, takes turns
// with the measured build, at a multiple of its own capacity.
func (o Overload) Run(ctx context.Context, e *Env) ([]Row, error) {
	if len(o.Parts) == 0 {
		o.Parts = OverloadParts()
	}
	if err := o.validateOverload(); err != nil {
		return nil, err
	}
	defer isolateGenerators()()
	builds, err := o.findCapacities(ctx, e)
	if err != nil {
		return nil, err
	}
	for range e.Runs {
		for _, part := range o.Parts {
			for _, all := range builds {
				if err := o.measurePart(ctx, e, part, all); err != nil {
					return nil, err
				}
			}
		}
	}
	return o.rows(builds), nil
}

func (o Overload) validateOverload() error {
	switch i := slices.IndexFunc(o.Parts, func(p string) bool { return !slices.Contains(OverloadParts(), p) }); {
	case i >= 0:
		return problem.Field("only", "unknown part %q; choose from %q", o.Parts[i], OverloadParts())
	case !(o.Factor >= 1 && o.Factor <= maxFactor):
		return problem.Field("factor", "must be 1 to %d", maxFactor)
	case o.Capacity < 0 || o.Capacity > maxRate:
		return problem.Field("capacity", "must be 0 to %d", maxRate)
	}
	return o.validateSearch()
}

// findCapacities returns the measured build, and then the earlier one if there is one.
func (o Overload) findCapacities(ctx context.Context, e *Env) (builds []*overloadRuns, err error) {
	deployments := []deployment{{name: "Parley", binary: e.Parley}}
	if e.Before != "" {
		deployments = append(deployments, deployment{name: earlierBuild, binary: e.Before})
	}
	var found []*searchResult
	if o.Capacity == 0 {
		if found, err = o.search(ctx, e, o.Typical, deployments, nil); err != nil {
			return nil, err
		}
	}
	for i, d := range deployments {
		all := &overloadRuns{build: d, capacity: o.Capacity, notes: map[string][]string{}}
		if found != nil {
			all.setCapacity(found[i])
		}
		if all.capacity == 0 {
			return nil, problem.New(problem.Unavailable,
				"%s sustained no rate with a p99 below %s; use an idle machine, or set --capacity", d.name, typicalP99Limit)
		}
		all.offered = int(o.Factor * float64(all.capacity))
		builds = append(builds, all)
	}
	return builds, nil
}

func (r *overloadRuns) setCapacity(found *searchResult) {
	r.capacity = int(statOf(found.rates).Median)
	for _, t := range found.trials {
		if r.count(t.Counts); t.sustained && t.failure() == "" && slices.Contains(found.rates, float64(t.rate)) {
			r.capacityRSS = append(r.capacityRSS, float64(t.peakRSS)/1e6)
		}
	}
}

func (o Overload) measurePart(ctx context.Context, e *Env, part string, all *overloadRuns) error {
	d := all.build
	d.standby = part == "standby"
	on := func(measure func(context.Context, *trials, *overloadRuns) error) error {
		return e.withServer(ctx, o.Typical, d, func(ts *trials) error { return measure(ctx, ts, all) })
	}
	switch part {
	case "neighbour":
		return on(o.measureNeighbour)
	case "throughput":
		return on(o.measureThroughput)
	case "standby":
		return on(o.measureStandby)
	}
	for _, overloaded := range []bool{false, true} {
		if err := on(func(ctx context.Context, ts *trials, all *overloadRuns) error {
			return o.measureMove(ctx, ts, overloaded, all)
		}); err != nil {
			return err
		}
	}
	return nil
}

// describe returns a note on one overload.
func (r *overloadRuns) describe(m runResult) string {
	return fmt.Sprintf("%s, with a capacity of %d posts/s: %d/s offered, %.0f/s completed and %d refused; delivery p50 %s, p99 %s; "+
		"send delay p99 %s; CPU: server %.2f cores, load generator %.2f",
		r.build.name, r.capacity, r.offered, m.PostsPerS, m.Refused, Short(m.Delivery.P50), Short(m.Delivery.P99),
		Short(m.SendDelay.P99), m.serverCPU.Seconds()/m.Took.Seconds(), m.ClientCPU.Seconds()/m.Took.Seconds())
}

// measureNeighbour overloads the cell while one user of another workspace posts.
func (o Overload) measureNeighbour(ctx context.Context, ts *trials, all *overloadRuns) error {
	s := ts.subject
	stop := keepAlive(ctx, []*subject{s})
	quiet, _, err := ts.addWorkspace(ctx, cluster.Seed{Prefix: "quiet", Users: 1, Channels: 1, Members: 1})
	if stop(); err != nil {
		return err
	}
	defer quiet.load.Close()
	var m runResult
	heavy, err := s.measureUntil(ctx, ts.overloadPlan(all.offered, backgroundTimeout), func(ctx context.Context) (err error) {
		m, err = quiet.measure(ctx, load.Plan{PerS: quietPerS, For: o.Sustain}, nil)
		return err
	})
	if err != nil {
		return err
	}
	all.count(heavy.Counts)
	all.count(m.Counts)
	all.shared.add(heavy, all.capacity)
	all.quietP99, all.quietFailed = append(all.quietP99, ms(m.Delivery.P99)), append(all.quietFailed, float64(m.Faults()))
	all.notes["neighbour"] = append(all.notes["neighbour"], all.describe(heavy)+"; the quiet workspace's p50 was "+Short(m.Delivery.P50))
	return nil
}

func (o Overload) measureThroughput(ctx context.Context, ts *trials, all *overloadRuns) error {
	s := ts.subject
	before, err := s.measure(ctx, ts.plan(normalPerS, recoveryWindows*recoveryWindow), nil)
	if err != nil {
		return err
	}
	peak, began := samplePeakRSS(s.parley), time.Now()
	m, err := s.measure(ctx, ts.overloadPlan(all.offered, o.Sustain), nil)
	all.overloadRSS = append(all.overloadRSS, float64(peak())/1e6)
	if err != nil {
		return err
	}
	all.count(m.Counts)
	all.alone.add(m, all.capacity)
	all.notes["throughput"] = append(all.notes["throughput"], all.describe(m))
	ended, normalSince, limit := began.Add(o.Sustain), time.Now(), max(3*before.Delivery.P99, acceptableP99)
	for normal := 0; normal < recoveryWindows && time.Since(ended) < recoveryTimeout; {
		p := ts.plan(normalPerS, recoveryWindow)
		p.Warm = 0
		window, err := s.measure(ctx, p, nil)
		if err != nil {
			return err
		}
		all.count(window.Counts)
		if normal++; window.Delivery.P99 > limit || window.Refused > 0 {
			normal, normalSince = 0, time.Now()
		}
	}
	all.recovery = append(all.recovery, normalSince.Sub(ended).Seconds())
	return nil
}

func (o Overload) measureStandby(ctx context.Context, ts *trials, all *overloadRuns) error {
	s := ts.subject
	stop := keepAlive(ctx, []*subject{s})
	wasDegraded, err := s.parley.WatchStandby(ctx)
	if stop(); err != nil {
		return err
	}
	m, err := s.measure(ctx, ts.overloadPlan(all.offered, o.Sustain), nil)
	if err != nil {
		return err
	}
	degraded, err := wasDegraded(ctx) // a failover also leaves the workspace without a ready standby
	all.count(m.Counts)
	all.degraded = append(all.degraded, map[bool]float64{true: 1}[degraded])
	all.notes["standby"] = append(all.notes["standby"], all.describe(m))
	return err
}

// loadBeforeMove is how long the load has run when the move begins.
const loadBeforeMove = 5 * time.Second

// measureMove moves the workspace out of a cell in which a light workspace posts. Unless overloaded is set,
// the moving workspace makes no requests.
func (o Overload) measureMove(ctx context.Context, ts *trials, overloaded bool, all *overloadRuns) error {
	s := ts.subject
	light, err := o.prepareMove(ctx, ts, all.capacity)
	if err != nil {
		return err
	}
	defer light.load.Close()
	var m runResult
	move := func(ctx context.Context) (err error) {
		if _, err = light.measure(ctx, load.Plan{PerS: normalPerS, For: loadBeforeMove}, nil); err == nil {
			m, err = light.measureWhile(ctx, normalPerS, s.parley.Move)
		}
		return err
	}
	note := all.build.name + ", without its load"
	if overloaded {
		var heavy runResult
		heavy, err = s.measureUntil(ctx, ts.overloadPlan(all.offered, backgroundTimeout), move)
		all.count(heavy.Counts)
		all.busyMove, note = append(all.busyMove, m.Took.Seconds()), all.describe(heavy)
	} else {
		stop := keepAlive(ctx, []*subject{s})
		err = move(ctx)
		stop()
		all.quietMove = append(all.quietMove, m.Took.Seconds())
	}
	all.counts = addCounts(all.counts, m.Counts)
	all.notes["move"] = append(all.notes["move"], note+"; the light workspace's delivery p99 was "+Short(m.Delivery.P99))
	return errors.Join(err, s.checkSockets())
}

// prepareMove fills the workspace, starts the target cell and returns the light workspace.
func (o Overload) prepareMove(ctx context.Context, ts *trials, capacity int) (*subject, error) {
	s := ts.subject
	for posted := 0; posted < o.Messages; {
		m, err := s.measure(ctx, ts.capacityPlan(time.Duration(o.Messages-posted)*time.Second/time.Duration(2*capacity)+100*time.Millisecond), nil)
		if posted += int(m.Posts); err != nil {
			return nil, err
		}
	}
	defer keepAlive(ctx, []*subject{s})()
	if err := s.parley.Settle(ctx, 0, backlogProgress(ts.env.Say)); err != nil {
		return nil, err
	}
	light, _, err := ts.addWorkspace(ctx, chatterSeed())
	if err != nil {
		return nil, err
	}
	if err := s.parley.StartSecondCell(ctx); err != nil {
		light.load.Close()
		return nil, err
	}
	return light, nil
}

// rows returns the rows of each build. Only those of the first have targets.
func (o Overload) rows(builds []*overloadRuns) []Row {
	rows := o.rowsOf(builds[0])
	for _, earlier := range builds[1:] {
		for _, r := range o.rowsOf(earlier) {
			r.Workload, r.Targets = r.Workload+", "+earlier.build.name, nil
			rows = append(rows, r)
		}
	}
	return rows
}

func (o Overload) rowsOf(all *overloadRuns) (rows []Row) {
	const completed, admitted = "completed posts ÷ capacity", "p99 of the admitted posts, ms"
	name := fmt.Sprintf("%g × the capacity for %s", o.Factor, o.Sustain)
	shared := name + ", beside a quiet workspace"
	add := func(r Row, own, baseline []float64) {
		if len(own) > 0 && (r.Against == "" || len(baseline) > 0) {
			r.Counts = all.counts
			r.set(own, baseline)
			rows = append(rows, r)
		}
	}
	add(Row{Workload: shared, Measure: completed, Targets: atLeast(0.7, 0.9), Notes: all.notes["neighbour"]}, all.shared.completed, nil)
	add(Row{Workload: shared, Measure: admitted, Targets: atMost(1000, 250)}, all.shared.p99, nil)
	add(Row{Workload: shared, Measure: "p99 of the quiet workspace, ms", Targets: atMost(100, 20)}, all.quietP99, nil)
	add(Row{Workload: shared, Measure: "failed posts of the quiet workspace", Targets: atMost(0)}, all.quietFailed, nil)
	add(Row{Workload: name, Measure: completed, Targets: atLeast(0.8), Notes: all.notes["throughput"]}, all.alone.completed, nil)
	add(Row{Workload: name, Measure: admitted, Targets: atMost(1000, 250)}, all.alone.p99, nil)
	add(Row{Workload: name, Measure: "peak RSS, MB", Against: "at capacity", Targets: atMost(1.5)}, all.overloadRSS, all.capacityRSS)
	add(Row{Workload: name, Measure: "time until latency is normal again, s", Targets: atMost(5)}, all.recovery, nil)
	add(Row{Workload: name + ", standby", Measure: "failovers or degraded standbys", Targets: atMost(0), Notes: all.notes["standby"]}, all.degraded, nil)
	add(Row{
		Workload: fmt.Sprintf("move of a workspace with %d messages that offers %g × the capacity", o.Messages, o.Factor),
		Measure:  "duration, s",
		Against:  "without its load", Targets: atMost(3), Notes: all.notes["move"],
	}, all.busyMove, all.quietMove)
	return rows
}
