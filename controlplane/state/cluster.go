package state

import (
	"maps"
	"slices"
)

// Cluster identifies a control plane and holds details of its members. It is replaced, never
// modified in place.
//
// It is written in a field of a Note entry that older builds ignore, and it does not raise the
// snapshot version, so it does not prevent a rollback. A node that has run an older build may
// therefore lack it until the leader writes it again.
type Cluster struct {
	// ID identifies the cluster to cells and edges. It survives a snapshot restore and a recovery
	// from lost quorum.
	ID string `json:"id"`
	// LogID identifies the Raft log. Nodes with different logs must never exchange entries, even if
	// one cluster was restored from a snapshot of the other.
	LogID string `json:"log_id"`
	// Replaces is the LogID of the control plane that this one was restored or recovered from.
	Replaces string `json:"replaces,omitempty"`
	// APIURLs holds the API URL of each member, by node ID.
	APIURLs map[string]string `json:"api_urls,omitempty"`
	// DirIDs holds the ID of each member's data directory, by node ID. A member from an older build
	// has none until it contacts the leader.
	DirIDs map[string]string `json:"dir_ids,omitempty"`
	// Sites holds the site of each member that has one in its config, by node ID.
	Sites map[string]string `json:"sites,omitempty"`
}

// ClusterID returns the ID of the cluster, or "" if no leader has assigned it yet.
func (s *State) ClusterID() string { return s.Cluster.ID }

// setCluster replaces the cluster record, except for what only a restore may change. The leader may
// have prepared c just before a restore.
func (s *State) setCluster(c Cluster) {
	if s.Cluster.ID != "" && s.Cluster.LogID == c.LogID {
		c.ID, c.Replaces = s.Cluster.ID, s.Cluster.Replaces
	}
	s.Cluster = c
}

// DerivedClusterID returns the ID for a cluster that has none. It derives from the oldest signing
// key, so that a snapshot saved before the ID was assigned yields the same ID. It returns "" if the
// state is not initialized.
func (s *State) DerivedClusterID() string {
	if !s.Initialised() {
		return ""
	}
	const length = 16
	return HashSecret(slices.Min(slices.Collect(maps.Keys(s.Keys))))[:length] // key IDs sort by creation time
}

// AdoptCluster prepares s, a snapshot, to replace the state now. The snapshot keeps its cluster ID
// and takes the Raft log's ID and the members from now. A snapshot without an ID takes the ID of
// now if they share a signing key, and otherwise the derived ID.
func (s *State) AdoptCluster(now *State) {
	c := now.Cluster
	c.ID = s.Cluster.ID
	for kid := range s.Keys {
		if _, shared := now.Keys[kid]; shared && c.ID == "" {
			c.ID = now.Cluster.ID
		}
	}
	if c.ID == "" {
		c.ID = s.DerivedClusterID()
	}
	if from := s.Cluster.LogID; from != "" && from != c.LogID {
		c.Replaces = from
	}
	s.Cluster = c
}
