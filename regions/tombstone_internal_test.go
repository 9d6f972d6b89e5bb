package regions

import (
	"testing"

	"parley/internal/topology"
)

// A deleted workspace's tombstone overrides a route learned from its cell at the same epoch, even
// if the route arrives later.
func TestTombstoneOverridesALearnedRoute(t *testing.T) {
	t.Parallel()
	table := NewTable("eu")
	const ws = "W01ARZ3NDEKTSV4RRFFQ69G5FAV"
	table.Prefer(topology.Route{Workspace: ws, Cell: "eu-1", Epoch: 2})
	gone := topology.Route{Workspace: ws, Cell: Nowhere, Epoch: 2}
	c := PutRoute(gone)
	if bad := table.apply([]update{{key: c.key, value: []byte(c.value)}}); c.err != nil || len(bad) > 0 {
		t.Fatal(c.err, bad)
	}
	if table.Prefer(topology.Route{Workspace: ws, Cell: "eu-1", Epoch: 2}) {
		t.Error("a late response from the cell overwrote the tombstone")
	}
	if r, ok := table.Route(ws); !ok || r != gone {
		t.Errorf("route is %v, %v; want the tombstone", r, ok)
	}
}
