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

// Typical is many channels of which each has a few members online, every message
// on disk before it is acked or shown.
type Typical struct {
	Channels int
	Members  int // of each channel
	Online   int // of them
	Sockets  int
}

// TypicalSize is the table's.
func TypicalSize() Typical { return Typical{Channels: 1000, Members: 50, Online: 10, Sockets: 2000} }

// typicalP99Limit is what people still take for at once.
const typicalP99Limit = 200 * time.Millisecond

// Run measures posts a second at the most posts in flight that keep the p99 of
// delivery below its bound.
func (t Typical) Run(ctx context.Context, e *Env) ([]Row, error) {
	if t.Channels < 1 || t.Online < 1 || t.Online > t.Members || t.Sockets < t.Online || t.Sockets*t.Members%t.Online != 0 {
		return nil, problem.Field("sockets", "must be at least the members online per channel, and divide evenly")
	}
	dir, remove, err := e.tempDir("typical")
	if err != nil {
		return nil, err
	}
	defer remove()
	sides, end, err := e.startSubjects(
		func() (*subject, error) { return t.startParley(ctx, e, dir) },
		func() (*subject, error) { return e.hubSubject(ctx, dir, true, t.subscriptions()) },
	)
	if err != nil {
		return nil, err
	}
	defer end()
	best, runs, err := t.measure(ctx, e, sides)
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
	r.Notes = append(r.Notes, t.concurrencyNote(sides, best, runs))
	r.Profile, err = e.profile(ctx, sides[0], load.Plan{InFlight: best[sides[0]], Warm: e.Warm / 2}, filepath.Join(dir, "typical.pprof"))
	if err != nil {
		return nil, err
	}
	cost, err := t.measureCPUCost(ctx, e, dir, sides)
	return append([]Row{r}, cost...), err
}

// measure searches each side's best, and measures it in turns with the others'.
func (t Typical) measure(ctx context.Context, e *Env, sides []*subject) (best map[*subject]int, runs [][]runResult, err error) {
	best = map[*subject]int{}
	for _, s := range sides {
		if best[s], err = t.findConcurrency(ctx, e, s, without(sides, s)); err != nil {
			return nil, nil, err
		}
	}
	runs, err = e.interleave(sides, func(s *subject) (m runResult, err error) {
		m, best[s], err = climb(best[s], func(n int) (runResult, error) {
			return s.measure(ctx, load.Plan{InFlight: n, Warm: e.Warm, For: e.For}, without(sides, s))
		})
		return m, err
	})
	return best, runs, err
}

// maxClimbSteps bounds the steps of one run, up or down.
const maxClimbSteps = 4

// climb is one run: the most posts a second with a p99 below its bound. It begins at the
// load that was best last, and looks again whether more or less is better: the machine is
// not always as fast. Whatever goes wrong on the way counts.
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

// concurrencyNote says what was in flight, and in how many runs the bound was broken.
func (t Typical) concurrencyNote(sides []*subject, best map[*subject]int, runs [][]runResult) string {
	var notes []string
	for i, side := range sides {
		over := 0
		for _, m := range runs[i] {
			if m.Delivery.P99 >= typicalP99Limit {
				over++
			}
		}
		notes = append(notes, fmt.Sprintf("%s: %d posts in flight in the last run, p99 of delivery over 200 ms in %d of %d runs", side.name, best[side], over, len(runs[i])))
	}
	return strings.Join(notes, "; ")
}

// startParley makes Members ÷ Online times as many people as sockets, each in as many
// channels, and every so-manieth comes online: each channel has Online of them.
func (t Typical) startParley(ctx context.Context, e *Env, dir string) (*subject, error) {
	users := t.Sockets * t.Members / t.Online
	every := t.Members / t.Online
	seed := cluster.Seed{Prefix: "typical", Users: users, Channels: t.Channels, Members: t.Members}
	return e.parleySubject(ctx, dir, seed, 1, func(user int) bool { return user%every == 0 })
}

// subscriptions is the same for the floor: channel c has the Online sockets from
// c × Online on.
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

// Bounds of the search: in steps of half as many more, from a quiet hour to more than any
// server takes.
const (
	minInFlight    = 16
	maxInFlight    = 8192
	searchWarm     = 500 * time.Millisecond
	searchDuration = 1500 * time.Millisecond
)

// findConcurrency finds about the posts in flight that give the most posts a second below the
// bound of latency.
func (t Typical) findConcurrency(ctx context.Context, e *Env, s *subject, others []*subject) (best int, err error) {
	bestRate := 0.0
	best = minInFlight
	for n := minInFlight; n <= maxInFlight; n += n / 2 {
		e.Say(fmt.Sprintf("%s: searching, %d in flight", s.name, n))
		plan := load.Plan{InFlight: n, Warm: searchWarm, For: searchDuration}
		m, err := s.measure(ctx, plan, others)
		if err == nil && m.Delivery.P99 >= typicalP99Limit { // once may be the machine's fault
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
