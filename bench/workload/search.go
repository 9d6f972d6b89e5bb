package workload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/internal/problem"
)

// Search configures a search for the highest fixed rate at which a server keeps up. Its short
// trials last Env.For.
type Search struct {
	Sustain time.Duration // duration of the trial that confirms a rate
	Rounds  int           // number of independent searches
	Seed    uint64        // of the arrival times, channels and texts
}

// MaxRounds is the upper limit of Search.Rounds.
const MaxRounds = 20

func (s Search) validateSearch() error {
	switch {
	case s.Sustain < time.Second || s.Sustain > time.Hour:
		return problem.Field("sustain", "must be 1 s to 1 h")
	case s.Rounds < 1 || s.Rounds > MaxRounds:
		return problem.Field("rounds", "must be 1 to %d", MaxRounds)
	}
	return nil
}

// searchResult holds the trials of one server and the rate that each round found.
type searchResult struct {
	name   string
	trials []trial
	rates  []float64
}

// search finds each deployment's highest rate, in s.Rounds rounds. If first is not nil, it is called with
// each new server before the search.
func (s Search) search(ctx context.Context, e *Env, t Typical, deployments []deployment, first func(int, *trials) error) ([]*searchResult, error) {
	found := make([]*searchResult, len(deployments))
	for i, d := range deployments {
		found[i] = &searchResult{name: d.name}
	}
	return found, s.alternate(ctx, e, t, deployments, s.Rounds, func(i int, ts *trials) error {
		if first != nil {
			if err := first(i, ts); err != nil {
				return err
			}
		}
		return s.searchOnce(ctx, ts, found[i])
	})
}

// searchOnce adds the trials and the result of one search to found.
func (s Search) searchOnce(ctx context.Context, ts *trials, found *searchResult) error {
	search := newRateSearch()
	for !search.done {
		p := ts.plan(search.rate, ts.env.For)
		if search.sustained {
			p.For, p.P99Limit = s.Sustain, typicalP99Limit
		}
		t, err := ts.run(ctx, p, search.sustained)
		if err != nil {
			return err
		}
		found.trials = append(found.trials, t)
		search.record(t.failure() == "", t.Aborted)
	}
	found.rates = append(found.rates, float64(search.result()))
	return nil
}

// row compares r's highest rate with that of baseline, which may be nil.
func (r *searchResult) row(name string, baseline *searchResult) Row {
	row := Row{Workload: name, Measure: "posts/s, p99 < 200 ms"}
	trials, rates := r.trials, []float64(nil)
	if baseline != nil {
		row.Against, rates, trials = baseline.name, baseline.rates, slices.Concat(trials, baseline.trials)
	}
	row.set(r.rates, rates)
	for _, t := range trials {
		t.Refused, t.Rejection = 0, "" // an overloaded server may reject posts; that fails the trial, not the benchmark
		row.Counts = addCounts(row.Counts, t.Counts)
	}
	return row
}

// describe adds the method, the outcome of every trial and the latency curves to a row.
func (s Search) describe(row *Row, e *Env, found []*searchResult) {
	row.Notes = append(row.Notes, fmt.Sprintf("Searches per server: %d, with trials of %s. A rate counts only after a trial of %s. %s", s.Rounds, e.For, s.Sustain, e.textsNote()))
	for _, r := range found {
		var outcomes []string
		for _, t := range r.trials {
			outcome := cmp.Or(t.failure(), "passed")
			if t.sustained && t.failure() == "" && slices.Contains(r.rates, float64(t.rate)) {
				row.Notes = append(row.Notes, r.name+", "+t.String()+".")
			}
			if t.sustained {
				outcome = "sustained, " + outcome
			}
			outcomes = append(outcomes, fmt.Sprintf("%d (%s)", t.rate, outcome))
		}
		row.Notes = append(row.Notes, fmt.Sprintf("%s, all trials in posts/s: %s.", r.name, strings.Join(outcomes, ", ")))
		row.Curves = append(row.Curves, r.curve())
	}
}

// curve returns the latency of the short trials by rate.
func (r *searchResult) curve() Curve {
	c := Curve{Name: r.name, Sustained: statOf(r.rates).Median}
	byRate := map[int][]runResult{}
	for _, t := range r.trials {
		if !t.sustained {
			byRate[t.rate] = append(byRate[t.rate], t.runResult)
		}
	}
	for rate, runs := range byRate {
		c.Points = append(c.Points, Point{
			PostsPerS: float64(rate),
			P50:       median(runs, func(m runResult) float64 { return ms(m.Delivery.P50) }),
			P99:       median(runs, func(m runResult) float64 { return ms(m.Delivery.P99) }),
		})
	}
	slices.SortFunc(c.Points, func(a, b Point) int { return cmp.Compare(a.PostsPerS, b.PostsPerS) })
	return c
}
