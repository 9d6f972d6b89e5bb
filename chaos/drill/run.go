// Package drill injects faults, one at a time, into a cluster of real processes under simulated
// user load. After each fault it verifies that no invariant was violated and that client pauses
// stayed within budget.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"parley/chaos/check"
	"parley/chaos/report"
	"parley/chaos/runner"
	"parley/chaos/scenario"
	"parley/chaos/swarm"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
)

// Config selects the drills and configures their cluster.
type Config struct {
	Binary string // parley
	// Release means that Binary was built without the tag failpoints, which some drills need.
	Release bool
	Etcd    string // an etcd program; "" = the one in Binary
	// OldBinary is parley of an earlier release. If it is set, the cluster starts on it and only the
	// upgrade drill runs.
	OldBinary string
	// Engines is the path of the tools/engines/engines script. If it is set, one cell uses the
	// script's set cell-1, which the drills wipe and start. All other cells use embedded stores.
	Engines string
	// Mailpit is the path of the mailpit program, which receives the cells' mail. If it is empty, the
	// engines script installs it; on embedded stores, the cells write mail to a folder instead.
	Mailpit string
	Dir     string // for data, logs and histories
	Short   bool   // short mode: shorter waits, no pause budgets, and on engines only drills that exercise the stores
	Only    []string
	// File, if set, is the only drill to run. It gets a cluster with three sites.
	File *scenario.Drill
	// Machines gives File three machines that run `parley serve` instead, one per site.
	Machines bool
	// Watchdog, if set, guards the journal in a directory while a drill file with commands runs.
	Watchdog func(dir string) (dismiss func(), err error)
	Progress func(text string) // of a drill file; optional
	Script   swarm.Script
	Speed    float64
	Away     time.Duration // duration of engine outages; 0 = each drill's default
	Length   time.Duration // see HasLength; 0 = each drill's default
	Seed     uint64        // of the lengths and times of gray failures, and of MixedLoadDrill
	Out      io.Writer     // human-readable progress output
	Log      *slog.Logger
	// Skip, if set, omits drills from the selection.
	Skip func(Drill) bool
	// Finished, if set, receives the result of each built-in drill, and on engines that of ConsistencyCheck. An error
	// ends the run.
	Finished func(context.Context, Result) error

	several bool // Run runs more than one drill
}

// ConsistencyCheck names the comparison of a cell's stores that follows the drills on engines.
const ConsistencyCheck = "store-consistency"

// finish reports a result.
func (c Config) finish(ctx context.Context, r Result) error {
	if c.Finished != nil && ctx.Err() == nil { // the result of a canceled drill is meaningless
		return c.Finished(ctx, r)
	}
	return nil
}

// firstBinary returns the binary that the cluster starts on.
func (c Config) firstBinary() string { return cmp.Or(c.OldBinary, c.Binary) }

// Result is the outcome of one drill.
type Result struct {
	Drill   Drill
	Took    time.Duration
	Err     error // failure to run the drill
	Report  check.Report
	API     time.Duration // highest latency of a control plane write
	Control swarm.Progress
	Swarm   swarm.Progress
	Storm   *stormResult
	Stood   time.Duration // longest stall of the whole machine during the drill
	Notes   []string      // the drill's own measurements
	// Outcome is the full report; nil if the drill could not start.
	Outcome *report.Result
}

// Durations and timeouts of the phases before and after a fault.
const (
	steadyDuration = 3 * time.Second
	connectTimeout = 30 * time.Second
	// warmUpDuration is how long newly started engines receive load before the first fault. Their
	// JIT compilers saturate the machine for a minute or two.
	warmUpDuration = 90 * time.Second
)

// engineAckBaseline is the p99 ack latency without faults on a two-core machine that also runs the
// database servers. It is added to the budgets, which cover only the latency caused by a fault.
//
// Short mode runs wherever tests do, including busy shared machines. It therefore only detects
// invariant violations and waits longer than hangThreshold.
const (
	engineAckBaseline = 500 * time.Millisecond
	hangThreshold     = 40 * time.Second
)

