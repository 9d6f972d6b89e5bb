package inject

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// mixedCluster has three machines with all roles in the zones a to c of main, and a cell with two replicas and an edge in eu.
func mixedCluster() Inventory {
	var inv Inventory
	h := &controlv1.GetHealthResponse{
		Cells: []*controlv1.CellHealth{{Id: "eu-1", Region: "eu", Health: "healthy", Zones: []string{"a", "b"}}},
		Edges: []*controlv1.EdgeHealth{{Id: "eu-edge-2", Region: "eu"}},
		Nodes: []*controlv1.Node{
			{Name: "eu-1-r1", Region: "eu", Zone: "a", Cell: "eu-1", Health: "up"},
			{Name: "eu-1-r2", Region: "eu", Zone: "b", Cell: "eu-1", Health: "up"},
			{Name: "eu-2", Region: "eu", EdgeId: "eu-edge-2", Health: "up"},
		},
	}
	for i, zone := range []string{"a", "b", "c"} {
		name, control, edge := fmt.Sprint("main-", i+1), fmt.Sprint("control-", i+1), fmt.Sprint("main-edge-", i+1)
		inv.Nodes = append(inv.Nodes, Node{Role: scenario.RoleControl, Name: control, Region: "main", voter: true, healthy: true})
		h.Cells = append(h.GetCells(), &controlv1.CellHealth{Id: name, Region: "main", Health: "healthy", Zones: []string{zone}})
		h.Edges = append(h.GetEdges(), &controlv1.EdgeHealth{Id: edge, Region: "main"})
		h.Nodes = append(h.GetNodes(), &controlv1.Node{Name: name, Region: "main", Zone: zone, ControlId: control, EdgeId: edge, Health: "up"})
	}
	inv.add(h)
	return inv
}

func stepOf(t *testing.T, inv Inventory, fault string) Step {
	t.Helper()
	d, err := scenario.Parse("drill.yaml", []byte("name: d\nfaults: ["+fault+"]"))
	if err != nil {
		t.Fatal(err)
	}
	steps, err := Resolve(t.Context(), nil, inv, d, nil)
	if err != nil {
		t.Fatal(err)
	}
	return steps[0]
}

func TestResolve_FindsMachinesReplicasCellsZonesAndRegions(t *testing.T) {
	inv := mixedCluster()
	for target, want := range map[string]string{
		"{role: cell, cell: eu-1}":       "eu-1-r1 eu-1-r2",
		"{role: machine, cell: eu-1}":    "eu-1-r1",
		"{name: eu-1-r2}":                "eu-1-r2",
		"{name: main-edge-2}":            "main-2",
		"{region: eu, count: all}":       "eu-1-r1 eu-1-r2 eu-2",
		"{region: main, count: 2}":       "main-1 main-2",
		"{zone: b}":                      "eu-1-r2 main-2",
		"{zone: b, region: main}":        "main-2",
		"{role: control, zone: c}":       "main-3",
		"{role: edge, region: eu}":       "eu-2",
		"{role: machine, name: eu-1-r1}": "eu-1-r1",
	} {
		s := stepOf(t, inv, "{do: pause, for: 1s, target: "+target+"}")
		if got := strings.Join(s.machinesOf(s.Targets), " "); got != want {
			t.Errorf("%s hits %s, want %s", target, got, want)
		}
	}
	s := stepOf(t, inv, "{do: command, inject: [a], revert: [b], target: {region: eu, count: all}}")
	if got := strings.Join(names(s.Targets), ", "); got != "cell eu-1, edge eu-edge-2" {
		t.Errorf("a command runs for %s", got)
	}
}

func TestCheckOutage_RefusesWhatLeavesNoCopyThatCanServe(t *testing.T) {
	inv := mixedCluster()
	for _, c := range []struct{ slug, cell, standby, status, target, want string }{
		{cell: "main-1", standby: "main-2", target: "{name: main-1}"},
		{cell: "main-1", standby: "main-2", target: "{name: main-2}"},
		{cell: "main-1", standby: "main-2", status: "degraded", target: "{name: main-2}"},
		{cell: "main-1", standby: "main-2", status: "degraded", target: "{name: main-1}", want: "no ready standby"},
		{cell: "main-1", target: "{name: control-1}", want: "no ready standby"},
		{slug: "chaos-canary", cell: "main-1", target: "{name: main-1}"},
		{cell: "main-1", standby: "main-2", target: "{region: main, count: 2}", want: "neither its cell"},
		{cell: "main-3", standby: "main-2", target: "{region: main, count: 2}", want: "no quorum"},
		{cell: "main-3", target: "{region: main, count: 2}"},
		{cell: "eu-1", target: "{zone: a}"},
		{cell: "eu-1", target: "{region: eu, count: all}", want: "no ready standby"},
		{cell: "eu-1", standby: "main-1", target: "{cell: eu-1}"},
		{cell: "eu-1", target: "{role: edge, count: all}", want: "no edge"},
	} {
		w := &controlv1.Workspace{Slug: cmp.Or(c.slug, "acme"), Cell: c.cell}
		if c.standby != "" {
			w.Standby = &controlv1.Standby{Cell: c.standby, Status: cmp.Or(c.status, "ready")}
		}
		err := inv.CheckOutage([]*controlv1.Workspace{w}, stepOf(t, inv, "{do: kill, target: "+c.target+"}").Targets)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
