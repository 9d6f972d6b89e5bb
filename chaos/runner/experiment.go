// Package runner runs drills. Experiment has the phases that all drills share: steady state, faults,
// recovery and checks. Plan runs a drill file on a cluster.
package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"parley/chaos/canary"
	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/inject"
	"parley/chaos/report"
	"parley/chaos/scenario"
	"parley/internal/sleep"
)

// Experiment is one run of a drill under load.
type Experiment struct {
	// Drill supplies the name, the steady state and the budgets.
	Drill *scenario.Drill
	Load  *canary.Load // not started
	// Faults injects and reverts the faults.
	Faults func(ctx context.Context) error
	// Recover, if set, waits until the cluster has recovered.
	Recover func(ctx context.Context)
	// AppendLogs, if set, returns a file with the append logs of cells that were built with failpoints.
	AppendLogs func() (string, error)
	Check      check.Options // its budgets come from Drill
	Progress   func(text string)
	// Short ends the waits before and after the faults as soon as the users make progress. See Wait.
	Short bool

	meter *meter
}

const (
	connectTimeout = 30 * time.Second
	// settleDuration is how long clients get to reconnect before they must make progress.
	settleDuration  = 4 * time.Second
	deliveryTimeout = 3 * time.Minute
	maxSamples      = 600
	// The users make progress if progressAcks of their posts are acknowledged, and none has waited for progressLatency.
	progressAcks    = 50
	progressLatency = 500 * time.Millisecond
)

// Run adds the outcome of the experiment to r, without deciding the verdict. When ctx is done, it stops
// without checking the history.
func (e *Experiment) Run(ctx context.Context, r *report.Result) {
	e.meter = newMeter()
	e.Load.Recorder.Watch(e.meter.observe)
	if e.Progress == nil {
		e.Progress = func(string) {}
	}
	r.Drill, r.Description, r.Began = e.Drill.Name, e.Drill.Description, time.Now()
	e.Load.Start(ctx)
	err := e.runPhases(ctx, r)
	e.Load.StopPosting()
	if r.Ended = time.Now(); ctx.Err() == nil {
		e.Progress("checking the history")
	}
	finalErr := e.Load.Finish(ctx)
	r.Posts, r.ControlPosts = e.Load.Progress(history.RoleSwarm), e.Load.Progress(history.RoleControl)
	complete := ctx.Err() == nil
	if err = errors.Join(err, finalErr); !complete {
		r.Abort, err = cmp.Or(r.Abort, interrupted), nil
	}
	if err = errors.Join(err, e.checkHistory(r, complete, finalErr == nil)); err != nil {
		r.Error = err.Error()
	}
}

const interrupted = "it was interrupted"

func (e *Experiment) runPhases(ctx context.Context, r *report.Result) error {
	settle, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err := e.Load.Settle(settle); err != nil {
		return fmt.Errorf("no fault was injected, because the users could not connect: %w", err)
	}
	if err := e.checkSteady(ctx, true); err != nil {
		return fmt.Errorf("no fault was injected, because the cluster is not in its steady state: %w", err)
	}
	e.Load.Recorder.Add(history.Record{Kind: history.Fault, Name: e.Drill.Name, State: history.Begin})
	err := e.Faults(ctx)
	e.Load.Recorder.Add(history.Record{Kind: history.Fault, Name: e.Drill.Name, State: history.Ended})
	if e.Recover != nil && ctx.Err() == nil {
		e.Progress("waiting for the cluster to recover")
		e.Recover(ctx)
	}
	if e.Wait(ctx, settleDuration) != nil {
		return err
	}
	e.Load.Recorder.Add(history.Record{Kind: history.Healed})
	after := check.Result{Name: "steady-state", Verdict: check.OK}
	if err := e.checkSteady(ctx, !e.Check.Quiet); err != nil {
		after.Verdict, after.First, after.Late = check.Violated, err.Error(), true
	}
	if after.Examined = e.meter.window().acked; ctx.Err() == nil {
		r.Add("the cluster returns to its steady state", after)
	}
	// The liveness check expects a new message at every user, which takes a while under a low load.
	for until := time.Now().Add(deliveryTimeout); !e.Check.Quiet && after.Verdict == check.OK && !e.meter.allReceived() && time.Now().Before(until); {
		if sleep.For(ctx, pollInterval) != nil {
			break
		}
	}
	return err
}

