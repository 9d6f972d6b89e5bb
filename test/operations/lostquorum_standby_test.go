//go:build e2e

package operations_test

import (
	"os"
	"strings"
	"testing"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// addSecondRegion starts region us with one etcd member, cell us-1 and an edge, and returns the edge.
func (c *cluster) addSecondRegion() *node {
	c.t.Helper()
	etcd, cell, edge := c.addEtcd("etcd-us-1"), c.addCell("us-1"), c.addEdge("us-edge-1")
	endpoint := etcd.addr(etcdClientPort)
	etcd.config["initial-cluster"] = etcdCluster(etcd)
	for n, issue := range map[*node][]string{etcd: {"--role", "etcd"}, cell: {"--role", "gateway", "--cell", cell.name}, edge: {"--role", "edge"}} {
		certs := n.path("certs")
		c.must(os.RemoveAll(certs))
		c.parley(append([]string{"pki", "issue", "--ca", "ca", "--name", n.name, "--host", n.host + ",127.0.0.1", "--out", certs, "--region", "us"}, issue...)...)
		if n != etcd {
			n.config["region"], n.config["etcd"] = "us", []string{endpoint}
		}
	}
	start(etcd)
	c.eventually("region", "create", "us", "--etcd", endpoint)
	c.parley("cell", "create", cell.name, "--region", "us")
	start(cell, edge)
	c.awaitReport(cell.name)
	return edge
}

// TestLoseRegionWithQuorum follows failover.md for the loss of the region with two of three voters. The
// survivor has missed the creation of a workspace and of all standbys.
func TestLoseRegionWithQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{controls: 3})
	edge, survivor := c.addSecondRegion(), c.node("control-1")
	connect := func(workspace string) *client.Client {
		token := strings.TrimSpace(c.eventually("workspace", "token", workspace, "--user", "ann").stdout)
		api, err := client.New(client.Config{URL: edge.url(), Token: token})
		c.must(err)
		t.Cleanup(api.Close)
		return api
	}
	post := func(api *client.Client, ch topology.ChannelID) (posted chat.Posted) {
		c.until("a post is acknowledged", func() bool {
			var err error
			posted, err = api.Post(t.Context(), ch, chat.PostRequest{Text: "hello"})
			return err == nil
		})
		return posted
	}
	c.createWorkspace("acme", "eu-1")
	c.eventually("workspace", "create", "--slug", "local", "--region", "us", "--pin", "us-1")
	c.awaitControlVoters()
	survivor.stop()
	c.createWorkspace("late", "eu-1")
	users, channels, before := map[string]*client.Client{}, map[string]topology.ChannelID{}, map[string]chat.Posted{}
	for workspace, standby := range map[string]string{"acme": "us-1", "late": "us-1", "local": "eu-1"} {
		c.eventually("user", "create", "ann", "--workspace", workspace)
		c.eventually("workspace", "update", workspace, "--standby", standby, "--allow-quorum-loss")
		users[workspace] = connect(workspace)
		ch, err := users[workspace].CreateChannel(t.Context(), chat.CreateChannelRequest{Name: "town"})
		c.must(err)
		channels[workspace], before[workspace] = ch.ID, post(users[workspace], ch.ID)
	}
	for _, name := range []string{"control-2", "control-3", "etcd-eu-1", "eu-1", "eu-edge-1"} {
		c.remove(c.node(name))
	}

	c.parley("raft", "recover", "--config", survivor.configFile(), "--yes")
	start(survivor)
	c.until("the reconciliation names the lost cell", func() bool {
		return strings.Contains(c.run("raft", "reconcile", "--status").output(), "waiting for cell eu-1")
	})
	c.fails("reconciling", "region", "failover", "eu", "--force", "--yes")
	c.fails("parley raft reconcile --lost eu-1", "cell", "remove-lost", "eu-1", "--dry-run")
	c.fails("not waiting for cell", "raft", "reconcile", "--lost", "us-1", "--yes")
	c.fails("--yes to confirm", "raft", "reconcile", "--lost-region", "eu")
	if preview := c.parley("raft", "reconcile", "--lost-region", "eu", "--dry-run").output(); !strings.Contains(preview, "workspace failover late --force") {
		t.Errorf("the dry run does not name the failover:\n%s", preview)
	}
	c.run("raft", "reconcile", "--lost-region", "eu", "--yes") // exits with 1 if the reconciliation takes longer than its wait
	t.Log(c.eventually("raft", "reconcile", "--status").output())
	c.fails("--force", "workspace", "failover", "acme")
	t.Log(c.eventually("region", "failover", "eu", "--force", "--yes").output())

	for _, workspace := range []string{"acme", "late"} {
		c.eventually("workspace", "unlock", workspace)
		users[workspace] = connect(workspace)
	}
	for workspace, was := range before { // the users of "local" keep their tokens
		if now := post(users[workspace], channels[workspace]); now.Seq <= was.Seq || topology.TimelineOf(now.Rev) <= 1 {
			t.Errorf("workspace %s lost a message or did not skip timelines: posted %+v after %+v", workspace, now, was)
		}
	}
	var list struct {
		ID         string `json:"list_id"`
		Workspaces []struct{ Slug string }
	}
	if c.decode(&list, "cell", "remove-lost", "eu-1", "--dry-run"); len(list.Workspaces) > 0 {
		t.Fatalf("the removal would delete %v", list.Workspaces)
	}
	c.parley("cell", "remove-lost", "eu-1", "--confirm", list.ID)
	post(users["acme"], channels["acme"])
}
