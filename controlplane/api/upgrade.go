package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/controlplane/upgrade"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

const (
	defaultMinHealthyTime  = 10 * time.Second
	defaultHealthyDeadline = 10 * time.Minute
	maxHealthyDeadline     = 24 * time.Hour
)

// StartUpgrade implements ControlService.
func (a *Server) StartUpgrade(ctx context.Context, r *controlv1.StartUpgradeRequest) (*controlv1.StartUpgradeResponse, error) {
	u, err := upgradeOptions(r)
	if err != nil {
		return nil, err
	}
	last, err := a.readUpgrade()
	if err != nil {
		return nil, err
	}
	if last.Running() {
		return nil, problem.New(problem.Conflict, "an upgrade to %s is running; see: parley upgrade status", last.Version)
	}
	cluster, err := a.inspectForUpgrade(ctx, r)
	if err != nil {
		return nil, err
	}
	out := upgrade.Plan(cluster, r)
	if separate := a.lead.SeparateProcesses(); len(separate) > 0 && len(cluster.Health.GetNodes()) > 0 {
		out.Warnings = append(out.Warnings, "restart these separate processes yourself: "+strings.Join(separate, ", "))
	}
	switch out.Done = new(controlv1.Done); {
	case r.GetMutation().GetDryRun():
		return out, nil
	case len(out.GetBlockers()) > 0:
		return nil, problem.New(problem.Precond, "cannot start the upgrade: %s", strings.Join(out.GetBlockers(), ". "))
	case len(out.GetFormatChanges()) > 0 && !r.GetAllowFormatChange():
		return nil, problem.New(problem.Precond, "%s changes storage formats (%s), which cannot be rolled back; set allow_format_change",
			out.GetVersion(), strings.Join(out.GetFormatChanges(), ", "))
	case out.GetVersion() == "" && last.State == state.UpgradeFailed: // the operator has finished or undone it by hand
		out.Done, _, err = a.cancelUpgrade(ctx, last)
		return out, err
	case out.GetVersion() == "":
		return out, nil
	}
	u.Revision, u.Actor, u.Began = last.Revision, callerOf(ctx).Actor, a.n.Deps.Now().UnixMicro()
	u = withPlan(u, out, cluster.Health)
	out.Upgrade = a.describeUpgrade(u)
	out.Done, err = a.recordUpgrade(callerOf(ctx), "upgrade.start", strings.Join(u.Previous, ", ")+" to "+u.Version+overrides(r), u)
	return out, err
}

// upgradeOptions returns a running upgrade with the options of a request.
func upgradeOptions(r *controlv1.StartUpgradeRequest) (state.Upgrade, error) {
	u := state.Upgrade{
		State: state.UpgradeRunning, AllowDowntime: r.GetAllowDowntime(),
		MinHealthyTime:  cmp.Or(r.GetMinHealthyTimeUs(), defaultMinHealthyTime.Microseconds()),
		HealthyDeadline: cmp.Or(r.GetHealthyDeadlineUs(), defaultHealthyDeadline.Microseconds()),
	}
	switch {
	case r.GetMutation().GetExpectedVersion() != 0:
		return u, problem.Field("expected_version", "is not supported; set version")
	case u.MinHealthyTime < 0:
		return u, problem.Field("min_healthy_time", "must not be negative")
	case u.HealthyDeadline <= u.MinHealthyTime || u.HealthyDeadline > maxHealthyDeadline.Microseconds():
		return u, problem.Field("healthy_deadline", "must be longer than the minimum healthy time, and at most 24h")
	default:
		return u, nil
	}
}

// withPlan adds the machines of a plan to u, and the health that the cluster must return to after each restart.
func withPlan(u state.Upgrade, plan *controlv1.StartUpgradeResponse, h *controlv1.GetHealthResponse) state.Upgrade {
	u.Version, u.Rollback, u.FormatChange, u.Since = plan.GetVersion(), plan.GetRollback(), len(plan.GetFormatChanges()) > 0, u.Began
	u.KnownProblems, u.Unprotected = collect.Map(upgrade.Problems(h), operator.ProblemKey), h.GetProtection().GetNotReady()
	for _, m := range plan.GetMachines() {
		if m.GetAction() == upgrade.ActionRestart {
			u.Pending, u.Previous = append(u.Pending, m.GetName()), append(u.Previous, m.GetRunning())
		}
	}
	u.Previous = slices.Compact(slices.Sorted(slices.Values(u.Previous)))
	return u
}

