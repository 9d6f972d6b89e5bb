package controlplane_test

import (
	"slices"
	"strings"
	"testing"

	"parley/controlplane/controltest"
	"parley/internal/auth/pki"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/testkit/testutil"
	"parley/regions"
)

func TestZones_OfSeparateProcesses(t *testing.T) {
	t.Parallel()
	c := controltest.Prepare(t)
	c.StabilizeLeader()
	for i, n := range c.Nodes {
		n.Config.Site, n.Config.Zone = "eu", []string{"a", "b", "c"}[i]
		n.Start()
	}
	etcd, do := c.Etcd("eu"), c.Leader().Client(controltest.Secret)
	_, err := do.CreateRegion(t.Context(), &controlv1.CreateRegionRequest{
		Region: &controlv1.Region{Id: "eu", EtcdEndpoints: []string{etcd.Addr()}},
	})
	testutil.Must(t, err)
	_, err = do.CreateCell(t.Context(), &controlv1.CreateCellRequest{Cell: &controlv1.Cell{Id: "eu-1", Region: "eu"}})
	testutil.Must(t, err)
	etcd.CellInZone("eu-1", "a")
	edge, _ := etcd.Registry(pki.Identity{Region: "eu", Role: pki.RoleEdge, Name: "edge"})
	_, err = edge.RegisterEdge(t.Context(), regions.Edge{ID: "edge", Region: "eu", Zone: "b", URL: "https://chat.example.com"})
	testutil.Must(t, err)

	c.Await("the control nodes have their zones", func() bool {
		r, _ := do.ListPeers(t.Context(), &controlv1.ListPeersRequest{})
		return slices.Equal(slices.Sorted(slices.Values(collect.Map(r.GetPeers(), (*controlv1.Peer).GetZone))), []string{"a", "b", "c"})
	})
	c.Await("only the zone of the edge cannot be lost", func() bool {
		r, _ := do.GetHealth(t.Context(), &controlv1.GetHealthRequest{})
		return strings.Contains(r.GetFaultTolerance().GetSummary(), "Only zone a or c can be lost.") &&
			slices.Equal(r.GetCells()[0].GetZones(), []string{"a"})
	})
}