// applicable returns the drills that apply to the configured stores, with their budgets adjusted.
func (c Config) applicable() (out []Drill) {
	for _, d := range Drills() {
		switch {
		case c.Short:
			d.P99, d.Max, d.Control, d.lenient = hangThreshold, hangThreshold, hangThreshold, true
			if d.API > 0 {
				d.API = hangThreshold
			}
		case c.Engines != "" && !d.Engines && d.sites == nil:
			d.P99, d.Max = d.P99+engineAckBaseline, d.Max+engineAckBaseline
		}
		if (d.Name == UpgradeDrill) != (c.OldBinary != "") {
			continue
		}
		if c.Engines == "" && !d.Engines || c.Engines != "" && !d.Embedded {
			out = append(out, d)
		}
	}
	return out
}

// inShortMode reports whether short mode includes d. It includes nearly all drills on embedded stores, and
// on engines those that exercise the stores.
func (c Config) inShortMode(d Drill) bool { return d.Short || c.Engines == "" && !d.longOnly }

// drills returns the drills that the configuration names, or by default all that apply.
func (c Config) drills() ([]Drill, error) {
	switch {
	case c.File != nil:
		d := fromFile(c.File)
		if d.sites = (&siteOptions{}); c.Machines {
			d.sites.machines = &machineOptions{
				regions:  []string{"eu", "us", "ap"},
				onHost:   !slices.ContainsFunc(c.File.Faults, func(f scenario.Fault) bool { return f.Do.OfNetwork() }),
				ownDisks: slices.ContainsFunc(c.File.Faults, func(f scenario.Fault) bool { return f.Do == scenario.FillDisk }),
			}
		}
		return []Drill{d}, nil
	case c.OldBinary == "" && slices.Contains(c.Only, UpgradeDrill):
		return nil, errors.New("the upgrade drill needs --old-binary; `make drills-upgrade` builds one")
	case c.OldBinary != "" && (c.Engines != "" || slices.ContainsFunc(c.Only, func(name string) bool { return name != UpgradeDrill })):
		return nil, errors.New("--old-binary applies only to the upgrade drill, which runs on embedded stores")
	}
	var out []Drill
	for _, d := range c.applicable() {
		if len(c.Only) > 0 && !slices.Contains(c.Only, d.Name) || len(c.Only) == 0 && c.Short && !c.inShortMode(d) {
			continue
		}
		switch {
		case !d.Failpoints || !c.Release:
			out = append(out, d)
		case len(c.Only) > 0:
			return nil, problem.New(problem.Unsupported, "drill %s needs a build with -tags failpoints, such as `make drill-binaries` makes; `parley chaos list` marks these drills", d.Name)
		}
	}
	for _, name := range c.Only {
		if !slices.ContainsFunc(out, func(d Drill) bool { return d.Name == name }) {
			return nil, fmt.Errorf("no drill %q for the configured stores; run `parley chaos list` to see the drills", name)
		}
	}
	return out, nil
}

// supported omits the drills that this host cannot run, and says why. It returns an error if such a drill was named.
func (c Config) supported(ctx context.Context, drills []Drill) (out []Drill, _ error) {
	for _, d := range drills {
		var err error
		if d.NeedsRoot() {
			err = checkNetwork(ctx)
		}
		switch {
		case err == nil:
			out = append(out, d)
		case len(c.Only) > 0 || !problem.Is(err, problem.Unsupported):
			return nil, problem.Wrap(err, problem.KindOf(err), "cannot run the drill %s: %s", d.Name, problem.Show(err))
		default:
			fmt.Fprintf(c.Out, "skipping %s: %s\n", d.Name, problem.Show(err))
		}
	}
	return out, nil
}

// run runs one drill, checks its history and writes its reports. name is the prefix of the drill's users,
// channels and files.
func (w *cluster) run(ctx context.Context, d Drill, name string) Result {
	began, longestStall, idle := time.Now(), monitorStalls(), process.MeasureIdle()
	w.mu.Lock()
	w.apiLatency, w.storm, w.violations, w.notes = 0, nil, nil, nil
	w.mu.Unlock()
	run := w.runCode
	if d.File != nil {
		run = w.runFile
	} else if w.machines != nil {
		run = w.runOnMachines
	}
	outcome, err := run(ctx, d, name)
	if w.cfg.Engines != "" { // they can saturate the machine, which then delays the control group too
		w.reportNote("the processors were %.0f %% idle", idle())
	}
	r := Result{Drill: d, Err: err, API: w.apiLatency, Storm: w.storm, Notes: w.notes, Took: time.Since(began), Stood: longestStall()}
	if err == nil {
		if w.cfg.Engines != "" && !w.cfg.Short {
			outcome.SlowBeforeFaults = describeSlowSteadyState(outcome)
			outcome.Decide()
		}
		r = r.with(outcome)
		r.Err = errors.Join(r.Err, outcome.WriteFiles(filepath.Join(w.cfg.Dir, name)))
	}
	return r
}

