package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// minPartialRun is the least time for which it is worth starting a suite that cannot finish.
const minPartialRun = 2 * time.Minute

// budget limits the time of a run. The zero value has no limit.
type budget struct {
	end time.Time // a suite starts only if it is expected to finish by then
	// deadline stops a suite that takes longer than expected. A slow machine is no failure, and the
	// suites' own timeouts detect hangs.
	deadline time.Time
	partial  bool // also start a suite that cannot finish, if the next run can resume it
}

func (b budget) admits(p plan) bool {
	available := time.Until(b.end)
	return b.end.IsZero() || p.expected() < available || b.partial && p.kind.passed != "" && available > minPartialRun
}

func backgroundFirst(plans []plan) []plan {
	background := slices.DeleteFunc(slices.Clone(plans), func(p plan) bool { return !p.background })
	return append(background, slices.DeleteFunc(plans, func(p plan) bool { return p.background })...)
}

// runPlans runs the foreground suites one after another, and beside them the background suites. It continues after a
// failure. Only this goroutine records results, because the end of a foreground suite stops all other child processes.
func (r runner) runPlans(ctx context.Context, plans []plan, b budget) (_ []result, err error) {
	if slices.ContainsFunc(plans, func(p plan) bool { return p.background }) {
		if err := os.MkdirAll(filepath.Join(r.temp, backgroundDir), 0o750); err != nil {
			return nil, err
		}
	}
	results, outputs := make([]result, len(plans)), make([]tail, len(plans))
	queue := make(chan int, len(plans)) // closed after the last suite
	var background sync.WaitGroup
	background.Go(func() {
		for i := range queue {
			results[i] = r.runPlan(ctx, plans[i], b, &outputs[i])
		}
	})
	for i, p := range plans {
		if p.background {
			queue <- i
			continue
		}
		results[i] = r.runPlan(ctx, p, b, r.out)
		err = errors.Join(err, r.record(ctx, p, results[i]))
	}
	close(queue)
	background.Wait()
	for i, p := range plans {
		if p.background {
			fmt.Fprintf(r.out, "%s", outputs[i])
			err = errors.Join(err, r.record(ctx, p, results[i]))
		}
	}
	return results, err
}

// runPlan runs the parts of a suite that are due, if the budget allows.
func (r runner) runPlan(ctx context.Context, p plan, b budget, out io.Writer) result {
	switch {
	case p.skips() && p.inBase:
		return result{args: p.args, status: skipped, note: "same inputs as in the base commit"}
	case p.skips():
		return result{args: p.args, status: skipped, note: "passed with the same inputs"}
	case ctx.Err() != nil:
		return result{args: p.args, status: notRun}
	case r.dryRun || !b.admits(p):
		return p.leave(result{args: p.args}, fmt.Sprintf("takes about %d min", max(1, p.expected().Round(time.Minute)/time.Minute)))
	}
	limited := ctx
	if !b.deadline.IsZero() {
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, b.deadline)
		defer cancel()
	}
	res := r.runMake(limited, p, out)
	if res.status == interrupted && ctx.Err() == nil {
		return p.leave(res, "stopped at the time limit")
	}
	if len(p.due) < len(p.parts) {
		res.note = fmt.Sprintf("%d of %d %s", len(p.due), len(p.parts), p.kind.plural)
	}
	if p.background {
		res.note = strings.TrimPrefix(res.note+", in the background", ", ")
	}
	return res
}

// leave marks a suite as left for a later run, and names its remaining parts unless all remain.
func (p plan) leave(res result, reason string) result {
	res.status, res.note = left, reason
	if names := p.dueNames(res); len(names) > 0 && len(names) < len(p.parts) {
		res.note = fmt.Sprintf("%d of %d %s; %s", len(names), len(p.parts), p.kind.plural, reason)
		res.remaining = names
	}
	return res
}
