package convoy_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/migration/convoy"
)

// replacingControl is a fake control plane with one workspace. A new standby is seeded for two polls, and then becomes ready
// unless it is to be dropped.
type replacingControl struct {
	controlv1connect.ControlServiceClient // nil; covers the methods that the tests do not call

	policy   string
	standby  *controlv1.Standby
	drop     bool
	polls    int
	replaced []string // the cells of the new standbys
}

func (*replacingControl) ListCells(context.Context, *controlv1.ListCellsRequest) (*controlv1.ListCellsResponse, error) {
	return &controlv1.ListCellsResponse{Cells: []*controlv1.Cell{{Id: "a"}, {Id: "b"}, {Id: "c"}, {Id: "d"}}}, nil
}

func (c *replacingControl) GetWorkspace(context.Context, *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	if old := c.standby.GetReplacesCell(); old != "" {
		if c.polls++; c.polls > 2 {
			c.standby = &controlv1.Standby{Cell: map[bool]string{true: old, false: c.standby.GetCell()}[c.drop], Status: "ready"}
		}
	}
	return &controlv1.GetWorkspaceResponse{Workspace: &controlv1.Workspace{Cell: "a", StandbyPolicy: c.policy, Standby: c.standby}}, nil
}

func (c *replacingControl) ReplaceStandby(
	_ context.Context, r *controlv1.ReplaceStandbyRequest,
) (*controlv1.ReplaceStandbyResponse, error) {
	best := slices.DeleteFunc([]string{"d", "c"}, func(cell string) bool { return slices.Contains(r.GetExcludeCells(), cell) })[0]
	c.standby, c.replaced = &controlv1.Standby{Cell: best, Status: "degraded", ReplacesCell: c.standby.GetCell()}, append(c.replaced, best)
	return &controlv1.ReplaceStandbyResponse{Cell: best}, nil
}

func TestRebalance_MovesStandbys(t *testing.T) {
	t.Parallel()
	ready := func(cell string) *controlv1.Standby { return &controlv1.Standby{Cell: cell, Status: "ready"} }
	seeding := &controlv1.Standby{Cell: "c", Status: "degraded", ReplacesCell: "b"}
	degraded := &controlv1.Standby{Cell: "b", Status: "degraded"}
	for name, c := range map[string]struct {
		control       replacingControl
		replaced, err string
	}{
		"as planned":           {control: replacingControl{policy: "auto", standby: ready("b")}, replaced: "c"},
		"already there":        {control: replacingControl{policy: "auto", standby: ready("c")}},
		"already on its way":   {control: replacingControl{policy: "auto", standby: seeding}},
		"in a third cell":      {control: replacingControl{policy: "auto", standby: ready("d")}, err: "create a new plan"},
		"named since the plan": {control: replacingControl{policy: "b", standby: ready("b")}, err: "create a new plan"},
		"not ready":            {control: replacingControl{policy: "auto", standby: degraded}, err: "not ready"},
		"dropped":              {control: replacingControl{policy: "auto", standby: ready("b"), drop: true}, replaced: "c", err: "was dropped"},
	} {
		planned := &controlv1.PlanRebalanceResponse{StandbyMoves: []*controlv1.PlannedMove{{Workspace: "W1", Slug: "acme", From: "b", To: "c"}}}
		p, err := convoy.Rebalance(t.Context(), &c.control, planned, convoy.Pace{})
		if err == nil {
			err = p.Run(t.Context(), nil)
		}
		got := strings.Join(c.control.replaced, " ")
		if got != c.replaced || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: got new standbys in %q and the error %v, want %q and %q", name, got, err, c.replaced, c.err)
		}
		if s := c.control.standby; err == nil && (s.GetCell() != "c" || s.GetStatus() != "ready") {
			t.Errorf("%s: Run returned while the standby was %v", name, s)
		}
	}
}
