package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"parley/chaos/canary"
	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/report"
	"parley/chaos/runner"
	"parley/chaos/swarm"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/sleep"
)

// The targets for a cluster of machines.
const (
	machineLossBudget = 5 * time.Second
	// remoteLossBudget applies if the standby is in another region.
	remoteLossBudget = 10 * time.Second
	restartBudget    = time.Second
	protectionBudget = time.Minute
)

// regionRoundTrip is about the round-trip time across the Atlantic.
const regionRoundTrip = 80 * time.Millisecond

// machineDrills returns the drills that run on machines that have joined a `parley serve`.
func machineDrills() []Drill {
	on := func(o machineOptions, regions ...string) *siteOptions {
		o.regions, o.roundTrip = regions, cmp.Or(o.roundTrip, regionRoundTrip)
		return &siteOptions{machines: &o}
	}
	twoRegions := on(machineOptions{}, "main", "main", "us")
	all := []Drill{
		{
			Name: "machines-grow", Title: "a second and a third machine join the first",
			Max: restartBudget, Do: growToThreeMachines, sites: on(machineOptions{later: 2}, "main", "main", "us"), noFailedPosts: true,
		}, {
			Name: "machine-loss", Title: "of three machines, the one with the primary and the Raft leader is destroyed",
			Max: machineLossBudget, Do: loseLeadingMachine, sites: twoRegions,
		}, {
			Name: "machines-replace", Title: "two machines in one region and one in another are destroyed and replaced in turn",
			Max: machineLossBudget, Do: replaceEachMachine, sites: twoRegions,
		}, {
			Name: "machines-replace-local", Title: "three machines in one region are destroyed and replaced in turn",
			Max: machineLossBudget, Do: replaceEachMachine, sites: on(machineOptions{}, "main", "main", "main"),
		}, {
			Name: "machines-replace-remote", Title: "three machines in three regions are destroyed and replaced in turn",
			Max: remoteLossBudget, Do: replaceEachMachine, sites: on(machineOptions{}, "main", "us", "ap"),
		}, {
			Name: "machines-restart", Title: "three machines are restarted in turn with SIGTERM",
			Max: restartBudget, Do: restartEachMachine, sites: twoRegions, noFailedPosts: true,
		}, {
			Name: SaturationDrill, Title: "three machines are saturated and lose 1 % of all packets; nothing may fail over",
			Max: hangThreshold, Speed: 0.2, Do: saturateMachines, sites: on(machineOptions{floods: true}, "main", "main", "main"), saturates: true,
		}, {
			Name: MixedLoadDrill, Title: "load, imports, backups and host stalls in two regions; nothing may be evacuated",
			Max: hangThreshold, Speed: 0.2, Do: mixLoad, saturates: true,
			sites: on(machineOptions{floods: true, needsNetwork: true, roundTrip: distantRoundTrip}, "main", "main", "us"),
		},
	}
	for i := range all {
		all[i].Embedded, all[i].P99 = true, all[i].Max
	}
	return all
}

// runOnMachines is runCode for a cluster of machines. Any of them may fail, so there is no control group.
func (w *cluster) runOnMachines(ctx context.Context, d Drill, name string) (*report.Result, error) {
	if err := w.newMachineWorkload(ctx, d, name); err != nil {
		return nil, err
	}
	out := &report.Result{}
	e := w.newExperiment(d, check.Options{KeepSockets: true, LostEdges: w.machines.edges(0)})
	if !w.machines.floods {
		e.AppendLogs = w.appendLogs(name)
	}
	e.Faults = func(ctx context.Context) error {
		addFailovers := runner.WatchStandby(ctx, w.api, swarmWorkspace)
		err := d.Do(ctx, w)
		addFailovers(out)
		out.Faults = w.steps
		w.recordFailovers(out.Failovers)
		return err
	}
	e.Run(ctx, out)
	for _, step := range out.Faults {
		w.reportNote("%s: longest wait %s", step.Name, report.Duration(step.LongestWait))
	}
	w.reportNote("%s", w.machines.describeNetwork())
	return w.conclude(d, out), nil
}

