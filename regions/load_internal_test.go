package regions

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func TestSumLoads_SumsACellsProcesses(t *testing.T) {
	early, late := time.Unix(1_700_000_000, 0), time.Unix(1_700_000_002, 0)
	table := NewTable("eu")
	parts := []Load{
		{Cell: "eu-2", Connections: 7, At: early},
		{Cell: "eu-1", Process: "a", Connections: 1, PostsPerS: 2, DeliveriesPerS: 3, BytesPerS: 4, Workspaces: 5, At: late, Top: []TopWorkspace{{"W1", 1, 2, 3, 0, 0, 0, Usage{}}}},
		{Cell: "eu-1", Process: "b", Connections: 10, PostsPerS: 20, DeliveriesPerS: 30, BytesPerS: 40, Workspaces: 5, At: early, Top: []TopWorkspace{{"W2", 1, 9, 1, 0, 0, 0, Usage{}}, {"W1", 1, 1, 1, 0, 0, 0, Usage{}}}},
	}
	for _, p := range parts {
		b, err := json.Marshal(p)
		testutil.Must(t, err)
		table.apply([]update{{key: loadKey(p), value: b}})
	}
	want := []Load{
		{Cell: "eu-1", Connections: 11, PostsPerS: 22, DeliveriesPerS: 33, BytesPerS: 44, Workspaces: 5, At: late, Top: []TopWorkspace{{"W2", 1, 9, 1, 0, 0, 0, Usage{}}, {"W1", 2, 3, 4, 0, 0, 0, Usage{}}}},
		{Cell: "eu-2", Connections: 7, At: early},
	}
	want[0].Processes, want[1].Processes = []string{"a", "b"}, []string{"eu-2"}
	if d := cmp.Diff(want, table.Loads()); d != "" {
		t.Error(d)
	}
	again := NewTable("eu")
	again.Fill(table.Contents())
	if d := cmp.Diff(want, again.Loads()); d != "" {
		t.Errorf("after restoring the table: %s", d)
	}
	table.apply([]update{{key: "live/cells/eu-1/a", deleted: true}})
	if got := table.Loads()[0].Connections; got != 10 {
		t.Errorf("a process that left still counts: %d connections", got)
	}
}

// TestSumLoads_CountsStoredBytesOnce checks that stored bytes are not summed, because every
// process with gateways reports the cell's total.
func TestSumLoads_CountsStoredBytesOnce(t *testing.T) {
	part := func(process string, whole bool, told float64) Load {
		return Load{Cell: "eu-1", Process: process, DeliveriesPerS: told, BytesStored: 70, Whole: whole, Top: []TopWorkspace{{Workspace: "W1", DeliveriesPerS: told, BytesStored: 40}}}
	}
	want := Load{Cell: "eu-1", DeliveriesPerS: 5, BytesStored: 70, Whole: true, Top: []TopWorkspace{{Workspace: "W1", DeliveriesPerS: 5, BytesStored: 40}}}
	want.Processes = []string{"a", "b"}
	if d := cmp.Diff([]Load{want}, sumLoads([]Load{part("a", true, 2), part("b", true, 3)})); d != "" {
		t.Error(d)
	}
	if got := sumLoads([]Load{part("a", true, 2), part("b", false, 3)}); got[0].Whole {
		t.Error("load is marked complete although one process runs an earlier build")
	}
}

func TestSumLoads_AddsUsageAndKeepsTheHighestThrottling(t *testing.T) {
	part := func(cores int, u Usage) Load {
		return Load{Cell: "eu-1", Cores: cores, Usage: u, Top: []TopWorkspace{{Workspace: "W1", Usage: u}}}
	}
	got := sumLoads([]Load{
		part(2, Usage{RequestsPerS: 1, Cost: Cost{Read: 1}, Throttled: 0.5}), part(4, Usage{RequestsPerS: 2, Cost: Cost{Read: 1, Bulk: 3}, Throttled: 0.75}),
	})
	want := part(6, Usage{RequestsPerS: 3, Cost: Cost{Read: 2, Bulk: 3}, Throttled: 0.75})
	want.Processes = []string{"eu-1", "eu-1"}
	if d := cmp.Diff([]Load{want}, got); d != "" {
		t.Error(d)
	}
}

func TestSumLoads_NoticesDifferentVersions(t *testing.T) {
	older, newer := Load{Cell: "eu-1"}, Load{Cell: "eu-1", Version: "0.4.0"}
	if sumLoads([]Load{newer, newer})[0].MixedVersions || !sumLoads([]Load{newer, older, newer})[0].MixedVersions {
		t.Error("MixedVersions must be set if and only if the processes differ")
	}
}

