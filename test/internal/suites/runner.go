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
	children *children
}

// runChangedSince is runChanged for the value of BASE.
func (r runner) runChangedSince(ctx context.Context, suites []suite, given string, b budget) ([]result, error) {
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
	return r.runChanged(ctx, suites, base, b)
}

// runChanged runs the suites whose inputs have changed since their last pass and, if base is not nil, since that
// commit. The most relevant come first.
func (r runner) runChanged(ctx context.Context, suites []suite, base *snapshot, b budget) ([]result, error) {
	now := newSnapshot(r.root)
	plans, err := r.plan(ctx, suites, now, base)
	if err == nil {
		plans, err = r.prioritize(ctx, plans, now, base)
	}
	if err != nil {
		return nil, err
	}
	return r.runPlans(ctx, backgroundFirst(plans), b)
}

// runCI runs the gate. If that passes, it runs the other suites without a current pass that fit in the budget. The
// suite whose last pass is oldest comes first, and among those that never passed, the longest.
func (r runner) runCI(ctx context.Context, gate, others []suite, b budget) ([]result, error) {
	plans, err := r.plan(ctx, gate, newSnapshot(r.root), nil)
	if err != nil {
		return nil, err
	}
	results, err := r.runPlans(ctx, plans, budget{})
	if err != nil || ctx.Err() != nil {
		return results, err
	}
	if !succeeded(results) {
		b.end = time.Now()
	}
	if plans, err = r.plan(ctx, others, newSnapshot(r.root), nil); err != nil {
		return results, err
	}
	slices.SortStableFunc(plans, func(a, b plan) int {
		return cmp.Or(a.lastPass.Compare(b.lastPass), cmp.Compare(b.expected(), a.expected()))
	})
	more, err := r.runPlans(ctx, backgroundFirst(plans), b)
	return append(results, more...), err
}

// runAll runs every suite without Go's result cache, and continues after a failure. It skips only what an earlier
// call has passed with the same inputs.
func (r runner) runAll(ctx context.Context, suites []suite) ([]result, error) {
	suites = slices.Clone(suites)
	for i := range suites {
		suites[i].args += " UNCACHED=1" // fingerprints include the arguments, so the other tiers' passes do not match
	}
	plans, err := r.plan(ctx, suites, newSnapshot(r.root), nil)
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
	return r.runPlans(ctx, plans, budget{})
}