// newMachineWorkload creates the swarm's workspace, and users who are spread over all machines.
func (w *cluster) newMachineWorkload(ctx context.Context, d Drill, name string) error {
	if err := w.retryCLI(ctx, "workspace", "create", "--slug", swarmWorkspace, "--region", w.machines.regions[0]); err != nil {
		return err
	}
	in, err := w.seed(ctx, swarmWorkspace, name, users, channels, membersPerChannel)
	if err = cmp.Or(err, w.waitForMachines(ctx)); err != nil {
		return err
	}
	timer := &postTimer{}
	load, err := canary.NewLoad(filepath.Join(w.cfg.Dir, name+".jsonl"), swarm.Config{
		People: in.People(history.RoleSwarm, w.machines.edges), Script: w.cfg.Script, Speed: w.cfg.Speed * cmp.Or(d.Speed, 1),
		OpMax: opTimeout, Mix: canary.ActivityMix, Dial: w.machines.users.Dial, OnDue: timer.begin,
	})
	w.swarm = &workload{Load: load, timer: timer}
	return err
}

// recordFailovers lets the checker allow the loss of read positions before each failover.
func (w *cluster) recordFailovers(failovers []report.Failover) {
	for _, f := range failovers {
		since := f.At.Add(-remoteLossBudget)
		if i := slices.IndexFunc(w.steps, func(s report.Fault) bool { return s.Began.Before(f.At) && !s.Ended.Before(since) }); i >= 0 && w.steps[i].Began.Before(since) {
			since = w.steps[i].Began
		}
		w.swarm.Recorder.Add(history.Record{Kind: history.Failover, Workspace: w.swarm.People[0].Workspace, SinceUS: since.UnixMicro(), UntilUS: f.At.UnixMicro()})
	}
}

// step runs a part of a drill, for which the report shows the users' longest wait.
func (w *cluster) step(name string, do func() error) error {
	f := report.Fault{Name: name, Began: time.Now()}
	err := do()
	if f.Ended = time.Now(); err == nil {
		f.Evidence = "the drill's own steps succeeded"
	} else {
		err = fmt.Errorf("%s: %w", name, err)
	}
	w.steps = append(w.steps, f)
	return err
}

// growToThreeMachines starts each machine as soon as the previous one is ready.
func growToThreeMachines(ctx context.Context, w *cluster) error {
	c := w.machines
	var began time.Time
	for i := len(c.all); i < len(c.hosts); i++ {
		began = time.Now()
		if err := w.addMachine(ctx, c.hosts[i], c.regions[i]); err != nil {
			return err
		}
	}
	if err := w.step("seeding the standby", func() error { _, _, err := w.waitForRoles(ctx); return err }); err != nil {
		return err
	}
	took := time.Since(began)
	if w.reportNote("protected %s after the third machine's start", report.Duration(took)); took > protectionBudget {
		w.reportViolation("protection", true, "the workspace was protected after %s, budget %s", report.Duration(took), protectionBudget)
	}
	return nil
}

// machineLoss chooses the machine to destroy, and the one that is the Raft leader at that time.
type machineLoss struct {
	name   string
	choose func(primary, standby, third *machine) (lost, leader *machine)
}

func leadingPrimaryLoss() machineLoss {
	return machineLoss{"primary and leader", func(primary, _, _ *machine) (_, _ *machine) { return primary, primary }}
}

func loseLeadingMachine(ctx context.Context, w *cluster) error {
	_, err := w.loseMachine(ctx, leadingPrimaryLoss())
	return err
}

