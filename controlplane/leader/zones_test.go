package leader

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

func TestCellZones_FollowTheGatewaysButOutlastARestart(t *testing.T) {
	s, now := state.New(), time.Now()
	s.Cells["large"] = state.Cell{ID: "large"}
	var zones cellZones
	for i, step := range []struct {
		after          time.Duration
		gateways, want string // - is a gateway without a zone
	}{
		{0, "- -", ""},
		{0, "a -", ",a"},
		{0, "a a", "a"},
		{0, "a b", "a,b"},
		{0, "a", "a,b"},
		{zoneExitDelay - time.Second, "a b", "a,b"},
		{time.Minute, "b", "a,b"},
		{zoneExitDelay, "b", "b"},
		{time.Hour, "", "b"},
		{0, "c", "c"},
		{0, "-", ""},
	} {
		var gateways []regions.Gateway
		for zone := range strings.FieldsSeq(step.gateways) {
			gateways = append(gateways, regions.Gateway{Zone: strings.Trim(zone, "-")})
		}
		now = now.Add(step.after)
		s.Zones.Cells = zones.observe(s, map[topology.CellID][]regions.Gateway{"large": gateways}, now)
		if got := strings.Join(s.ZonesOfCell("large"), ","); got != step.want {
			t.Fatalf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestNodeSet_GivesEachProcessOfACellItsZone(t *testing.T) {
	gateways := []regions.Gateway{{ID: "g1", Zone: "a"}, {ID: "g2", Zone: "b"}}
	for _, want := range []map[string]string{{"large": ""}, {"large/g1": "a", "large/g2": "b"}} {
		set := &nodeSet{observations: newObservations(nil), nodes: map[string]*health.Node{}, gateways: map[cellapi.GatewayRef]string{}}
		for _, g := range gateways {
			if len(want) > 1 { // the gateways have named their processes
				set.observations.gateways[cellapi.GatewayRef{Cell: "large", ID: g.ID}] = gatewayContact{process: string(g.ID)}
			}
		}
		set.addCell(state.Cell{ID: "large"}, gateways, regions.Load{}, nil)
		got := map[string]string{}
		for name, n := range set.nodes {
			got[name] = n.Zone
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestStandbysInPrimaryZone_AreAutomaticAndReady(t *testing.T) {
	s := state.New()
	s.Zones.Cells = map[string][]string{"eu-a1": {"a"}, "eu-a2": {"a"}, "eu-b": {"b"}, "us-a": {"a"}}
	for id := range s.Zones.Cells {
		s.Cells[id] = state.Cell{ID: id, Region: id[:2]}
	}
	auto := state.StandbyPolicy{Mode: state.StandbyAuto}
	ready := func(cell string) state.Standby { return state.Standby{Cell: cell, Status: cellapi.StandbyReady} }
	for id, r := range map[string]state.Replication{
		"shared":       {Policy: auto, Standby: ready("eu-a2")},
		"spread":       {Policy: auto, Standby: ready("eu-b")},
		"other region": {Policy: auto, Standby: ready("us-a")},
		"named":        {Policy: state.StandbyPolicy{Mode: state.StandbyNamed, Cell: "eu-a2"}, Standby: ready("eu-a2")},
		"seeding":      {Policy: auto, Standby: state.Standby{Cell: "eu-a2", Status: cellapi.StandbyDegraded}},
		"replacing":    {Policy: auto, Standby: ready("eu-a2"), Replacement: state.Standby{Cell: "eu-b"}},
	} {
		s.Workspaces[id], s.Replication[id] = state.Workspace{ID: id, Cell: "eu-a1", State: state.WorkspaceActive}, r
	}
	if got := standbysInPrimaryZone(s); !slices.Equal(got, []string{"shared"}) {
		t.Errorf("got %q", got)
	}
}
