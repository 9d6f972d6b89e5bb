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

// search finds each subject's highest rate. The subjects take turns after every trial, so that
// changes in the machine's speed affect all of them.
func (s Search) search(ctx context.Context, ts *trials) ([]*searchResult, error) {
	found := make([]*searchResult, len(ts.subjects))
	for i, one := range ts.subjects {
		found[i] = &searchResult{name: one.name}
	}
	for range s.Rounds {
		searches := make([]*rateSearch, len(found))
		for i := range searches {
			searches[i] = newRateSearch()
		}
		for _, sustained := range []bool{false, true} {
			if err := s.runPhase(ctx, ts, searches, sustained, found); err != nil {
				return nil, err
			}
		}
		for i, search := range searches {
			found[i].rates = append(found[i].rates, float64(search.result()))
		}
	}
	return found, nil
}

// runPhase runs the short or the sustained trials of all searches.
func (s Search) runPhase(ctx context.Context, ts *trials, searches []*rateSearch, sustained bool, found []*searchResult) error {
	inPhase := func(search *rateSearch) bool { return !search.done && search.sustained == sustained }
	for slices.ContainsFunc(searches, inPhase) {
		for i, search := range searches {
			if !inPhase(search) {
				continue
			}
			p := ts.plan(ts.subjects[i], search.rate, ts.env.For)
			if sustained {
				p.For, p.P99Limit = s.Sustain, typicalP99Limit
			}
			t, err := ts.run(ctx, ts.subjects[i], p, sustained)
			if err != nil {
				return problem.Wrap(err, problem.KindOf(err), "%s: %s", found[i].name, problem.Show(err))
			}
			found[i].trials = append(found[i].trials, t)
			search.record(t.failure() == "", t.Aborted)
		}
	}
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
func (s Search) describe(row *Row, ts *trials, found []*searchResult) {
	row.Notes = append(row.Notes, fmt.Sprintf("Searches per server: %d, with trials of %s. A rate counts only after a trial of %s. %s", s.Rounds, ts.env.For, s.Sustain, ts.env.textsNote()))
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