// overrides lists the checks that a request turns off, for the audit log.
func overrides(r *controlv1.StartUpgradeRequest) string {
	var text strings.Builder
	for _, o := range []struct {
		set  bool
		name string
	}{{r.GetAllowDowntime(), "downtime"}, {r.GetAllowUnhealthy(), "unhealthy"}, {r.GetAllowNoBackup(), "no-backup"}} {
		if o.set {
			text.WriteString(" --allow-" + o.name)
		}
	}
	return text.String()
}

// GetUpgrade implements ControlService.
func (a *Server) GetUpgrade(ctx context.Context, r *controlv1.GetUpgradeRequest) (*controlv1.GetUpgradeResponse, error) {
	u, err := a.readUpgrade()
	if err != nil {
		return nil, err
	}
	out := &controlv1.GetUpgradeResponse{Upgrade: a.describeUpgrade(u)}
	if r.GetMachines() {
		machines := a.surveyBuilds(ctx, a.n.SurveyMachines(ctx), false)
		out.Machines = upgrade.Plan(upgrade.Cluster{Machines: machines, Layout: a.upgradeLayout()}, nil).GetMachines()
	}
	return out, nil
}

// CancelUpgrade implements ControlService.
func (a *Server) CancelUpgrade(ctx context.Context, r *controlv1.CancelUpgradeRequest) (*controlv1.CancelUpgradeResponse, error) {
	a.upgrading.mu.Lock() // keeps the leader from modifying the record meanwhile
	defer a.upgrading.mu.Unlock()
	u, err := a.readUpgrade()
	out := &controlv1.CancelUpgradeResponse{Done: &controlv1.Done{}}
	switch {
	case err != nil:
	case r.GetMutation().GetExpectedVersion() != 0:
		err = problem.Field("expected_version", "is not supported")
	case !u.Running() && u.State != state.UpgradeFailed:
		err = problem.New(problem.NotFound, "no upgrade is running or has failed")
	case !r.GetMutation().GetDryRun():
		out.Done, u, err = a.cancelUpgrade(ctx, u)
	}
	out.Upgrade = a.describeUpgrade(u)
	return out, err
}

func (a *Server) cancelUpgrade(ctx context.Context, u state.Upgrade) (*controlv1.Done, state.Upgrade, error) {
	u.State, u.Ended = state.UpgradeCancelled, cmp.Or(u.Ended, a.n.Deps.Now().UnixMicro())
	done, err := a.recordUpgrade(callerOf(ctx), "upgrade.cancel", u.Version, u)
	return done, u, err
}

// readUpgrade returns the latest upgrade of a cluster of machines.
func (a *Server) readUpgrade() (u state.Upgrade, err error) {
	if a.n.Config.Machine == nil {
		return u, problem.New(problem.Precond, "only a cluster that runs `parley serve` upgrades itself; "+
			"restart the control nodes, the cells and the edges, one process at a time")
	}
	if err = a.n.Linearizable(); err == nil {
		a.n.FSM.Read(func(s *state.State) { u = s.Upgrade() })
	}
	return u, err
}

// recordUpgrade audits an action, and then stores u.
func (a *Server) recordUpgrade(who node.CallerInfo, action, object string, u state.Upgrade) (*controlv1.Done, error) {
	audit, _, err := a.n.Propose(state.Note, who, state.NoteBody{Action: action, Object: object})
	if err != nil {
		return nil, err
	}
	_, index, err := a.n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{u.Change()})
	if problem.Is(err, problem.Precond) {
		return nil, problem.Wrap(err, problem.Conflict, "another request has changed the upgrade; see: parley upgrade status")
	}
	return &controlv1.Done{AuditId: audit, Index: index}, err
}

func (a *Server) describeUpgrade(u state.Upgrade) *controlv1.Upgrade {
	if u.State == "" {
		return nil
	}
	out := &controlv1.Upgrade{
		State: u.State, Version: u.Version, PreviousVersions: u.Previous, Actor: u.Actor, BeganUs: u.Began, EndedUs: u.Ended,
		Done: u.Done, Current: u.Current.Machine, Pending: u.Pending, Reason: u.Failure, RollbackAdvice: upgrade.RollbackAdvice(u),
	}
	if w := a.upgrading.wait.Load(); w != nil && u.Running() && w.since == u.Since {
		out.Reason = w.reason
	}
	return out
}

// addUpgrade adds a running or failed upgrade to a report that has the machines.
func (a *Server) addUpgrade(out *controlv1.GetHealthResponse) {
	a.n.FSM.Read(func(s *state.State) { upgrade.AddFinding(out, s.Upgrade()) })
}
