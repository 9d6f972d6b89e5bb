package rebalance

import (
	"testing"
	"time"

	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

func TestRecord_Throttling(t *testing.T) {
	t.Parallel()
	const s = time.Second
	r, cluster := New(), state.New()
	cluster.Workspaces["W1"] = state.Workspace{ID: "W1", Cell: "eu-1"}
	at := time.Date(2026, 12, 1, 10, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name     string
		reports  int
		interval time.Duration
		usage    regions.Usage
		want     placement.Throttling
	}{
		{"refusals by a rate limit", 10, 3 * s, regions.Usage{LimitedPerS: 500, RequestsPerS: 10}, placement.Throttling{}},
		{"after an idle time", 1, 12 * s, regions.Usage{Throttled: 1}, placement.Throttling{Recent: 3 * s, Ongoing: true, Age: 3 * s}},
		{"overlapping reports", 6, s, regions.Usage{Throttled: 1}, placement.Throttling{Recent: 9 * s, Ongoing: true, Age: 9 * s}},
		{"a gap", 1, 3 * s, regions.Usage{}, placement.Throttling{Recent: 9 * s, Age: 12 * s}},
		{"half of the time", 20, 3 * s, regions.Usage{Throttled: 0.5}, placement.Throttling{Recent: 15 * s, Ongoing: true, Age: 72 * s}},
		{"the end", 10, 3 * s, regions.Usage{}, placement.Throttling{}},
	} {
		for range c.reports {
			at = at.Add(c.interval)
			l := regions.Load{Cell: "eu-1", At: at, PeriodS: 3, Top: []regions.TopWorkspace{{Workspace: "W1", Usage: c.usage}}}
			r.Record(cluster, map[topology.CellID]regions.Load{l.Cell: l})
			r.Record(cluster, map[topology.CellID]regions.Load{l.Cell: l}) // the leader polls more often than a cell reports
		}
		if got := r.throttlingOf(cluster, "eu-1", "W1"); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

// Right after a move, the source cell's report still includes the workspace. That must not make its former neighbors move too.
func TestView_AfterAThrottledWorkspaceHasMoved(t *testing.T) {
	t.Parallel()
	r, s, now := New(), state.New(), time.Now()
	for _, id := range []string{"hot", "light"} {
		s.Workspaces[id] = state.Workspace{ID: id, Cell: "eu-1", State: state.WorkspaceActive}
	}
	throttled := regions.Usage{Throttled: 1}
	reports := map[topology.CellID]regions.Load{"eu-1": {Cell: "eu-1", At: now, PeriodS: 3, PostsPerS: 905, Top: []regions.TopWorkspace{
		{Workspace: "hot", PostsPerS: 900, Usage: throttled}, {Workspace: "light", PostsPerS: 5, Usage: throttled},
	}}}
	r.Record(s, reports)
	s.Workspaces["hot"] = state.Workspace{ID: "hot", Cell: "eu-2", State: state.WorkspaceActive}
	v := r.View(s, Cluster{Placement: placement.State{Cells: []placement.Cell{{ID: "eu-1"}, {ID: "eu-2"}}}, Reports: reports, Now: now})
	if light := v.tenants[1]; light.Workspace != "light" || light.Throttling.Ongoing {
		t.Errorf("tenants: %+v", v.tenants)
	}
	if cells := v.Placement.Cells; cells[0].Load.PostsPerS != 5 || cells[1].Load.PostsPerS != 900 {
		t.Errorf("the load did not follow the workspace: %+v", cells)
	}
}
