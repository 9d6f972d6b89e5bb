package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"
)

// runner runs suites in a repository and keeps their results.
type runner struct {
	root     string // an absolute path
	temp     string // the suites' TMPDIR
	records  records
	uncached bool // ignore the records of earlier runs
	dryRun   bool // list the suites that must run, and run none
	out      io.Writer
}

// runChangedSince is runChanged for the value of BASE.
func (r runner) runChangedSince(ctx context.Context, suites []suite, given string) ([]result, error) {
	commit, err := baseCommit(ctx, r.root, given)
	if err != nil {
		return nil, err
	}
	var base *snapshot
	if commit != "" {
		fmt.Fprintf(r.out, "== comparing the suites' inputs with those in commit %.8s (BASE=commit or none)\n", commit)
		if base, err = checkOut(ctx, r.root, commit, r.temp); err != nil {
			return nil, err
		}
	}
	return r.runChanged(ctx, suites, base)
}

// runChanged runs the suites whose inputs have changed since their last pass and, if base is not nil, since that
// commit. It continues after a failure.
func (r runner) runChanged(ctx context.Context, suites []suite, base *snapshot) ([]result, error) {
	plans, err := r.plan(ctx, suites, base)
	if err != nil {
		return nil, err
	}
	return r.runPlans(ctx, plans)
}

func (r runner) runPlans(ctx context.Context, plans []plan) ([]result, error) {
	var results []result
	for _, p := range plans {
		res, err := r.runPlan(ctx, p)
		if results = append(results, res); err != nil {
			return results, err
		}
	}
	return results, nil
}

// budget limits the suites that follow the gate.
type budget struct {
	end time.Time // a suite starts only if it is expected to finish by then
	// deadline stops a suite that takes much longer than expected. A slow machine is no failure, and the
	// suites' own timeouts detect hangs.
	deadline time.Time
}

// runCI runs the gate. If that passes, it runs the other suites without a current pass that fit in the budget. The
// suite whose last pass is oldest comes first, and among those that never passed, the longest.
func (r runner) runCI(ctx context.Context, gate, others []suite, b budget) ([]result, error) {
	results, err := r.runChanged(ctx, gate, nil)
	if err != nil || ctx.Err() != nil {
		return results, err
	}
	gateFailed := slices.ContainsFunc(results, func(res result) bool { return res.status == failed })
	plans, err := r.plan(ctx, others, nil)
	if err != nil {
		return results, err
	}
	slices.SortStableFunc(plans, func(a, b plan) int {
		return cmp.Or(a.lastPass.Compare(b.lastPass), cmp.Compare(b.expected, a.expected))
	})
	limited, cancel := context.WithDeadline(ctx, b.deadline)
	defer cancel()
	for _, p := range plans {
		res := result{args: p.args, status: left, note: p.describe()}
		if p.skips() || !gateFailed && p.expected <= time.Until(b.end) {
			res, err = r.runPlan(limited, p)
		}
		if (res.status == interrupted || res.status == notRun) && ctx.Err() == nil {
			res.status, res.note = left, "stopped at CI's time limit"
		}
		if results = append(results, res); err != nil {
			return results, err
		}
	}
	return results, nil
}

// runPlan runs the parts of a suite that are due, and records their outcome.
func (r runner) runPlan(ctx context.Context, p plan) (result, error) {
	switch {
	case p.skips() && p.inBase:
		return result{args: p.args, status: skipped, note: "same inputs as in the base commit"}, nil
	case p.skips():
		return result{args: p.args, status: skipped, note: "passed with the same inputs"}, nil
	case r.dryRun:
		return result{args: p.args, status: left, note: p.describe()}, nil
	}
	res := r.runMake(ctx, p.suite, p.variables()...)
	if res.status == notRun {
		return res, nil
	}
	if len(p.due) < len(p.parts) {
		res.note = fmt.Sprintf("%d of %d packages", len(p.due), len(p.parts))
	}
	return res, r.record(ctx, p, res)
}

// describe says how much work a suite has left.
func (p plan) describe() string {
	minutes := max(1, p.expected.Round(time.Minute)/time.Minute)
	if len(p.due) < len(p.parts) {
		return fmt.Sprintf("%d of %d packages; all take about %d min", len(p.due), len(p.parts), minutes)
	}
	return fmt.Sprintf("takes about %d min", minutes)
}

// runAll runs every suite without Go's result cache, and continues after a failure. It skips only what an earlier
// call has passed with the same inputs.
func (r runner) runAll(ctx context.Context, suites []suite) ([]result, error) {
	suites = slices.Clone(suites)
	for i := range suites {
		suites[i].args += " UNCACHED=1" // fingerprints include the arguments, so the other tiers' passes do not match
	}
	plans, err := r.plan(ctx, suites, nil)
	if err != nil {
		return nil, err
	}
	// If a run that ignores earlier passes is interrupted, the run that resumes it must not find them.
	for _, p := range plans {
		for _, i := range p.due {
			if err := r.records.delete(p.keys[i]); err != nil {
				return nil, err
			}
		}
	}
	return r.runPlans(ctx, plans)
}
