package runner

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"parley/chaos/canary"
	"parley/chaos/history"
	"parley/chaos/inject"
	"parley/chaos/report"
	"parley/chaos/scenario"
	"parley/chaos/swarm"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Options configures a run of a drill file.
type Options struct {
	Journal *inject.Journal
	History string // file
	// Script and Speed replace the synthetic messages. The default script has the drill's post rate.
	Script   swarm.Script
	Speed    float64
	Progress func(text string) // optional; called concurrently
	Short    bool              // see Experiment
}

// run is the state of Plan.Run.
type run struct {
	*Plan
	Options

	id       string
	audit    *auditLog
	lastStop *controlv1.AuditEntry // of `parley chaos stop` before the drill, or nil
	injector *inject.Injector
	canaries []*canary.Workspace // without the control group's
	trial    Experiment

	exclusion *semaphore.Weighted // keeps a rollback from overlapping other faults
	active    atomic.Int32        // the number of faults in effect

	mu     sync.Mutex
	result *report.Result
}

const (
	setupTimeout = 3 * time.Minute
	// removeTimeout bounds the wait for a cell to delete its canary.
	removeTimeout = time.Minute
	tokenTTL      = 24 * time.Hour
	controlUsers  = 4
	scriptLines   = 30_000
)

// Run runs the drill and reverts all its changes, even after ctx is done. Its error is the refusal of a
// second drill; the result reports everything else.
func (p *Plan) Run(ctx context.Context, o Options) (*report.Result, error) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	r := &run{Plan: p, Options: o, id: strings.ToLower(rand.Text()[:6])}
	r.result = &report.Result{Drill: p.drill.Name, Description: p.drill.Description, Began: time.Now()}
	if !p.target.Throwaway {
		r.result.Cluster = p.before.ClusterID
	}
	r.audit = startAudit(p.target.API, p.drill.Name+" "+r.id)
	r.injector = &inject.Injector{
		API: p.target.API, Host: p.target.Host, Journal: o.Journal, Dir: p.drill.Dir, ControlCell: p.drill.Load.ControlCell,
		Planned: p.workspaces, AllowOutage: p.target.AllowOutage,
		ClosedSockets: func(url string) int { return r.trial.meter.closedSockets(url) },
		Announce:      func(text string) { r.Progress(text); r.audit.add("fault", text) },
	}
	err := r.setUp(ctx)
	switch {
	case errors.Is(err, canary.ErrTaken):
		r.injector.RevertPending(context.WithoutCancel(ctx))
		r.audit.close()
		return nil, problem.New(problem.Conflict, "another drill has just started on this cluster")
	case err == nil:
		r.experiment(ctx)
	case ctx.Err() != nil:
		r.result.Abort, r.result.Ended = interrupted, time.Now()
	default:
		r.result.Error, r.result.Ended = "no fault was injected: "+err.Error(), time.Now()
	}
	r.cleanUp(context.WithoutCancel(ctx), ctx.Err() != nil)
	return r.result, nil
}

// setUp creates the canaries and their load.
func (r *run) setUp(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout+time.Duration(len(r.cells))*10*time.Second)
	defer cancel()
	load := r.drill.Load
	var people []swarm.Person
	for i, cell := range r.cells {
		w, err := r.createCanary(ctx, cell, i, canary.Spec{
			Standby: load.Standby, Users: load.Users, Channels: load.Channels, Members: load.Members(), Role: history.RoleSwarm, Edges: r.edges(),
		})
		if err != nil {
			return err
		}
		r.canaries, r.injector.Canaries, people = append(r.canaries, w), append(r.injector.Canaries, w.ID), append(people, w.People...)
	}
	if load.ControlCell != "" {
		w, err := r.createCanary(ctx, r.cell(load.ControlCell), len(r.cells), canary.Spec{
			Users: controlUsers, Channels: 1, Members: controlUsers, Role: history.RoleControl, Edges: r.controlEdges(),
		})
		if err != nil {
			return err
		}
		people = append(people, w.People...)
	}
	if err := canary.Retry(ctx, canary.Recoverable, func() error { return r.checkCanaries(ctx) }); err != nil {
		return err
	}
	if r.lastStop, err = r.latestStop(ctx); err != nil {
		return err
	}
	if err := r.audit.begin(ctx, fmt.Sprintf("%d faults, from %s", len(r.steps), hostname())); err != nil {
		return fmt.Errorf("record the drill in the audit log: %w", err)
	}
	return r.createLoad(people)
}

func hostname() string {
	name, _ := os.Hostname() // only informative
	return cmp.Or(name[:min(len(name), 24)], "an unknown host")
}

