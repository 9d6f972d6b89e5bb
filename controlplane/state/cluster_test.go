package state_test

import (
	"testing"

	"parley/controlplane/state"
)

func TestAdoptCluster(t *testing.T) {
	with := func(c state.Cluster, kids ...string) *state.State {
		s := state.New()
		s.Cluster = c
		for _, kid := range kids {
			s.Keys[kid] = state.SigningKey{KID: kid}
		}
		return s
	}
	now := with(state.Cluster{ID: "now", LogID: "log", APIURLs: map[string]string{"n1": "https://now"}}, "K2", "K3")
	for name, c := range map[string]struct {
		snapshot     *state.State
		id, replaces string
	}{
		"of this cluster":               {with(state.Cluster{ID: "now", LogID: "log"}, "K1"), "now", ""},
		"of another log":                {with(state.Cluster{ID: "then", LogID: "old", APIURLs: map[string]string{"n1": "https://then"}}, "K1"), "then", "old"},
		"without an ID, with our key":   {with(state.Cluster{}, "K1", "K2"), "now", ""},
		"without an ID, with other key": {with(state.Cluster{}, "K0", "K1"), with(state.Cluster{}, "K0").DerivedClusterID(), ""},
	} {
		c.snapshot.AdoptCluster(now)
		if got := c.snapshot.Cluster; got.ID != c.id || got.ID == "" || got.Replaces != c.replaces || got.LogID != "log" || got.APIURLs["n1"] != "https://now" {
			t.Errorf("snapshot %s: got %+v, want ID %q replacing %q", name, got, c.id, c.replaces)
		}
	}
}
