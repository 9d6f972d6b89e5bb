package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/bench/internal/scaling"
	"parley/internal/collect"
	"parley/internal/problem"
)

// Scaling compares the time that operations take in a large, skewed workspace and in a small one.
type Scaling struct {
	Factor float64 // of the large workspace's size
	// MaxRestore is the multiple of the full backup's time after which a run stops the restore.
	MaxRestore float64
}

const (
	maxScalingFactor = 10
	slowestShown     = 5
)

// Run measures this build and, in alternating runs, Env.Before.
func (w Scaling) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	switch {
	case !(w.Factor >= 0 && w.Factor <= maxScalingFactor):
		return nil, problem.Field("factor", "must be 0 to %d", maxScalingFactor)
	case !(w.MaxRestore > 2 && w.MaxRestore <= 1000):
		return nil, problem.Field("max-restore", "must be above 2, which is the required ratio, and at most 1,000")
	}
	dir, err := e.preparedDir()
	if err != nil {
		return nil, err
	}
	prepared, err := scaling.Prepare(ctx, cmp.Or(e.Before, e.Parley), dir, w.Factor, e.Say)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, prepared.Close()) }()
	var runs scalingRuns
	for range e.Runs {
		for build, binary := range e.builds() {
			timings, err := prepared.Run(ctx, binary, w.MaxRestore)
			if err != nil {
				return nil, err
			}
			runs[build] = append(runs[build], timings)
		}
	}
	return runs.rows(), nil
}

// scalingRuns holds the runs of this build and of the earlier one.
type scalingRuns [2][][]scaling.Timing

func (r scalingRuns) rows() (rows []Row) {
	for _, t := range r[0][0] {
		row := r.ratio(t.Name+": large ÷ small", func(run []scaling.Timing) (_, _ time.Duration) {
			t := scaling.Find(run, t.Name)
			return t.Large, t.Small
		})
		if row.Notes = []string{r.describe(t.Name)}; !t.Grows {
			row.Targets = atMost(5, 2)
		}
		rows = append(rows, row)
	}
	restore := r.ratio("restore ÷ full backup", func(run []scaling.Timing) (_, _ time.Duration) {
		return scaling.Find(run, scaling.Restore).Large, scaling.Find(run, scaling.FullBackup).Large
	})
	restore.Targets, restore.Notes = atMost(2, 1), []string{"slowest in the large workspace: " + r.slowest()}
	return append(rows, restore)
}

// ratio returns a row with the quotient of two times in each run.
func (r scalingRuns) ratio(measure string, of func([]scaling.Timing) (dividend, divisor time.Duration)) Row {
	quotient := func(run []scaling.Timing) float64 {
		dividend, divisor := of(run)
		return float64(dividend) / float64(divisor)
	}
	row := Row{Workload: "scaling", Measure: measure}
	row.set(collect.Map(r[0], quotient), collect.Map(r[1], quotient))
	return row
}

// medians returns a build's median times for an operation. The result is stopped if any run was.
func (r scalingRuns) medians(build int, name string) scaling.Timing {
	timings := collect.Map(r[build], func(run []scaling.Timing) scaling.Timing { return scaling.Find(run, name) })
	return scaling.Timing{
		Name:    name,
		Small:   time.Duration(statOf(collect.Map(timings, func(t scaling.Timing) float64 { return float64(t.Small) })).Median),
		Large:   time.Duration(statOf(collect.Map(timings, func(t scaling.Timing) float64 { return float64(t.Large) })).Median),
		Stopped: slices.ContainsFunc(timings, func(t scaling.Timing) bool { return t.Stopped }),
	}
}

func (r scalingRuns) describe(name string) string {
	times := func(build int) string {
		t := r.medians(build, name)
		if t.Stopped {
			return fmt.Sprintf("%s small, stopped after %s large", Short(t.Small), Short(t.Large))
		}
		return fmt.Sprintf("%s small, %s large", Short(t.Small), Short(t.Large))
	}
	if len(r[1]) == 0 {
		return name + ": " + times(0)
	}
	return fmt.Sprintf("%s: %s; %s: %s", name, times(0), earlierBuild, times(1))
}

func (r scalingRuns) slowest() string {
	all := collect.Map(r[0][0], func(t scaling.Timing) scaling.Timing { return r.medians(0, t.Name) })
	slices.SortFunc(all, func(a, b scaling.Timing) int { return cmp.Compare(b.Large, a.Large) })
	all = all[:min(slowestShown, len(all))]
	return strings.Join(collect.Map(all, func(t scaling.Timing) string { return t.Name + " " + Short(t.Large) }), "; ")
}
