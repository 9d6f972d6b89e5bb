package convoy_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// standbyControl adds the dry run of a standby's replacement to the fake control plane.
type standbyControl struct{ *control }

func (c standbyControl) find(id string) *controlv1.Workspace {
	return c.workspaces[slices.IndexFunc(c.workspaces, func(w *controlv1.Workspace) bool { return w.GetId() == id })]
}

func (c standbyControl) ReplaceStandby(_ context.Context, r *controlv1.ReplaceStandbyRequest) (*controlv1.ReplaceStandbyResponse, error) {
	w := c.find(r.GetWorkspace())
	for _, at := range c.cells {
		if id := at.GetId(); id != w.GetCell() && id != w.GetStandby().GetCell() && !slices.Contains(r.GetExcludeCells(), id) {
			return &controlv1.ReplaceStandbyResponse{Cell: id}, nil
		}
	}
	return nil, refuse(connect.CodeAlreadyExists, "no cell can hold the standby of workspace %s", w.GetSlug())
}

func TestDrainPlansTheStandbys(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0).cell("eu-3", "eu", 0)
	c.workspace("acme", "eu-2", 0).Standby = &controlv1.Standby{Cell: "eu-1", Status: "ready"}
	p := plan(t, convoy.Drain{Client: standbyControl{c}, Cell: "eu-1"})
	if want := []convoy.Replacement{{Workspace: "W-acme", Slug: "acme", From: "eu-1", To: "eu-3"}}; !slices.Equal(p.Standbys, want) {
		t.Errorf("the plan has the standbys %v", p.Standbys)
	}
}

// With two cells, the workspace would swap with its standby, which would then have nowhere to go.
func TestDrainDropsAStandbyOnlyWithPermission(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
	c.workspace("acme", "eu-1", 0).Standby = &controlv1.Standby{Cell: "eu-2", Status: "ready"}
	refused(t, convoy.Drain{Client: standbyControl{control: c}, Cell: "eu-1"}, problem.Conflict, "no cell can hold the standby of workspace acme", "--allow-protection-loss")
	p := plan(t, convoy.Drain{Client: standbyControl{c}, Cell: "eu-1", AllowProtectionLoss: true})
	if lost := p.LostProtections["acme"]; len(lost) != 1 || !strings.HasPrefix(lost[0], "standby:") {
		t.Errorf("the plan loses %q", lost)
	}
	logged(t, c)
}
