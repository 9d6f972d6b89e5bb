package provider

import (
	"slices"
	"testing"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
)

func TestHealth_ReportsUnhealthyNodes(t *testing.T) {
	last := time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)
	nodes := &controlv1.ListPeersResponse{Published: map[string]uint64{"eu": 40}, Peers: []*controlv1.Peer{
		{Id: "control-1", Leader: true, Health: "well", AppliedIndex: 42},
		{Id: "control-2", Health: "silent", SinceUs: last.UnixMicro()},
		{Id: "control-3"}, // as reported by an earlier release
	}}
	m := healthOf(&controlv1.GetStatusResponse{Node: "control-3", Leader: "control-1", AppliedIndex: 41}, nodes)
	if !m.Healthy || !slices.Equal(m.Faults, []string{"control-2 is silent"}) || m.Published["eu"] != 40 {
		t.Errorf("%+v", m)
	}
	if n := m.Nodes[1]; n.Health != "silent" || n.Since != "2027-01-31T12:00:00Z" {
		t.Errorf("%+v", n)
	}
	m = healthOf(&controlv1.GetStatusResponse{Node: "control-3", Published: map[string]uint64{"eu": 41}}, &controlv1.ListPeersResponse{})
	if m.Healthy || !slices.Equal(m.Faults, []string{"there is no leader"}) || m.Published["eu"] != 41 {
		t.Errorf("%+v", m)
	}
}
