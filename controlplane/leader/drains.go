package leader

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"parley/controlplane/drain"
	"parley/controlplane/failover"
	"parley/controlplane/health"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/problem"
)

const (
	// A drain leaves a workspace alone for minRefusalDelay after placement has refused its step, or for refusalSpacing for each
	// refused workspace if that is longer. That bounds the work of a drain that stays stuck.
	minRefusalDelay, refusalSpacing = 5 * time.Second, 100 * time.Millisecond
	// seedStallAfter is how long a new standby may make no progress before it counts as blocking its drain.
	seedStallAfter = 5 * time.Minute
)

// Refusals holds why the steps of drains could not start, by workspace ID. The zero value is empty.
type Refusals struct {
	mu  sync.Mutex
	all map[string]refusal
}

type refusal struct {
	why string
	at  time.Time
}

// Set records why a workspace's step could not start, or that it has started if why is empty.
func (r *Refusals) Set(workspace, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[string]refusal{}
	}
	if r.all[workspace] = (refusal{why, time.Now()}); why == "" {
		delete(r.all, workspace)
	}
}

// since returns the reasons that were recorded after a time. Unless withDue is set, it omits those that are due to be tried again.
func (r *Refusals) since(t time.Time, withDue bool) map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	delay := max(minRefusalDelay, time.Duration(len(r.all))*refusalSpacing)
	maps.DeleteFunc(r.all, func(_ string, f refusal) bool { return time.Since(f.at) > 4*delay })
	out := map[string]string{}
	for id, f := range r.all {
		if f.at.After(t) && (withDue || time.Since(f.at) < delay) {
			out[id] = f.why
		}
	}
	return out
}

// PlanDrain returns the next steps of a drain. ok is false if the records may be wrong.
func (l *Leader) PlanDrain(d state.Drain) (p drain.Plan, ok bool) {
	return l.planDrain(nil, d, false)
}

// DrainProgress is like PlanDrain, but a refused step stays a blocker while it is tried again. If trial is set, it replaces the state.
func (l *Leader) DrainProgress(trial *state.State, d state.Drain) (p drain.Plan, ok bool) {
	return l.planDrain(trial, d, true)
}

func (l *Leader) planDrain(trial *state.State, d state.Drain, withDueRefusals bool) (p drain.Plan, ok bool) {
	since := time.UnixMicro(max(d.Began, d.Ended))
	env := drain.Env{
		Now: l.n.Deps.Now(), Verdicts: l.Verdicts(), ManualFailover: l.n.Config.ManualFailover,
		Refused: l.Refusals.since(since, withDueRefusals),
	}
	env.Connections = map[string]int{}
	for _, load := range l.Loads() {
		for _, w := range load.Top {
			env.Connections[string(w.Workspace)] = w.Connections
		}
	}
	plan := func(s *state.State) {
		if ok = !s.Reconciling() && len(env.Verdicts.Nodes) > 0; ok {
			p = drain.Next(s, d, env)
		}
	}
	if trial != nil {
		plan(trial)
		return p, ok
	}
	l.n.FSM.Read(plan)
	p.Seeding = slices.DeleteFunc(p.Seeding, func(step drain.Step) bool {
		why := whyNotSeeding(l.StandbyProgress(step.Workspace.ID), time.UnixMicro(max(d.Began, d.Ended, step.Since)))
		if why != "" {
			p.Refuse(step, why)
		}
		return why != ""
	})
	return p, ok
}

// whyNotSeeding returns why a workspace gets no new standby, or "" if it does. since is when its drain began to wait.
func whyNotSeeding(p failover.Progress, since time.Time) string {
	switch {
	case p.Refused:
		return p.Error
	case min(time.Since(p.Advanced), time.Since(since)) > seedStallAfter:
		return "the new standby makes no progress; see `parley workspace show`"
	default:
		return ""
	}
}

// swapDrained takes the steps of the drains that wait for no cell. The next round repeats what fails.
func (l *Leader) swapDrained(ctx context.Context, recorded state.Health) {
	for _, d := range recorded.Draining() {
		p, _ := l.PlanDrain(d)
		kind := node.FailoverAutomatic
		if d.Planned() {
			kind = node.FailoverManual
		}
		var steps sync.WaitGroup // Raft commits concurrent entries together
		for _, cancel := range p.Cancels {
			steps.Go(func() { l.ProposeForDrain(ctx, d, state.AdvanceMove, cancel) })
		}
		for _, swap := range p.Swaps {
			steps.Go(func() { l.ProposeForDrain(ctx, d, state.BeginMove, swap) })
		}
		for _, f := range p.Failovers {
			steps.Go(func() {
				if l.ProposeForDrain(ctx, d, state.Failover, f) {
					l.n.CountFailovers(kind, len(f.Workspaces))
				}
			})
		}
		steps.Wait()
	}
}

// ProposeForDrain appends a step of a drain, and reports whether it applied. The next round plans it again otherwise.
func (l *Leader) ProposeForDrain(ctx context.Context, d state.Drain, t state.Type, body any) bool {
	_, _, err := l.n.Propose(t, node.CallerInfo{Actor: d.MoveActor()}, body)
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.Conflict) && !problem.Is(err, problem.Precond) { // those are lost races
		l.n.Log.Warn("failed to append an entry for a drain; retrying", "drain", d.String(), "entry", string(t), "err", err)
	}
	return err == nil
}

// Members returns the machines, and the processes without one, whose users a drain sends elsewhere.
func Members(d state.Drain, r *health.Report) []health.Status {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n health.Status) bool {
		return !d.Covers(n.Name, n.Region, n.Zone) && (d.Kind != state.DrainEdge || n.Edge != d.Target)
	})
}

// Sockets returns how many sockets an edge has reported.
func (l *Leader) Sockets(edge string) int {
	if o := l.observed.Load(); o != nil {
		return o.sockets(edge, time.Now())
	}
	return 0
}
