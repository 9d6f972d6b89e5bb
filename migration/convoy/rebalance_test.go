package convoy_test

import (
	"context"
	"slices"
	"testing"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration/convoy"
)

func (c *control) GetWorkspace(_ context.Context, r *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	i := slices.IndexFunc(c.workspaces, func(w *controlv1.Workspace) bool { return w.GetId() == r.GetWorkspace() })
	return &controlv1.GetWorkspaceResponse{Workspace: c.workspaces[i]}, nil
}

// Rebalance resumes a partly applied plan with the remaining moves and rejects a stale plan.
func TestRebalance(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0).cell("eu-3", "eu", 0)
	c.workspace("there", "eu-2", 0)
	c.workspace("left", "eu-1", 0)
	c.workspace("elsewhere", "eu-3", 0)
	planned := func(slugs ...string) *controlv1.PlanRebalanceResponse {
		p := &controlv1.PlanRebalanceResponse{}
		for _, s := range slugs {
			p.Moves = append(p.Moves, &controlv1.PlannedMove{Workspace: "W-" + s, Slug: s, From: "eu-1", To: "eu-2"})
		}
		return p
	}
	p, err := convoy.Rebalance(t.Context(), c, planned("there", "left"), convoy.Pace{})
	if err != nil || len(p.Moves) != 1 || p.Moves[0].GetSlug() != "left" || p.Moves[0].GetTo() != "eu-2" {
		t.Errorf("remaining plan: %v, %v", p, err)
	}
	if _, err := convoy.Rebalance(t.Context(), c, planned("left", "elsewhere"), convoy.Pace{}); !problem.Is(err, problem.Conflict) {
		t.Errorf("workspace in neither the source nor the target cell: %v", err)
	}
}
