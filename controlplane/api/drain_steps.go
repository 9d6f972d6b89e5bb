package api

import (
	"cmp"
	"context"
	"time"

	"parley/controlplane/drain"
	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration"
)

const (
	drainInterval = 200 * time.Millisecond
	// maxStepsPerRound limits the attempts of one round, so that refused workspaces do not delay the other drains for long.
	maxStepsPerRound = 50
)

// RunDrains takes the steps of the drains that need placement, while this node is the leader. They can wait for a cell,
// so the leader's loop of verdicts takes the swaps and failovers.
func (a *Server) RunDrains(ctx context.Context) {
	for sleep.For(ctx, drainInterval) == nil {
		changed, planned := a.n.FSM.NextChange(), false
		for _, d := range a.drains() {
			if d.Planned() {
				planned = true
				a.advanceDrain(ctx, d)
			}
		}
		if !planned {
			_ = sleep.Until(ctx, changed) // the loop's condition handles ctx
		}
	}
}

func (a *Server) advanceDrain(ctx context.Context, d state.Drain) {
	p, ok := a.lead.PlanDrain(d)
	if len(p.Returned) > 0 || ok && p.Done() && !d.Returning() && d.Finished == 0 {
		body := state.DrainBody{DrainTarget: d.DrainTarget, Since: max(d.Began, d.Ended), Returned: p.Returned}
		a.lead.ProposeForDrain(ctx, d, state.FinishDrain, body)
	}
	for _, step := range p.Steps[:min(len(p.Steps), maxStepsPerRound)] {
		if p.Slots == 0 || ctx.Err() != nil {
			return
		}
		plan := a.planDrainMove
		if step.Standby {
			plan = a.planDrainStandby
		}
		t, body, err := plan(ctx, d, step)
		if err == nil {
			err = a.dryRun(t, body)
		}
		if err != nil {
			a.lead.Refusals.Set(step.Workspace.ID, problem.Show(err))
		} else if a.isCurrent(d) && a.lead.ProposeForDrain(ctx, d, t, body) {
			a.lead.Refusals.Set(step.Workspace.ID, "")
			p.Slots--
		}
	}
}

// isCurrent reports whether a drain has been neither undone nor stopped since d was read.
func (a *Server) isCurrent(d state.Drain) (ok bool) {
	a.n.FSM.Read(func(s *state.State) {
		now := s.Health.Drains[d.String()]
		ok = now.Began == d.Began && now.Ended == d.Ended && now.StoppedBy == ""
	})
	return ok
}

// planDrainMove returns the entry that moves a primary to the step's cell, or else to the first of its regions in which it
// keeps its protections.
func (a *Server) planDrainMove(ctx context.Context, d state.Drain, step drain.Step) (_ state.Type, body any, err error) {
	w := step.Workspace
	if err := a.lead.StoreFault(w.Cell); err != nil {
		return "", nil, err
	}
	var best moveTarget
	if step.To != "" {
		best, _, err = a.destination(ctx, w, step.To, "")
	}
	for _, region := range step.Regions {
		t, _, refusal := a.destination(ctx, w, "", region)
		if err = cmp.Or(err, refusal); refusal == nil && (best.cell == "" || t.order() < best.order()) {
			best = t
		}
		if best.cell != "" && len(best.lost) == 0 {
			break
		}
	}
	switch {
	case best.cell == "":
		return "", nil, cmp.Or(err, error(problem.New(problem.Conflict, "its residency allows no other region")))
	case best.needsConfirmation() && !d.AllowProtectionLoss && !d.Returning():
		return "", nil, best.lossError(w)
	}
	pace := migration.Pace{Rate: d.Rate, PauseMax: cmp.Or(d.PauseMax, drain.DefaultPauseMax.Microseconds())}
	return state.BeginMove, state.MoveBody{ID: w.ID, To: best.cell, Actor: d.MoveActor(), Expected: w.Version, Pace: pace}, nil
}

// planDrainStandby returns the entry that replaces a standby. If no cell can hold it, the entry removes it, provided that the operator
// has allowed that.
func (a *Server) planDrainStandby(ctx context.Context, d state.Drain, step drain.Step) (_ state.Type, body any, _ error) {
	w, r := step.Workspace, a.replication(step.Workspace.ID)
	p, err := a.planReplacement(ctx, w, r, step.To, nil)
	if problem.Is(err, problem.Conflict) && d.AllowProtectionLoss && !d.Returning() && !a.lead.HasFailed(w.Cell) {
		why := "no other cell can hold the standby, and the " + d.MoveActor() + " allows its loss"
		return state.DetachStandby, state.StepsBody{Steps: []state.Step{{ID: w.ID, Version: r.Version}}, Why: why}, nil
	}
	p.change.Expected, p.change.ByOperator = w.Version, false
	return p.entry, state.SetStandbyBody{Changes: []state.StandbyChange{p.change}}, err
}
