package load

import (
	"cmp"
	"context"
	"time"

	"parley/internal/problem"
)

// Plan holds the parameters of one run.
type Plan struct {
	InFlight int // closed loop: posts in flight across all channels (L1)
	PerS     int // open loop: posts per second; excludes InFlight
	// Poisson makes an open-loop run draw its intervals from an exponential distribution, and its
	// channels, senders and texts at random. Runs with the same Seed draw the same sequence.
	// Without Poisson, intervals are constant and all choices are round-robin.
	Poisson bool
	Seed    uint64
	Texts   Texts // the zero value selects one text of BodyBytes bytes

	Warm, For time.Duration   // durations of the warm-up and the measurement
	Until     <-chan struct{} // closing it ends the measurement early
	Drain     time.Duration   // timeout for the last posts; 0 = DrainMax
	// MaxPending, if not 0, aborts an open-loop run when more posts than that are in flight.
	MaxPending int
	// P99Limit, if not 0, aborts an open-loop run when so many deliveries have exceeded the limit
	// that the p99 of the full run would exceed it too.
	P99Limit time.Duration
}

// Run posts according to p and measures throughput and latency.
func (l *Load) Run(ctx context.Context, p Plan) (Result, error) {
	if (p.InFlight < 1) == (p.PerS < 1) || p.For <= 0 || len(l.order) == 0 {
		return Result{}, problem.Field("plan", "requires exactly one of InFlight and PerS, a positive duration, and a socket subscribed to a channel")
	}
	if len(p.Texts.encoded) == 0 {
		p.Texts = filler()
	}
	before := l.sum
	l.plan, l.refill, l.pacer = p, p.InFlight > 0, newPacer(p, l.now())
	for range p.InFlight {
		l.post(l.now())
	}
	if err := l.runUntil(ctx, l.overloaded, "warm", p.Warm); err != nil {
		return Result{}, err
	}
	r, err := l.measure(ctx)
	if err != nil {
		return Result{}, err
	}
	l.refill, l.pacer = false, pacer{}
	if err := l.runUntil(ctx, func() bool { return len(l.pending) == 0 }, "drain", cmp.Or(p.Drain, DrainMax)); err != nil {
		return Result{}, err
	}
	if p.PerS > 0 { // include posts that finished during the drain, which are the delayed ones
		r.Ack, r.Delivery, r.SendDelay = latencyOf(l.ack), latencyOf(l.delivery), latencyOf(l.sendDelay)
	}
	l.expirePending()
	r.Counts = l.sum.minus(before)
	return r, nil
}

// measure runs the measured phase of the current plan.
func (l *Load) measure(ctx context.Context) (Result, error) {
	if !l.overloaded() { // otherwise the warm-up's latencies are the only ones
		l.resetHistograms()
	}
	l.slow = 0
	maxSlow := l.plannedDeliveries() / 100
	aborted := func() bool { return l.overloaded() || l.slow > maxSlow }
	from, began, cpu := l.sum, time.Now(), selfCPU()
	if err := l.runUntil(ctx, func() bool { return closed(l.plan.Until) || aborted() }, "run", l.plan.For); err != nil {
		return Result{}, err
	}
	took := max(time.Since(began), time.Nanosecond)
	return Result{
		Took: took, PostsPerS: rate(l.sum.Posts-from.Posts, took), DeliveriesPerS: rate(l.sum.Delivered-from.Delivered, took),
		Ack: latencyOf(l.ack), Delivery: latencyOf(l.delivery), ClientCPU: selfCPU() - cpu, Aborted: aborted(),
	}, nil
}

func (l *Load) overloaded() bool { return l.plan.MaxPending > 0 && len(l.pending) > l.plan.MaxPending }

// plannedDeliveries returns the expected number of deliveries in the measured phase of an open-loop
// run.
func (l *Load) plannedDeliveries() int64 {
	subscriptions := 0
	for _, ch := range l.order {
		subscriptions += len(ch.sockets)
	}
	return int64(float64(l.plan.PerS) * l.plan.For.Seconds() * float64(subscriptions) / float64(len(l.order)))
}

// sendDue sends the posts whose scheduled time has passed.
func (l *Load) sendDue() {
	for now := l.now(); !l.overloaded(); {
		scheduled, due := l.pacer.take(now)
		if !due {
			return
		}
		record(l.sendDelay, int64(l.now()-scheduled))
		l.post(scheduled)
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func rate(n int64, d time.Duration) float64 { return float64(n) / d.Seconds() }
