package convoy

import (
	"context"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// standbyMoveTimeout is how long a plan waits for a new standby that makes no progress.
const standbyMoveTimeout = 5 * time.Minute

// Rebalance returns the remaining moves of a rebalancing plan. It skips the workspaces and standbys that are already
// in their target cell, for example after an earlier run. It returns Conflict if one has since moved to a third cell.
func Rebalance(ctx context.Context, c controlv1connect.ControlServiceClient, p *controlv1.PlanRebalanceResponse, pace Pace) (*Plan, error) {
	out := &Plan{Client: c, Pace: pace}
	for _, m := range p.GetMoves() {
		r, err := c.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: m.GetWorkspace()})
		if err != nil {
			return nil, err
		}
		switch at := r.GetWorkspace().GetCell(); at {
		case m.GetTo():
			continue
		case m.GetFrom():
			out.Moves = append(out.Moves, &controlv1.Migration{Workspace: m.GetWorkspace(), Slug: m.GetSlug(), From: m.GetFrom(), To: m.GetTo()})
		default:
			return nil, problem.New(problem.Conflict, "workspace %s has moved to cell %s since the plan was created; create a new plan", m.GetSlug(), at)
		}
	}
	for _, m := range p.GetStandbyMoves() {
		_, done, err := standbyMoveState(ctx, c, m)
		if err != nil {
			return nil, err
		}
		if !done {
			out.StandbyMoves = append(out.StandbyMoves, m)
		}
	}
	return out, nil
}

// Len returns the number of workspaces and standbys that the plan moves.
func (p *Plan) Len() int { return len(p.Moves) + len(p.StandbyMoves) }

// standbyMoveState returns a workspace, and whether its standby has moved as planned. It returns Conflict if the plan no
// longer applies.
func standbyMoveState(
	ctx context.Context, c controlv1connect.ControlServiceClient, m *controlv1.PlannedMove,
) (w *controlv1.Workspace, done bool, _ error) {
	r, err := c.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: m.GetWorkspace()})
	if err != nil {
		return nil, false, err
	}
	w = r.GetWorkspace()
	at := w.GetStandby().GetCell() // that of the replacement, if there is one
	if at != m.GetTo() && (at != m.GetFrom() || w.GetStandbyPolicy() != "auto") {
		return nil, false, problem.New(problem.Conflict,
			"the standby of workspace %s has changed since the plan was created; create a new plan", m.GetSlug())
	}
	return w, at == m.GetTo() && w.GetStandby().GetStatus() == "ready", nil
}

// moveStandbys moves the plan's standbys, one at a time.
func (r *execution) moveStandbys(ctx context.Context) {
	for _, m := range r.StandbyMoves {
		if !r.shouldContinue(ctx) {
			return
		}
		if err := r.moveStandby(ctx, m); err != nil {
			r.stop(err)
			return
		}
		r.reportProgress(&controlv1.Migration{
			Workspace: m.GetWorkspace(), Slug: m.GetSlug(), From: m.GetFrom(), To: m.GetTo(), Phase: "moved",
		})
	}
}

// moveStandby starts a standby's replacement unless an earlier run has, and waits until that has taken over. The present
// standby stays ready meanwhile.
func (r *execution) moveStandby(ctx context.Context, m *controlv1.PlannedMove) error {
	w, done, err := standbyMoveState(ctx, r.Client, m)
	switch {
	case err != nil || done:
		return err
	case w.GetStandby().GetCell() == m.GetTo():
		return r.awaitStandbyMove(ctx, m)
	case w.GetStandby().GetStatus() != "ready":
		return problem.New(problem.Conflict, "the standby of workspace %s is not ready; see: parley workspace show %[1]s", m.GetSlug())
	}
	cells, err := operator.Cells(ctx, r.Client)
	if err != nil {
		return err
	}
	request := &controlv1.ReplaceStandbyRequest{Workspace: m.GetWorkspace(), Mutation: &controlv1.Mutation{ExpectedVersion: w.GetVersion()}}
	for _, c := range cells {
		if c.GetId() != m.GetTo() {
			request.ExcludeCells = append(request.ExcludeCells, c.GetId())
		}
	}
	if _, err := r.Client.ReplaceStandby(ctx, request); err != nil {
		return err
	}
	return r.awaitStandbyMove(ctx, m)
}

func (r *execution) awaitStandbyMove(ctx context.Context, m *controlv1.PlannedMove) error {
	var copied int64
	for progressed := time.Now(); time.Since(progressed) < standbyMoveTimeout; {
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
		w, done, err := standbyMoveState(ctx, r.Client, m)
		switch replacement := w.GetStandby(); {
		case done || connect.CodeOf(err) == connect.CodeNotFound:
			return nil
		case problem.Is(err, problem.Conflict):
			return err
		case err != nil: // keep polling through a control plane outage
		case replacement.GetCell() != m.GetTo():
			return problem.New(problem.Conflict, "the new standby of workspace %s in cell %s was dropped before it was ready",
				m.GetSlug(), m.GetTo())
		case replacement.GetBytesCopied() != copied && replacement.GetError() == "":
			copied, progressed = replacement.GetBytesCopied(), time.Now()
		}
	}
	return problem.New(problem.Conflict,
		"the new standby of workspace %s in cell %s has made no progress for %s; see: parley workspace show %[1]s",
		m.GetSlug(), m.GetTo(), standbyMoveTimeout)
}