func (r *run) createCanary(ctx context.Context, cell inject.Node, index int, s canary.Spec) (*canary.Workspace, error) {
	s.Identity = canary.Identity{Slug: LockSlug, Name: fmt.Sprintf("Drill %.30s (%s) from %s", r.drill.Name, r.id, hostname())}
	if index > 0 {
		s.Slug = fmt.Sprintf("%s-%s-%d", LockSlug, r.id, index+1)
	}
	s.Cell, s.Region, s.TokenTTL = cell.Name, cell.Region, tokenTTL
	r.Progress(fmt.Sprintf("creating canary workspace %s in cell %s", s.Slug, s.Cell))
	if _, err := r.Journal.Add(inject.Undo{Broken: "canary workspace " + s.Slug + " still exists", Canary: &s.Identity, Timeout: removeTimeout}); err != nil {
		return nil, err
	}
	return canary.Create(ctx, r.target.Cluster, s)
}

// checkCanaries verifies that each canary is served, and has a ready standby if it should.
func (r *run) checkCanaries(ctx context.Context) error {
	for _, c := range r.canaries {
		switch w, err := canary.Get(ctx, r.target.API, c.ID); {
		case err != nil:
			return err
		case w.GetPromoting():
			return fmt.Errorf("canary workspace %s is still failing over", c.Slug)
		case r.drill.Load.Standby != scenario.NoStandby && w.GetStandby().GetStatus() != "ready":
			return fmt.Errorf("canary workspace %s has no ready standby: %s", c.Slug, cmp.Or(w.GetUnplacedReason(), w.GetStandby().GetError(), w.GetStandby().GetStatus(), "it is being placed"))
		}
	}
	return nil
}

func (r *run) createLoad(people []swarm.Person) (err error) {
	cfg := swarm.Config{People: people, Script: r.Script, Speed: cmp.Or(r.Speed, 1), TLS: r.target.TLS, Dial: r.target.Dial}
	cfg.OpMax, cfg.Mix = canary.PostTimeout, canary.ActivityMix
	if cfg.Script == nil {
		cfg.Script = swarm.Chatter(1, scriptLines, r.drill.Load.PostsPerSecond)
	}
	r.trial = Experiment{Drill: r.drill, Faults: r.runTimeline, Recover: r.awaitRecovery, AppendLogs: r.target.AppendLogs, Progress: r.Progress}
	r.trial.Short = r.Short
	r.trial.Load, err = canary.NewLoad(r.History, cfg)
	return err
}

// experiment runs the phases while it watches the control plane and new connections.
func (r *run) experiment(ctx context.Context) {
	w, finishRecords := r.startWatching(ctx), r.startRecords(ctx)
	r.trial.Load.BeforeFinalRead = func() error {
		w.stop()
		w.recordFailovers(r.trial.Load.Recorder, r.result.Faults)
		w.addTo(r.result)
		return nil
	}
	r.trial.Run(ctx, r.result)
	finishRecords(r.result)
	r.result.Add("every fault took effect", evidence(r.result.Faults))
	if limit := r.drill.Budgets.Connect; limit > 0 {
		r.result.Add("a new client can connect and read within the budget", withinBudget("connect", w.slowestConnect, limit, report.Duration))
	}
	if limit := r.drill.Budgets.ControlPlaneOutage; limit > 0 {
		r.result.Add("the control plane is never unavailable for longer than the budget", withinBudget("control-plane", w.longestOutage, limit, report.Duration))
	}
}

// noteDisplaced names the real workspaces that are in another cell than before, as after an automatic failover.
func (r *run) noteDisplaced(ctx context.Context) {
	now, _ := operator.Workspaces(ctx, r.target.API) // the health check reports a control plane that is down
	before := map[string]string{}
	for _, w := range r.workspaces {
		before[w.GetId()] = w.GetCell()
	}
	var moved []string
	for _, w := range now {
		if from, ok := before[w.GetId()]; ok && from != w.GetCell() {
			moved = append(moved, fmt.Sprintf("%s from %s to %s", w.GetSlug(), from, w.GetCell()))
		}
	}
	if len(moved) > 0 {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("real workspaces that changed their cell and were not moved back: %d (%s)",
			len(moved), strings.Join(moved[:min(len(moved), maxListed)], ", ")))
	}
}

// cleanUp removes the canaries, states what is still broken, and decides the verdict.
func (r *run) cleanUp(ctx context.Context, wasInterrupted bool) {
	r.Progress("removing the canary workspaces")
	r.injector.RevertPending(ctx)
	unreverted := r.Journal.Broken()
	if len(unreverted) > 0 {
		r.result.Remedy = remedy(r.Journal.Dir())
	}
	if len(r.result.Faults) > 0 {
		wait := finalCheckTimeout
		if wasInterrupted && len(unreverted) == 0 { // the experiment did not wait
			r.Progress("waiting for the cluster to recover")
			wait = r.drill.RecoveryTimeout
		}
		unreverted = append(unreverted, AwaitHealth(ctx, r.target.API, r.before.Nodes, wait)...)
		r.noteDisplaced(ctx)
	}
	r.result.Broken = unreverted
	r.result.Decide()
	if r.audit.begun {
		r.audit.add("end", fmt.Sprintf("%s; %d problems left", r.result.Verdict, len(unreverted))) // the reason may quote a command's secrets
	}
	if missing := r.audit.close(); missing > 0 {
		r.Progress(fmt.Sprintf("warning: %d events of the drill are missing from the audit log", missing))
	}
}
