package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Typical is a workload of many channels with a few online members each. Every message is synced
// before it is acked or delivered.
type Typical struct {
	Channels int
	Members  int // per channel
	Online   int // connected members per channel
	Sockets  int
}

// TypicalSize returns the parameters used for the published results.
func TypicalSize() Typical { return Typical{Channels: 1000, Members: 50, Online: 10, Sockets: 2000} }

// typicalP99Limit is the highest latency that users still perceive as instant.
const typicalP99Limit = 200 * time.Millisecond

func (t Typical) validate() error {
	if t.Channels < 1 || t.Online < 1 || t.Online > t.Members || t.Sockets < t.Online || t.Sockets*t.Members%t.Online != 0 {
		return problem.Field("sockets", "must be at least the number of online members per channel, and sockets × members must be divisible by that number")
	}
	return nil
}

// Run measures the highest throughput, in posts per second, at which the p99 delivery latency stays
// below 200 ms.
func (t Typical) Run(ctx context.Context, e *Env) ([]Row, error) {
	if err := t.validate(); err != nil {
		return nil, err
	}
	dir, remove, err := e.tempDir("typical")
	if err != nil {
		return nil, err
	}
	defer remove()
	subjects, end, err := e.startSubjects(
		ctx,
		func() (*subject, error) { return t.startParley(ctx, e, dir) },
		func() (*subject, error) { return e.hubSubject(ctx, dir, true, t.subscriptions()) },
	)
	if err != nil {
		return nil, err
	}
	defer end()
	best, runs, err := t.measure(ctx, e, subjects)
	if err != nil {
		return nil, err
	}
	r := Row{
		Workload: fmt.Sprintf("typical: %d channels × %d online of %d, %d sockets, durable", t.Channels, t.Online, t.Members, t.Sockets),
		Measure:  "posts/s, p99 < 200 ms", Against: "raw durable hub",
	}
	if t == TypicalSize() {
		r.Targets = atLeast(0.15, 0.25)
	}
	r.compare(runs, func(m runResult) float64 { return m.PostsPerS })
	r.addDetails(runs)
	r.Notes = append(r.Notes, t.concurrencyNote(subjects, best, runs))
	r.Profile, err = e.profile(ctx, subjects[0], load.Plan{InFlight: best[subjects[0]], Warm: e.Warm / 2}, filepath.Join(dir, "typical.pprof"))
	if err != nil {
		return nil, err
	}
	cost, err := t.measureCPUCost(ctx, e, dir, subjects)
	return append([]Row{r}, cost...), err
}

// measure finds the best concurrency for each subject and then measures the subjects in alternating
// runs.
func (t Typical) measure(ctx context.Context, e *Env, subjects []*subject) (best map[*subject]int, runs [][]runResult, err error) {
	best = map[*subject]int{}
	for _, s := range subjects {
		if best[s], err = t.findConcurrency(ctx, e, s, without(subjects, s)); err != nil {
			return nil, nil, err
		}
	}
	runs, err = e.interleave(subjects, func(s *subject) (m runResult, err error) {
		m, best[s], err = climb(best[s], func(n int) (runResult, error) {
			return s.measure(ctx, load.Plan{InFlight: n, Warm: e.Warm, For: e.For}, without(subjects, s))
		})
		return m, err
	})
	return best, runs, err
}

// maxClimbSteps limits the concurrency adjustments in one run.
const maxClimbSteps = 4

// climb performs one run, hill-climbing to the highest throughput within the p99 limit. It starts
// at the previous best concurrency and adjusts it, because machine speed varies. The result
// includes the error counts of all steps.
func climb(from int, measure func(inFlight int) (runResult, error)) (best runResult, at int, err error) {
	var counts load.Counts
	fits := func(n int) (m runResult, ok bool) {
		if err == nil {
			m, err = measure(n)
			counts = addCounts(counts, m.Counts)
		}
		return m, err == nil && m.Delivery.P99 < typicalP99Limit
	}
	at = from
	best, ok := fits(at)
	for step := 0; ok && step < maxClimbSteps; step++ {
		more := at + max(at/2, 1)
		m, still := fits(more)
		if !still || m.PostsPerS <= best.PostsPerS {
			break
		}
		best, at = m, more
	}
	for step := 0; !ok && step < maxClimbSteps && at > 1; step++ {
		at = max(at*2/3, 1)
		best, ok = fits(at)
	}
	best.Counts = counts
	return best, at, err
}

// concurrencyNote describes each subject's final concurrency and how many of its runs exceeded the
// p99 limit.
func (t Typical) concurrencyNote(subjects []*subject, best map[*subject]int, runs [][]runResult) string {
	var notes []string
	for i, s := range subjects {
		over := 0
		for _, m := range runs[i] {
			if m.Delivery.P99 >= typicalP99Limit {
				over++
			}
		}
		notes = append(notes, fmt.Sprintf("%s: %d posts in flight in the last run, delivery p99 above 200 ms in %d of %d runs", s.name, best[s], over, len(runs[i])))
	}
	return strings.Join(notes, "; ")
}

// population returns n = Members ÷ Online users per socket, spread evenly over the channels. Every nth
// user is online, so each channel has Online connected members.
func (t Typical) population() (_ cluster.Seed, online func(user int) bool) {
	users := t.Sockets * t.Members / t.Online
	every := t.Members / t.Online
	return cluster.Seed{Prefix: "typical", Users: users, Channels: t.Channels, Members: t.Members}, func(user int) bool { return user%every == 0 }
}

// startParley starts a cluster and connects the online users.
func (t Typical) startParley(ctx context.Context, e *Env, dir string) (*subject, error) {
	seed, online := t.population()
	return e.parleySubject(ctx, dir, seed, 1, online)
}

// subscriptions returns the equivalent channel list for each baseline socket. Channel c has Online
// consecutive sockets, starting at c × Online.
func (t Typical) subscriptions() [][]int {
	follows := make([][]int, t.Sockets)
	for ch := range t.Channels {
		for n := range t.Online {
			at := (ch*t.Online + n) % t.Sockets
			follows[at] = append(follows[at], ch)
		}
	}
	return slices.DeleteFunc(follows, func(chs []int) bool { return len(chs) == 0 })
}

// The concurrency search rises in steps of 50 %, from a light load to more than any server can
// handle.
const (
	minInFlight    = 16
	maxInFlight    = 8192
	searchWarm     = 500 * time.Millisecond
	searchDuration = 1500 * time.Millisecond
)

// findConcurrency estimates the number of posts in flight that maximizes throughput within the p99
// limit.
func (t Typical) findConcurrency(ctx context.Context, e *Env, s *subject, others []*subject) (best int, err error) {
	bestRate := 0.0
	best = minInFlight
	for n := minInFlight; n <= maxInFlight; n += n / 2 {
		e.Say(fmt.Sprintf("%s: tuning concurrency, %d in flight", s.name, n))
		plan := load.Plan{InFlight: n, Warm: searchWarm, For: searchDuration}
		m, err := s.measure(ctx, plan, others)
		if err == nil && m.Delivery.P99 >= typicalP99Limit { // retry once, since the machine may have stalled
			m, err = s.measure(ctx, plan, others)
		}
		if err != nil {
			return 0, err
		}
		if m.Delivery.P99 >= typicalP99Limit {
			break
		}
		if m.PostsPerS > bestRate {
			bestRate, best = m.PostsPerS, n
		}
	}
	return best, nil
}