// TestBusiest_IncludesIdleWorkspacesWithMuchData checks that an idle workspace with a lot of stored
// data is listed among a thousand active ones.
func TestBusiest_IncludesIdleWorkspacesWithMuchData(t *testing.T) {
	var all []TopWorkspace
	for i := range 1000 {
		all = append(all, TopWorkspace{Workspace: topology.WorkspaceID(fmt.Sprintf("W%03d", i)), Connections: i, PostsPerS: float64(1000 - i)})
	}
	all = append(all, TopWorkspace{Workspace: "archive", BytesStored: 1 << 40}, TopWorkspace{Workspace: "crowd", DeliveriesPerS: 1e6},
		TopWorkspace{Workspace: "reader", Usage: Usage{Cost: Cost{Read: 1}}}, TopWorkspace{Workspace: "refused", Usage: Usage{LimitedPerS: 9}})
	got := Busiest(all)
	if len(got) != maxTop {
		t.Fatalf("Busiest returned %d workspaces", len(got))
	}
	for _, want := range []topology.WorkspaceID{"archive", "crowd", "reader", "refused", "W999", "W000"} {
		if !slices.ContainsFunc(got, func(w TopWorkspace) bool { return w.Workspace == want }) {
			t.Errorf("%s is missing from the result", want)
		}
	}
}

// Server entries from versions that did not record an address must remain readable.
func TestServer_WithoutAnAddress(t *testing.T) {
	table := NewTable("eu")
	bad := table.apply([]update{{key: "live/servers/eu-1/cs-1", value: []byte(`{"id":"cs-1","cell":"eu-1","incarnation":7}`)}})
	if got := table.Servers("eu-1"); len(bad) > 0 || len(got) != 1 || got[0].Addr != "" || got[0].Incarnation != 7 {
		t.Errorf("%v, unreadable: %v", got, bad)
	}
}

func TestSumLoads_ListsTheUnhealthyEnginesOfAllProcesses(t *testing.T) {
	sum := sumLoads([]Load{{UnhealthyEngines: []string{"redis"}}, {UnhealthyEngines: []string{"kafka", "redis"}}, {}})[0]
	if !slices.Equal(sum.UnhealthyEngines, []string{"kafka", "redis"}) {
		t.Errorf("got %q, want kafka and redis", sum.UnhealthyEngines)
	}
}

func TestSumLoads_ACellIsLostOnlyIfAllProcessesRefuse(t *testing.T) {
	good := Load{Cell: "eu-1", Process: "good", Store: "a-b"}
	bad := Load{Cell: "eu-1", Process: "bad", Store: "x-y", StoreFault: "empty"}
	for _, parts := range [][]Load{{good, bad}, {bad, good}} {
		if sum := sumLoads(parts)[0]; sum.Store != "a-b" || sum.StoreFault != "" || !slices.Equal(sum.Refusing, []string{"bad"}) {
			t.Errorf("one process refuses: %+v", sum)
		}
	}
	if sum := sumLoads([]Load{bad, bad})[0]; sum.Store != "x-y" || sum.StoreFault != "empty" {
		t.Errorf("all processes refuse: %+v", sum)
	}
}

func TestSumLoads_MergesErrorsAndProtections(t *testing.T) {
	first := Load{
		Cell: "eu-1", Process: "a", EngineErrors: map[string]string{"redis": "OOM"},
		Protections: map[string]bool{"backups": true, "mail": true},
	}
	second := Load{
		Cell: "eu-1", Process: "b", EngineErrors: map[string]string{"kafka": "no leader"},
		FailingJobs: map[string]string{"purge": "timeout"},
		Protections: map[string]bool{"backups": false, "mail": true}, BackupMarker: "marker",
	}
	want := Load{
		Cell: "eu-1", EngineErrors: map[string]string{"kafka": "no leader", "redis": "OOM"}, FailingJobs: second.FailingJobs,
		Protections: map[string]bool{"backups": false, "mail": true}, BackupMarker: "marker", Processes: []string{"a", "c", "b"},
	}
	olderBuild := Load{Cell: "eu-1", Process: "c"}
	if d := cmp.Diff([]Load{want}, sumLoads([]Load{first, olderBuild, second})); d != "" {
		t.Error(d)
	}
	if len(first.EngineErrors) != 1 || !first.Protections["backups"] {
		t.Errorf("sumLoads changed a report: %+v", first)
	}
}
