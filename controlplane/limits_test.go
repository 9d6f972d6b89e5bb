package controlplane_test

import (
	"math"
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

// A workspace's limits reach the cells of every region, so they already apply wherever it goes next.
func TestLimits_ReachEveryRegion(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	eu, us := c.Etcd("eu"), c.Etcd("us")
	home, other := eu.Cell("eu-1"), us.Cell("us-1")
	do := at(c.Leader(), t)
	do.region("eu", eu.Addr())
	do.cell("eu-1", "eu")
	created, err := do.CreateWorkspace(t.Context(), &controlv1.CreateWorkspaceRequest{
		Workspace: &controlv1.Workspace{Slug: "acme", HomeRegion: "eu", Weight: 4},
	})
	id := topology.WorkspaceID(must(t, created, err).GetWorkspace().GetId())
	await := func(want regions.Limits, cells ...*controltest.Cell) {
		t.Helper()
		for _, cell := range cells {
			c.Await("the cell has the limits", func() bool { return cell.Limits(id) == want })
		}
	}
	await(regions.Limits{Weight: 4}, home)
	do.region("us", us.Addr()) // gets them from a full sync
	await(regions.Limits{Weight: 4}, other)

	update := func(r *controlv1.UpdateWorkspaceRequest) error {
		r.Workspace = "acme"
		_, err := do.UpdateWorkspace(t.Context(), r)
		return err
	}
	refused(t, update(&controlv1.UpdateWorkspaceRequest{MaxPostsPerS: new(math.NaN())}), problem.Invalid, "max_posts_per_s")
	testutil.Must(t, update(&controlv1.UpdateWorkspaceRequest{MaxPostsPerS: new(200.0), StandbyPolicy: new("none")}))
	await(regions.Limits{Weight: 4, PostsPerS: 200}, home, other)
	testutil.Must(t, update(&controlv1.UpdateWorkspaceRequest{Weight: new(int32(1)), MaxPostsPerS: new(0.0)}))
	await(regions.Limits{}, home, other)
}

// The automatic policy moves a workspace whose searches have been throttled for a sustained time.
func TestPlacementPolicy_MovesAThrottledWorkspace(t *testing.T) {
	t.Parallel()
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	busy, idle := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1", Cores: 2, PeriodS: 3, At: time.Now()}
	for slug, u := range map[string]regions.Usage{
		"hot": {RequestsPerS: 80, Cost: regions.Cost{Search: 1.5}, Throttled: 1}, "light": {RequestsPerS: 5, Cost: regions.Cost{Read: 0.01}},
	} {
		load.Top = append(load.Top, regions.TopWorkspace{Workspace: topology.WorkspaceID(do.workspace(slug, "eu").GetId()), Usage: u})
		load.Usage = load.Usage.Plus(u)
		c.Await(slug+" is active", func() bool { return do.see(slug).GetState() == "active" })
	}
	do.cell("eu-2", "eu")
	// report publishes the next report and waits until the leader has it.
	report := func() {
		load.At = load.At.Add(3 * time.Second)
		testutil.Must(t, idle.ReportLoad(regions.Load{Cell: "eu-2", Cores: 2, At: load.At}))
		testutil.Must(t, busy.ReportLoad(load))
		c.Await("the leader has the report", func() bool {
			r, err := do.GetCellUsage(t.Context(), &controlv1.GetCellUsageRequest{Cell: "eu-1"})
			return err == nil && r.GetReportedUs() == load.At.UnixMicro()
		})
	}
	report()
	plan, err := do.PlanRebalance(t.Context(), &controlv1.PlanRebalanceRequest{})
	if p := must(t, plan, err); len(p.GetMoves()) > 0 || len(p.GetSkipped()) != 1 || !strings.Contains(p.GetSkipped()[0].GetWhy(), "throttled for 3 of the last 30 s") {
		t.Errorf("the plan after one report: %v", p)
	}
	var moves []*controlv1.Migration
	c.Await("the policy starts a move", func() bool {
		report()
		if r, err := do.ListMigrations(t.Context(), &controlv1.ListMigrationsRequest{}); err == nil {
			moves = r.GetMigrations()
		}
		return len(moves) > 0
	})
	if m := moves[0]; len(moves) != 1 || m.GetSlug() != "hot" || m.GetTo() != "eu-2" || m.GetActor() != "placement policy" {
		t.Errorf("moves: %v", moves)
	}
}
