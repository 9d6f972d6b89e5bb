package controlplane_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"parley/controlplane/controltest"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/regions"
)

// When one of two cells has all connections, the plan spreads the load, moves no workspace twice,
// and can be fetched by ID.
func TestPlanRebalance(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	busy, idle := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1", Connections: 1000}
	for slug, people := range map[string]int{"large": 500, "middle": 300, "small": 200} {
		w := do.workspace(slug, "eu")
		load.Top = append(load.Top, regions.TopWorkspace{Workspace: topology.WorkspaceID(w.GetId()), Connections: people})
	}
	do.cell("eu-2", "eu")
	plan := func(r *controlv1.PlanRebalanceRequest) (*controlv1.PlanRebalanceResponse, error) {
		return do.PlanRebalance(t.Context(), r)
	}
	var p *controlv1.PlanRebalanceResponse
	c.Await("the plan contains a move", func() bool {
		load.At = time.Now()
		if err := busy.ReportLoad(load); err != nil {
			t.Fatal(err)
		}
		if err := idle.ReportLoad(regions.Load{Cell: "eu-2", At: load.At}); err != nil {
			t.Fatal(err)
		}
		var err error
		p, err = plan(&controlv1.PlanRebalanceRequest{})
		return err == nil && len(p.GetMoves()) > 0 && len(p.GetCells()) == 2 && p.GetMoves()[0].GetSlug() == "large" // once the workspace is active
	})
	if m := p.GetMoves(); len(m) != 1 || m[0].GetFrom() != "eu-1" || m[0].GetTo() != "eu-2" || m[0].GetConnections() != 500 {
		t.Errorf("the plan is %v", m)
	}
	if h := p.GetCells(); h[0].GetBefore() != 2 || h[0].GetAfter() != 1 || h[1].GetBefore() != 0 || h[1].GetAfter() != 1 {
		t.Errorf("cells: %v", h)
	}
	if again, err := plan(&controlv1.PlanRebalanceRequest{Id: p.GetId()}); err != nil || again.GetMadeUs() != p.GetMadeUs() {
		t.Errorf("fetching the plan by ID: %v, %v", again, err)
	}
	_, err := plan(&controlv1.PlanRebalanceRequest{Id: "0123456789ab"})
	refused(t, err, problem.NotFound, "")
	_, err = plan(&controlv1.PlanRebalanceRequest{MovesMax: -1})
	refused(t, err, problem.Invalid, "moves_max")
}

// The default policy moves a hot workspace, and the move records the policy as its actor.
func TestPlacementPolicy_Automatic(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	busy, idle := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1", Connections: 10_000}
	for slug, people := range map[string]int{"large": 5000, "middle": 3000, "small": 2000} {
		w := do.workspace(slug, "eu")
		load.Top = append(load.Top, regions.TopWorkspace{Workspace: topology.WorkspaceID(w.GetId()), Connections: people})
		c.Await(slug+" is active", func() bool { return do.see(slug).GetState() == "active" })
	}
	do.cell("eu-2", "eu")
	invalid := &controlv1.PlacementPolicy{Windows: []string{"never"}}
	_, err := do.SetPlacementPolicy(t.Context(), &controlv1.SetPlacementPolicyRequest{Policy: invalid})
	refused(t, err, problem.Invalid, "policy.windows[0]")
	r, err := do.GetPlacementPolicy(t.Context(), &controlv1.GetPlacementPolicyRequest{})
	if p := must(t, r, err).GetPolicy(); !p.GetAutomatic() || p.GetMovesPerHour() != 20 || p.GetPaused() != "" {
		t.Fatalf("the default policy is %v", p)
	}
	var moves []*controlv1.Migration
	c.Await("the policy starts a move", func() bool {
		load.At = time.Now()
		if err := busy.ReportLoad(load); err != nil {
			t.Fatal(err)
		}
		if err := idle.ReportLoad(regions.Load{Cell: "eu-2", At: load.At}); err != nil {
			t.Fatal(err)
		}
		r, err := do.ListMigrations(t.Context(), &controlv1.ListMigrationsRequest{})
		moves = r.GetMigrations()
		return err == nil && len(moves) > 0
	})
	if m := moves[0]; len(moves) != 1 || m.GetSlug() != "large" || m.GetFrom() != "eu-1" || m.GetTo() != "eu-2" || m.GetActor() != "placement policy" {
		t.Errorf("moves: %v", moves)
	}
	c.Await("the policy is paused for an upgrade", func() bool {
		load.At = time.Now()
		testutil.Must(t, errors.Join(busy.ReportLoad(load), idle.ReportLoad(regions.Load{Cell: "eu-2", At: load.At, Version: "99.0.0"})))
		r, err := do.GetPlacementPolicy(t.Context(), &controlv1.GetPlacementPolicyRequest{})
		return err == nil && strings.Contains(r.GetPolicy().GetPaused(), "upgrade")
	})
}

