package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"time"

	"parley/controlplane/leader"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// planCache holds recent plans, so that an operator applies exactly the plan that they reviewed.
type planCache struct {
	mu  sync.Mutex
	all []*controlv1.PlanRebalanceResponse // oldest first
}

func (p *planCache) add(r *controlv1.PlanRebalanceResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = slices.DeleteFunc(p.all, func(old *controlv1.PlanRebalanceResponse) bool { return old.GetId() == r.GetId() })
	p.all = append(p.all, r)
	p.all = p.all[max(0, len(p.all)-leader.PlansKept):]
}

func (p *planCache) find(id string, now time.Time) (*controlv1.PlanRebalanceResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.all, func(r *controlv1.PlanRebalanceResponse) bool {
		return r.GetId() == id && now.Sub(time.UnixMicro(r.GetMadeUs())) < leader.PlanTTL
	})
	if i < 0 {
		return nil, problem.New(problem.NotFound, "plan %s not found; plans expire after an hour or when the leader changes, so create a new one", id)
	}
	return p.all[i], nil
}

// PlanRebalance implements ControlService.
func (a *Server) PlanRebalance(ctx context.Context, r *controlv1.PlanRebalanceRequest) (*controlv1.PlanRebalanceResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	now := a.n.Deps.Now()
	if id := r.GetId(); id != "" {
		p, err := a.plans.find(id, now)
		if err != nil {
			return nil, err
		}
		return p, nil
	}
	limit := int(r.GetMovesMax())
	switch {
	case limit == 0:
		limit = leader.DefaultPlanMoves
	case limit < 0 || limit > leader.MaxPlanMoves:
		return nil, problem.Field("moves_max", "must be 1 to %d, or 0 for %d", leader.MaxPlanMoves, leader.DefaultPlanMoves)
	}
	out := a.plan(limit)
	a.addForecasts(ctx, out)
	if out.GetId() != "" {
		a.plans.add(out)
	}
	return out, nil
}

func (a *Server) plan(limit int) *controlv1.PlanRebalanceResponse {
	view := a.rebalanceView()
	p := view.Plan(limit)
	out := &controlv1.PlanRebalanceResponse{MadeUs: view.Now.UnixMicro()}
	id := sha256.New()
	for _, m := range p.Steps {
		planned := &controlv1.PlannedMove{
			Workspace: string(m.Workspace), Slug: view.Workspace(m.Workspace).Slug, From: string(m.From), To: string(m.To),
			Connections: int64(m.Load.Connections), PostsPerS: m.Load.PostsPerS, SearchesPerS: m.Load.SearchesPerS, Why: m.Why,
			DeliveriesPerS: m.Load.DeliveriesPerS, BytesStored: m.Load.BytesStored,
		}
		if m.Standby {
			out.StandbyMoves = append(out.StandbyMoves, planned)
		} else {
			out.Moves = append(out.Moves, planned)
		}
		_, _ = fmt.Fprintln(id, m.Workspace, m.Standby, m.From, m.To) // a hash's Write never fails
	}
	if len(p.Steps) > 0 {
		out.Id = hex.EncodeToString(id.Sum(nil))[:12]
	}
	for _, w := range p.Skipped {
		out.Skipped = append(out.Skipped, &controlv1.SkippedMove{
			Workspace: string(w.Workspace), Slug: view.Workspace(w.Workspace).Slug, Cell: string(w.Cell), Why: w.Why,
		})
	}
	for _, c := range p.Cells {
		out.Cells = append(out.Cells, &controlv1.CellHeat{Cell: string(c.Cell), Before: c.Before, After: c.After})
	}
	return out
}