// Wait lets the users work for d. With Short, it returns as soon as all are connected and have received a new
// message, and their posts are acknowledged without delay. Faults may call it, but not concurrently.
func (e *Experiment) Wait(ctx context.Context, d time.Duration) error {
	e.meter.startWindow()
	if !e.Short {
		return sleep.For(ctx, d)
	}
	for until := time.Now().Add(d); time.Now().Before(until) && !e.makesProgress(); {
		if err := sleep.For(ctx, pollInterval/4); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (e *Experiment) makesProgress() bool {
	waiting, _ := e.meter.status()
	connected := e.Load.Progress("").Open == int64(len(e.Load.People))
	return connected && waiting < progressLatency && e.meter.window().acked >= progressAcks && e.meter.allReceived()
}

// checkSteady watches the users for the steady state's duration, and then runs its commands.
func (e *Experiment) checkSteady(ctx context.Context, posting bool) error {
	want := e.Drill.SteadyState
	e.Progress("checking the steady state for " + want.For.String())
	if err := e.Wait(ctx, want.For); err != nil {
		return err
	}
	if e.Short { // the wait may have ended before the users' next periodic read mark
		var marks sync.WaitGroup
		for user := range e.Load.People {
			marks.Go(func() { e.Load.MarkRead(ctx, user) })
		}
		marks.Wait()
	}
	w := e.meter.window()
	for until := time.Now().Add(connectTimeout); posting && w == (window{longest: w.longest}) && time.Now().Before(until) && sleep.For(ctx, pollInterval) == nil; {
		w = e.meter.window() // the load may be too low for a post within the duration
	}
	switch {
	case w.failed > 0:
		return fmt.Errorf("%d posts failed", w.failed)
	case w.longest > want.MaxLatency:
		return fmt.Errorf("a post took %s, and max_latency is %s", report.Duration(w.longest), want.MaxLatency)
	case posting && w.acked == 0:
		return errors.New("no post was acknowledged")
	}
	return runChecks(ctx, e.Drill.Dir, want.Commands)
}

// runChecks returns the error of the first command that fails.
func runChecks(ctx context.Context, dir string, commands []scenario.Command) error {
	for _, c := range commands {
		ctx, cancel := context.WithTimeout(ctx, inject.CheckTimeout)
		err := inject.Exec(ctx, dir, c)
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}

// checkHistory adds the measurements and, if the run is complete, the guarantees.
func (e *Experiment) checkHistory(r *report.Result, complete, hasFinalState bool) error {
	files := []string{e.Load.File}
	if e.AppendLogs != nil {
		file, err := e.AppendLogs()
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	run, err := check.Load(files...)
	if err != nil {
		return err
	}
	found := run.Check(e.checkOptions(hasFinalState))
	r.Pause, r.ClosedSockets, r.Downtime = found.Pauses[e.Drill.Name], found.Closes[e.Drill.Name], run.Downtime()
	r.Availability = found.Good
	r.Step = (r.Ended.Sub(r.Began) / maxSamples).Truncate(time.Second) + time.Second
	r.Series = run.Series(r.Began, r.Step)
	for i, f := range r.Faults {
		r.Faults[i].LongestWait = run.LongestWait(f.Began, f.Ended)
	}
	if !complete {
		return nil
	}
	own := r.Guarantees
	r.Guarantees = nil
	for _, c := range found.Checks {
		r.Add(check.Describe(c.Name), c)
	}
	r.Guarantees = append(r.Guarantees, own...)
	if limit := e.Drill.Budgets.FailedPosts; limit != nil {
		r.Add("failed posts stay within their budget", withinBudget("failed-posts", r.FailedPosts(), int64(*limit), formatCount))
	}
	if limit := e.Drill.Budgets.ClosedSockets; limit != nil {
		r.Add("closed sockets stay within their budget", withinBudget("closed-sockets", int64(r.ClosedSockets), int64(*limit), formatCount))
	}
	return nil
}

// checkOptions omits the checks whose records this run cannot have.
func (e *Experiment) checkOptions(hasFinalState bool) check.Options {
	o, b := e.Check, e.Drill.Budgets
	o.Key, o.ControlMax = history.DefaultKey, b.ControlGroup
	o.Budgets = map[string]check.Budget{e.Drill.Name: {P99: b.PauseP99, Max: b.PauseMax}}
	hasControlGroup := false
	for _, p := range e.Load.People {
		hasControlGroup = hasControlGroup || p.Role == history.RoleControl
	}
	skip := map[string]bool{"owner": e.AppendLogs == nil, "registry": e.AppendLogs == nil, "walls": !hasControlGroup, "readstate": !hasFinalState}
	o.Only = slices.DeleteFunc(check.Names(), func(name string) bool { return skip[name] })
	return o
}

func formatCount(n int64) string { return strconv.FormatInt(n, 10) }

func withinBudget[T cmp.Ordered](name string, value, limit T, format func(T) string) check.Result {
	out := check.Result{Name: name, Verdict: check.OK, Examined: 1, First: format(value) + ", with a budget of " + format(limit)}
	if value > limit {
		out.Verdict, out.Late = check.Violated, true
	}
	return out
}