// Stored bytes and deliveries count only if all cells report them, so that a cell on an older build
// is not treated as empty.
func TestPlanRebalance_StoredAndDelivered(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	full, empty := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1", Whole: true, DeliveriesPerS: 10_000, BytesStored: 100 << 30}
	for _, slug := range []string{"archive", "crowd"} {
		w := regions.TopWorkspace{Workspace: topology.WorkspaceID(do.workspace(slug, "eu").GetId()), DeliveriesPerS: 5000, BytesStored: 50 << 30}
		load.Top = append(load.Top, w)
	}
	do.cell("eu-2", "eu")
	plan := func(whole bool) *controlv1.PlanRebalanceResponse {
		load.At = time.Now()
		for cell, l := range map[interface{ ReportLoad(regions.Load) error }]regions.Load{full: load, empty: {Cell: "eu-2", At: load.At, Whole: whole}} {
			if err := cell.ReportLoad(l); err != nil {
				t.Fatal(err)
			}
		}
		p, err := do.PlanRebalance(t.Context(), &controlv1.PlanRebalanceRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	c.Await("both cells are known", func() bool { return len(plan(false).GetCells()) == 2 })
	if p := plan(false); len(p.GetMoves()) > 0 {
		t.Errorf("planned moves although a cell reports neither metric: %v", p)
	}
	var p *controlv1.PlanRebalanceResponse
	c.Await("the plan contains a move", func() bool { p = plan(true); return len(p.GetMoves()) > 0 })
	if m := p.GetMoves(); len(m) != 1 || m[0].GetDeliveriesPerS() != 5000 || m[0].GetBytesStored() != 50<<30 {
		t.Errorf("the plan is %v", m)
	}
	rows, err := do.ListWorkspaces(t.Context(), &controlv1.ListWorkspacesRequest{})
	if err != nil || len(rows.GetWorkspaces()) != 2 || rows.GetWorkspaces()[0].GetBytesStored() != 50<<30 {
		t.Errorf("workspaces: %v, %v", rows, err)
	}
}

// The test's cells never copy anything, so every automatic move stalls. That is a finding until the load has gone.
func TestPlacementPolicy_ReportsLastingFailures(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	busy, idle := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1", Connections: 12_000, PeriodS: 60}
	for _, slug := range []string{"one", "two", "three"} {
		load.Top = append(load.Top, regions.TopWorkspace{Workspace: topology.WorkspaceID(do.workspace(slug, "eu").GetId()), Connections: 4000})
		c.Await(slug+" is active", func() bool { return do.see(slug).GetState() == "active" })
	}
	do.cell("eu-2", "eu")
	// failing lets 20 s pass, and reports whether the metric shows the failures.
	failing := func() bool {
		c.Advance(20 * time.Second)
		load.At = c.Now()
		testutil.Must(t, errors.Join(busy.ReportLoad(load), idle.ReportLoad(regions.Load{Cell: "eu-2", At: load.At})))
		c.Await("the leader has the reports", func() bool {
			r, err := do.GetCellUsage(t.Context(), &controlv1.GetCellUsageRequest{Cell: "eu-1"})
			return err == nil && r.GetReportedUs() == load.At.UnixMicro()
		})
		return strings.Contains(c.Leader().Metrics(), "parley_control_rebalance_failing_cells 1")
	}
	findings := func() string {
		r, err := do.GetHealth(t.Context(), &controlv1.GetHealthRequest{})
		return strings.Join(must(t, r, err).GetProblems(), "\n")
	}
	c.Await("the metric shows the failures", failing)
	const finding = "automatic moves out of cell eu-1 keep failing"
	if got := findings(); !strings.Contains(got, finding) || !strings.Contains(got, "to cell eu-2 (it made no progress for 5 minutes)") {
		t.Errorf("the findings are:\n%s", got)
	}
	load.Connections, load.Top = 0, nil
	c.Await("the failures have ended with the load", func() bool { return !failing() })
	if got := findings(); strings.Contains(got, finding) {
		t.Errorf("the findings are:\n%s", got)
	}
}