// runCode runs a drill that is written in Go, on the cluster's own workspaces.
func (w *cluster) runCode(ctx context.Context, d Drill, name string) (_ *report.Result, err error) {
	if w.swarm, err = w.newWorkload(ctx, d, name); err == nil && d.sites != nil && d.sites.standby {
		err = w.protect(ctx, swarmWorkspace, w.standbyCell().id)
	}
	if err != nil {
		return nil, err
	}
	out := &report.Result{}
	e := w.newExperiment(d, check.Options{Quiet: d.Quiet, KeepSockets: d.sites != nil})
	e.Faults = func(ctx context.Context) error {
		f := report.Fault{Name: d.Name, Began: time.Now()}
		err := d.Do(ctx, w)
		if f.Ended = time.Now(); err == nil {
			f.Evidence = "the drill's own steps succeeded"
		}
		out.Faults = append(out.Faults, f)
		return err
	}
	if d.Name != UpgradeDrill { // a release writes no append log, so it would be incomplete
		e.AppendLogs = w.appendLogs(name)
	}
	if d.sites != nil && d.sites.losesEdge {
		e.Check.LostEdges = []string{w.publicURL(targetEdge)}
	}
	if d.Quiet {
		e.Check.MinPosts = 1
	}
	addFailovers := func(*report.Result) {}
	if d.sites != nil && d.sites.standby {
		addFailovers = runner.WatchStandby(ctx, w.api, swarmWorkspace)
	}
	e.Run(ctx, out)
	addFailovers(out)
	return w.conclude(d, out), nil
}

// newExperiment prepares a drill that is written in Go, on the current workload.
func (w *cluster) newExperiment(d Drill, o check.Options) *runner.Experiment {
	w.experiment = &runner.Experiment{Drill: d.settings(), Load: w.swarm.Load, Check: o, Short: w.cfg.Short}
	return w.experiment
}

// conclude adds the drill's own checks and measurements to its result, and decides the verdict.
func (w *cluster) conclude(d Drill, out *report.Result) *report.Result {
	w.checkBudgets(d)
	for _, v := range w.violations {
		out.Add("the drill's own check", v)
	}
	out.Notes = w.notes
	out.Decide()
	return out
}

// settings returns the steady state and the budgets of a drill that is written in Go.
func (d Drill) settings() *scenario.Drill {
	s := &scenario.Drill{
		Name: d.Name, Description: d.Title, SteadyState: scenario.SteadyState{For: steadyDuration, MaxLatency: hangThreshold},
		Budgets: scenario.Budgets{PauseP99: d.P99, PauseMax: d.Max, ControlGroup: d.Control},
	}
	if d.noFailedPosts {
		s.Budgets.FailedPosts = new(0)
	}
	return s
}

// checkBudgets reports the drill's own measurements that exceed their budgets.
func (w *cluster) checkBudgets(d Drill) {
	if failure := (Result{Drill: d, API: w.apiLatency, Storm: w.storm}).failure(); failure != "" {
		w.violations = append(w.violations, check.Result{Name: "budget", Verdict: check.Violated, Late: true, First: failure})
	}
}

// waitForRecovery waits until the cells, edges and control nodes are ready, and verifies that there
// is a Raft leader.
func (w *cluster) waitForRecovery(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, name := range append(w.servingNames(), w.controlNames()...) {
		if err := w.waitForReady(ctx, name); err != nil {
			return err
		}
	}
	_, err := w.leader(ctx)
	return err
}

func (w *cluster) waitForReady(ctx context.Context, name string) error {
	for {
		err := w.Node(name).Ready(ctx)
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%s is not ready: %w", name, err)
		}
	}
}
