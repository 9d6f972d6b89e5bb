package drill

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"parley/chaos/canary"
	"parley/chaos/inject"
	"parley/chaos/report"
	"parley/chaos/runner"
	"parley/chaos/scenario"
	"parley/internal/problem"
)

//go:embed builtin/*.yaml
var builtinFiles embed.FS

// Source returns the file of a built-in drill.
func Source(name string) ([]byte, error) {
	b, err := builtinFiles.ReadFile("builtin/" + name + ".yaml")
	if err != nil {
		return nil, problem.New(problem.NotFound, "there is no drill file named %q; `parley chaos list` marks the drills that have one", name)
	}
	return b, nil
}

// builtin returns the drill that a built-in file defines. If that file is invalid, the drill fails.
func builtin(name string, short bool) Drill {
	b, err := Source(name)
	var file *scenario.Drill
	if err == nil {
		file, err = scenario.Parse(name+".yaml", b)
	}
	if err != nil {
		return Drill{Name: name, Do: func(context.Context, *cluster) error { return err }}
	}
	d := fromFile(file)
	d.Short = short
	return d
}

func fromFile(f *scenario.Drill) Drill {
	return Drill{Name: f.Name, Title: f.Description, P99: f.Budgets.PauseP99, Max: f.Budgets.PauseMax, Control: f.Budgets.ControlGroup, File: f}
}

// Random returns a random drill for the cluster that Config.File gets.
func Random(seed uint64, length time.Duration) *scenario.Drill {
	return scenario.Random(seed, length, []string{"eu-1", "us-1"}, []string{"eu", "us", "ap"})
}

// RandomOnMachines is like Random for Config.Machines. It has full disks and firewalls only if this process can create them.
func RandomOnMachines(seed uint64, length time.Duration) *scenario.Drill {
	privileged := canMount() && checkNetwork(context.Background()) == nil
	return scenario.RandomOnMachines(seed, length, []string{"eu-1", "us-1"}, []string{"eu", "us", "ap"}, privileged)
}

// adjusted returns the drill's file with the budgets and durations of this run.
func (w *cluster) adjusted(d Drill) *scenario.Drill {
	f := *d.File
	f.Budgets.PauseP99, f.Budgets.PauseMax, f.Budgets.ControlGroup = d.P99, d.Max, d.Control
	if !d.lenient {
		return &f
	}
	f.SteadyState.MaxLatency = hangThreshold
	for _, limit := range []*time.Duration{&f.Budgets.Connect, &f.Budgets.ControlPlaneOutage} {
		if *limit > 0 {
			*limit = hangThreshold
		}
	}
	f.Budgets.ClosedSockets = nil // a busy machine delays heartbeats
	f.Faults = slices.Clone(f.Faults)
	for i := range f.Faults {
		f.Faults[i].Repeat, f.Faults[i].Timeout = w.rounds(f.Faults[i].Repeat), 3*moveTimeout
	}
	return &f
}

// runFile runs a drill file as on any other cluster, except that the processes that it signals are its children.
func (w *cluster) runFile(ctx context.Context, d Drill, name string) (*report.Result, error) {
	var plan *runner.Plan
	target := runner.Target{API: w.api, Host: host{w}, Throwaway: true, AllowOutage: true, AppendLogs: w.appendLogs(name)}
	if w.machines != nil { // they all register the same URL
		target.EdgeURL, target.Dial = host{w}.machineURL, w.machines.users.Dial
	}
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := canary.Retry(ready, canary.Recoverable, func() error { return w.checkRegistered(ready) }); err != nil {
		return nil, err
	}
	if err := w.protectFromRollback(ready, d.File); err != nil {
		return nil, err
	}
	if err := canary.Retry(ready, func(err error) bool { return problem.Is(err, problem.Precond) }, func() (err error) {
		plan, err = runner.Prepare(ready, w.adjusted(d), target)
		return err
	}); err != nil {
		return nil, err
	}
	dir := filepath.Join(w.cfg.Dir, name+"-journal")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	journal, err := inject.OpenJournal(dir, plan.Header())
	if err != nil {
		return nil, err
	}
	defer journal.Close()
	if w.cfg.Watchdog != nil && slices.ContainsFunc(d.File.Faults, func(f scenario.Fault) bool { return f.Revert != nil }) {
		dismiss, err := w.cfg.Watchdog(dir)
		if err != nil {
			return nil, err
		}
		defer dismiss()
	}
	o := runner.Options{Journal: journal, History: filepath.Join(w.cfg.Dir, name+".jsonl"), Script: w.cfg.Script, Speed: w.cfg.Speed, Progress: w.cfg.Progress}
	o.Short = d.lenient
	return plan.Run(ctx, o)
}

// protectFromRollback gives the cluster's own workspaces standbys if a drill has a rollback, which would
// otherwise refuse their cells.
func (w *cluster) protectFromRollback(ctx context.Context, d *scenario.Drill) error {
	if w.machines != nil || !slices.ContainsFunc(d.Faults, func(f scenario.Fault) bool { return f.Do.Damages() }) {
		return nil
	}
	return errors.Join(w.protect(ctx, swarmWorkspace, w.standbyCell().id), w.protect(ctx, controlWorkspace, w.standbyCell().id))
}

// checkRegistered verifies that the control plane knows every edge, which it may learn after they are ready.
func (w *cluster) checkRegistered(ctx context.Context) error {
	inv, err := inject.Survey(ctx, w.api)
	for _, r := range w.regions {
		if n := (inject.Node{Role: scenario.RoleEdge, Name: string(r.edge.id)}); err == nil && !inv.Healthy(n) {
			return fmt.Errorf("%s is not registered", n)
		}
	}
	return err
}

// host implements inject.Host with the cluster's child processes.
type host struct{ *cluster }

// Find implements inject.Host.
func (h host) Find(n inject.Node) (out []inject.Process, _ error) {
	if h.machines != nil {
		return h.findMachine(n)
	}
	names := []string{n.Name}
	for _, c := range h.cells() {
		if n.Role == scenario.RoleCell && string(c.id) == n.Name {
			names = c.names()
		}
	}
	for _, name := range names {
		p, err := h.proc(name)
		if err == nil {
			err = p.Alive()
		}
		if err != nil {
			return nil, err
		}
		out = append(out, inject.Process{Name: name, Config: h.ConfigFile(name)})
	}
	return out, nil
}

func (h host) findMachine(n inject.Node) ([]inject.Process, error) {
	for _, m := range h.machines.all {
		if p := (inject.Process{Name: m.Name, Config: m.Path(m.Name + ".yaml"), Args: m.Command}); p.Runs(n) {
			return []inject.Process{p}, m.Alive()
		}
	}
	return nil, fmt.Errorf("no machine runs %s", n)
}

// machineURL returns the URL of an edge's own machine.
func (h host) machineURL(edge inject.Node) string {
	found, err := h.findMachine(edge)
	if err != nil {
		return edge.URL
	}
	return h.Node(found[0].Name).URL()
}

// Signal implements inject.Host.
func (h host) Signal(_ context.Context, p inject.Process, a scenario.Action) error {
	switch a {
	case scenario.Pause:
		return h.Node(p.Name).Pause()
	case scenario.Terminate:
		return h.Node(p.Name).Stop()
	default:
		return h.Node(p.Name).Kill()
	}
}

// Resume implements inject.Host.
func (h host) Resume(p inject.Process) error { return h.Node(p.Name).Continue() }

// Restart implements inject.Host.
func (h host) Restart(ctx context.Context, p inject.Process) error { return h.start(ctx, p.Name) }
