package workload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	pending "parley/bench/backlog"
	"parley/bench/load"
	"parley/internal/problem"
)

const (
	// A trial is aborted when the posts of maxPendingSecs seconds are in flight.
	maxPendingSecs    = 2
	trialDrainTimeout = time.Minute
	backlogInterval   = time.Second
	// minBacklogDuration is the shortest fixed-rate run in which the backlog is sampled.
	minBacklogDuration = 20 * time.Second
	// minSamplingDuration is the shortest trial that must yield enough samples to compute the
	// backlog's growth. It leaves time for twice the required number.
	minSamplingDuration = 8 * backlogInterval
	// maxBacklogGrowth is the growth per second, as a share of the post rate, up to which a backlog
	// counts as stable.
	maxBacklogGrowth = 0.03
)

// trial is one open-loop run at a fixed rate. Its serverCPU covers the warm-up, the run and the
// background work that they caused.
type trial struct {
	runResult

	rate           int
	sustained      bool
	backlog        []float64 // sampled every backlogInterval in a sustained trial of Parley
	backlogUnknown bool
	degraded       bool // some writes did not wait for the standby
}

// failure returns why the server did not keep up, or "" if it did.
func (t *trial) failure() string {
	growth, known := pending.Growth(t.backlog)
	growth /= backlogInterval.Seconds()
	switch {
	case t.Delivery.P99 >= typicalP99Limit:
		return "p99 " + Short(t.Delivery.P99)
	case t.Aborted:
		return "aborted with too many late posts"
	case t.Faults() > 0:
		return fmt.Sprintf("%d errors, of which %d rejected posts", t.Faults(), t.Refused)
	case t.degraded:
		return "the standby was degraded"
	case t.backlogUnknown:
		return "the server did not report its backlog"
	case known && growth > maxBacklogGrowth*float64(t.rate):
		return fmt.Sprintf("the backlog grew by %.0f per second", growth)
	default:
		return ""
	}
}

func (t *trial) cpuPerDelivery() time.Duration {
	return t.serverCPU / time.Duration(max(t.Delivered, 1))
}

// String describes the trial's measurements.
func (t *trial) String() string {
	s := fmt.Sprintf("%d posts/s for %s: delivery p50 %s, p99 %s, maximum %s; ack p99 %s; CPU per delivery: server %s, load generator %s; send delay p99 %s",
		t.rate, t.Took.Round(time.Second), Short(t.Delivery.P50), Short(t.Delivery.P99), Short(t.Delivery.Max), Short(t.Ack.P99),
		Short(t.cpuPerDelivery()), Short(perDelivery(t.runResult, t.ClientCPU)), Short(t.SendDelay.P99))
	if n := len(t.backlog); n > 0 {
		s += fmt.Sprintf("; backlog at most %.0f, at the end %.0f", slices.Max(t.backlog), t.backlog[n-1])
	}
	return s
}

// trials runs open-loop trials on a set of servers, one at a time.
type trials struct {
	env      *Env
	subjects []*subject
	texts    load.Texts
	seed     uint64
	count    map[*subject]uint64
}

// plan returns the load of a subject's next trial. The nth trial of every subject has the same
// seed.
func (ts *trials) plan(s *subject, rate int, d time.Duration) load.Plan {
	ts.count[s]++
	return load.Plan{
		PerS: rate, Poisson: true, Seed: ts.seed + ts.count[s], Texts: ts.texts, Warm: ts.env.Warm, For: d,
		MaxPending: maxPendingSecs*rate + minRate, Drain: trialDrainTimeout,
	}
}

// run measures s under p. It starts and ends with an empty backlog, so that background work counts
// toward the CPU time and does not slow down the next trial.
func (ts *trials) run(ctx context.Context, s *subject, p load.Plan, sustained bool) (t trial, err error) {
	t = trial{rate: p.PerS, sustained: sustained}
	ts.env.Say(fmt.Sprintf("%s: %d posts/s for %s", s.name, p.PerS, p.For))
	others := without(ts.subjects, s)
	if s.parley == nil {
		t.runResult, err = s.measure(ctx, p, others)
		t.serverCPU = time.Duration(float64(t.serverCPU) * (t.Took + p.Warm).Seconds() / t.Took.Seconds()) // with the warm-up
		return t, cmp.Or(err, s.checkSockets())
	}
	stop := keepAlive(ctx, ts.subjects)
	degraded, err := s.parley.WatchStandby(ctx)
	if stop(); err != nil {
		return t, err
	}
	samples := func() ([]float64, bool) { return nil, false }
	if sustained {
		samples = s.sampleBacklog(ctx, p.Warm+p.For)
	}
	t.runResult, err = s.measureTotalCPU(ctx, p, others, ts.env.Say)
	t.backlog, t.backlogUnknown = samples()
	if err = cmp.Or(err, s.checkSockets()); err != nil {
		return t, err
	}
	defer keepAlive(ctx, ts.subjects)()
	t.degraded, err = degraded(ctx)
	return t, err
}

// checkSockets returns an error if any socket has broken, during a trial or between trials. The load
// generator does not reconnect, so later trials would be invalid too.
func (s *subject) checkSockets() error {
	if l, ok := s.load.(interface{ Counts() load.Counts }); ok && l.Counts().Broken > 0 {
		return problem.New(problem.Unavailable, "%d sockets broke, which invalidates this trial and all later ones", l.Counts().Broken)
	}
	return nil
}

// sampleBacklog reads the backlog every backlogInterval for d. finish stops it and returns the
// samples. unknown is the result of backlogUnknown.
func (s *subject) sampleBacklog(ctx context.Context, d time.Duration) (finish func() (samples []float64, unknown bool)) {
	ctx, cancel := context.WithTimeout(ctx, d)
	var samples []float64
	failures, done := 0, make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(backlogInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if w, err := s.parley.Behind(ctx); err == nil {
				samples = append(samples, w.All)
			} else if ctx.Err() == nil {
				failures++
			}
		}
	}()
	return func() ([]float64, bool) {
		cancel()
		<-done
		return samples, backlogUnknown(samples, failures, d)
	}
}

// backlogUnknown reports whether sampling for d says too little about the backlog. An overloaded
// server fails most reads, or responds so slowly that there are too few samples.
func backlogUnknown(samples []float64, failures int, d time.Duration) bool {
	_, enough := pending.Growth(samples)
	return failures > len(samples) || !enough && d >= minSamplingDuration
}

// repeat runs Env.Runs trials at one rate on each subject, alternating between them.
func (ts *trials) repeat(ctx context.Context, subjects []*subject, rate int, d time.Duration) ([][]trial, error) {
	runs := make([][]trial, len(subjects))
	for range ts.env.Runs {
		for i, s := range subjects {
			t, err := ts.run(ctx, s, ts.plan(s, rate, d), d >= minBacklogDuration)
			if err != nil {
				return nil, problem.Wrap(err, problem.KindOf(err), "%s: %s", s.name, problem.Show(err))
			}
			runs[i] = append(runs[i], t)
		}
	}
	return runs, nil
}
