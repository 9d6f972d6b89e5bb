//go:build e2e

package operations_test

import (
	"slices"
	"strings"
	"testing"
)

// controlMembers is the output of raft list-peers.
type controlMembers struct {
	ClusterID string `json:"cluster_id"`
	Peers     []struct {
		ID, Address string
		Leader      bool
	}
}

// awaitControlVoters waits until the cluster's control nodes are exactly its healthy voters.
func (c *cluster) awaitControlVoters() (list controlMembers) {
	c.t.Helper()
	want := c.role("control")
	start(want...)
	c.eventually("raft", "list-peers")
	c.decode(&list, "raft", "list-peers")
	for _, p := range list.Peers {
		if len(list.Peers) != len(want) || !slices.ContainsFunc(want, func(n *node) bool { return n.name == p.ID && n.addr(raftPort) == p.Address }) {
			c.t.Fatalf("the members are %+v", list.Peers)
		}
	}
	return list
}

func (c *cluster) addControlPeer(n *node, more ...string) result {
	c.t.Helper()
	return c.parley(append([]string{"raft", "add-peer", n.name, "--raft-addr", n.addr(raftPort), "--api-url", n.url()}, more...)...)
}

// TestControlPlaneMembership follows membership.md: it grows the control plane from one node to
// three, replaces a node at a new address, and shrinks it by removing the leader.
func TestControlPlaneMembership(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 2})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	id := c.awaitControlVoters().ClusterID

	second, third := c.addControl("control-2"), c.addControl("control-3")
	second.config["peers"], third.config["manual_join"] = peers(c.role("control")...), true
	second.launch()
	third.launch()
	c.addControlPeer(second)
	c.eventually("raft", "add-peer", third.name, "--raft-addr", third.addr(raftPort), "--api-url", third.url(), "--dry-run")
	c.addControlPeer(third)
	if out := c.parley("raft", "peers").output(); !strings.Contains(out, "control-1 started with a peers list that omits control-2") {
		t.Error("no warning about the outdated config of control-1")
	}
	c.awaitControlVoters()

	c.remove(third)
	c.fails("would lose quorum", "raft", "remove-peer", "control-2")
	replacement := c.addControl("control-3")
	replacement.launch()
	c.addControlPeer(replacement)
	users.AwaitPosts()

	for range 2 {
		for _, p := range c.awaitControlVoters().Peers {
			if p.Leader {
				c.parley("raft", "remove-peer", p.ID, "--dry-run")
				c.parley("raft", "remove-peer", p.ID)
				c.remove(c.node(p.ID))
				c.parley("raft", "remove-peer", p.ID, "--if-exists")
			}
		}
	}
	if got := c.awaitControlVoters().ClusterID; got != id || id == "" {
		t.Errorf("the cluster ID changed from %q to %q", id, got)
	}
	c.parley("cell", "drain", "eu-1")
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}

// TestRecoverFromLostQuorum follows membership.md on a survivor that has missed a move.
func TestRecoverFromLostQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{controls: 3, cells: 2})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	id := c.awaitControlVoters().ClusterID
	survivor := c.node("control-1")
	recovery := []string{"raft", "recover", "--config", survivor.configFile()}
	c.fails(survivor.dataDir(), append(recovery, "--yes")...) // the node is running
	survivor.stop()
	c.fails("has not lost quorum", append(recovery, "--yes")...)
	c.eventually("cell", "drain", "eu-1")
	c.node("control-2").wipe()
	c.node("control-3").wipe()
	users.AwaitPosts()

	c.parley(append(recovery, "--dry-run")...)
	c.fails("--yes is required", recovery...)
	c.parley(append(recovery, "--yes")...)
	if got := c.awaitControlVoters().ClusterID; got != id {
		t.Errorf("the cluster ID changed from %q to %q", id, got)
	}
	c.eventually("raft", "reconcile", "--status")
	c.until("the workspace is listed in the cell that has it", func() bool {
		return strings.Contains(c.parley("workspace", "list").stdout, "eu-2")
	})
	c.eventually("cell", "drain", "eu-2")
	users.Verify()
}