// replaceEachMachine destroys a machine in each role, and then the first machines that still run.
func replaceEachMachine(ctx context.Context, w *cluster) error {
	first := w.machines.live()
	for _, loss := range []machineLoss{
		{"primary", func(primary, _, third *machine) (_, _ *machine) { return primary, third }},
		leadingPrimaryLoss(),
		{"standby and leader", func(_, standby, _ *machine) (_, _ *machine) { return standby, standby }},
	} {
		if err := w.loseAndReplace(ctx, loss); err != nil {
			return err
		}
	}
	for _, m := range first {
		if m.destroyed {
			continue
		}
		if err := w.loseAndReplace(ctx, machineLoss{"remaining machine", func(primary, _, _ *machine) (_, _ *machine) { return m, primary }}); err != nil {
			return err
		}
	}
	_, _, err := w.waitForRoles(ctx)
	return err
}

func (w *cluster) loseAndReplace(ctx context.Context, loss machineLoss) error {
	lost, err := w.loseMachine(ctx, loss)
	if err != nil {
		return err
	}
	return w.replaceMachine(ctx, lost)
}

// loseMachine destroys a machine once any may be lost, and waits until the cluster has reacted.
func (w *cluster) loseMachine(ctx context.Context, loss machineLoss) (*machine, error) {
	primary, standby, err := w.waitForRoles(ctx)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(w.machines.live(), func(m *machine) bool { return m == primary || m == standby })
	lost, leader := loss.choose(primary, standby, others[0])
	if err := cmp.Or(w.makeLeader(ctx, leader), sleep.For(ctx, w.scaled(steadyDuration)), w.waitUntilProtected(ctx)); err != nil {
		return nil, err
	}
	return lost, w.step(fmt.Sprintf("%s (%s) destroyed", loss.name, lost.id), func() error {
		began := time.Now()
		if err := w.destroyMachine(ctx, lost); err != nil {
			return err
		}
		after, err := w.waitForWorkspace(ctx, swarmWorkspace, "the failover or the degraded standby", func(ws *controlv1.Workspace) bool {
			b := ws.GetStandby()
			return ws.GetCell() != lost.id && !ws.GetPromoting() && (b.GetCell() != lost.id || b.GetStatus() != "ready")
		})
		if err != nil {
			return err
		}
		if after.GetTimeline() != 0 || len(after.GetRetainedCopies()) > 0 {
			w.reportViolation("failover", false, "the loss of %s may have lost changes: the workspace is {%v}", lost.id, after)
		}
		if action, ok := map[*machine]state.Type{primary: state.Failover, standby: state.StandbyDegraded}[lost]; ok {
			if n, err := w.countAudited(ctx, string(action), began.Add(-hangThreshold)); err != nil || n == 0 {
				return errors.Join(fmt.Errorf("the audit log has no entry %s", action), err)
			}
		}
		return w.experiment.Wait(ctx, w.scaled(outageTail))
	})
}

// restartEachMachine restarts the machines as a rolling upgrade does. The primary is the first.
func restartEachMachine(ctx context.Context, w *cluster) error {
	primary, standby, err := w.waitForRoles(ctx)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(w.machines.live(), func(m *machine) bool { return m == primary || m == standby })
	for _, m := range append([]*machine{primary, standby}, append(others, standby)...) { // by the end, standby holds the standby again
		if err := w.step("restart of "+m.id, func() error { return w.restartMachine(ctx, m) }); err != nil {
			return err
		}
	}
	return nil
}

func (w *cluster) restartMachine(ctx context.Context, m *machine) error {
	began := time.Now()
	if err := m.Stop(); err != nil {
		return err
	}
	if m.ExitCode() != 0 {
		return m.Alive()
	}
	stopped := time.Now()
	if err := m.Start(ctx); err != nil {
		return err
	}
	err := w.waitForMachines(ctx)
	w.reportNote("%s stopped in %s and was protected %s later", m.id, report.Duration(stopped.Sub(began)), report.Duration(time.Since(stopped)))
	return err
}
