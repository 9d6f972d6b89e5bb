//go:build e2e

package operations_test

import (
	"fmt"
	"strings"
	"testing"
)

// These tests follow docs/operations/etcd.md.

func etcdCommand(verb string, args ...string) []string {
	return append([]string{"region", "etcd", verb, region}, args...)
}

func etcdAddCommand(n *node) []string {
	return etcdCommand("add-member", n.name, "--peer-url", "https://"+n.addr(etcdPeerPort))
}

// joinEtcd adds a member and starts it with the settings that the command prints.
func (c *cluster) joinEtcd(n *node) {
	c.t.Helper()
	settings := c.parley(append(etcdAddCommand(n), "--no-wait")...).stdout
	for line := range strings.Lines(settings) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		n.config[strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(key, "ETCD_")), "_", "-")] = value
	}
	start(n)
	c.parley(etcdAddCommand(n)...) // a repeated command continues where the first one stopped
}

func (c *cluster) guardEtcd() {
	c.t.Helper()
	c.eventually("region", "guard-etcd", "--etcd", strings.Join(c.etcdEndpoints(), ","), "--cert-dir", c.node("control-1").path("certs"), "--certs", c.dir)
}

// checkRoutesArrive creates a workspace, which works only if the cell is registered in etcd and the
// edge receives routes from it.
func (c *cluster) checkRoutesArrive(slug string) {
	c.t.Helper()
	c.eventually("workspace", "create", "--slug", slug, "--region", region)
	c.startUsers(slug).Verify()
}

func (n *node) awaitRegistryGauge(name string, want int) {
	n.c.t.Helper()
	line := fmt.Sprintf("\nparley_registry_%s %d\n", name, want)
	n.c.until(n.name+" exports"+line, func() bool {
		_, metrics := n.admin("/metrics")
		return strings.Contains(metrics, line)
	})
}

// TestEtcdMembership grows etcd from one member to three, replaces a member that lost its disk, and
// removes the only member that the cell's and the edge's configs list. Access control is enabled.
func TestEtcdMembership(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	c.guardEtcd()
	first := c.node("etcd-eu-1")
	c.fails("only voting member", etcdCommand("remove-member", first.name)...)

	second := c.addEtcd("etcd-eu-2")
	c.parley(append(etcdAddCommand(second), "--dry-run")...)
	c.parley(etcdCommand("list")...) // fails if the dry run added a learner
	c.fails("has not started", append(etcdAddCommand(second), "--wait", "1ms")...)
	c.joinEtcd(second)
	third := c.addEtcd("etcd-eu-3")
	c.joinEtcd(third)
	c.parley(etcdCommand("list")...)

	third.wipe()
	c.fails("etcd-eu-3 is unreachable", etcdCommand("list")...)
	c.fails("would lose its quorum", etcdCommand("remove-member", second.name)...)
	c.fails("if the data is lost", etcdAddCommand(third)...)
	c.parley(etcdCommand("remove-member", third.name)...)
	c.joinEtcd(third)

	for range 2 {
		c.parley(etcdCommand("remove-member", first.name)...)
	}
	c.remove(first)
	c.parley(etcdCommand("list")...)
	if got, want := c.parley("region", "show", region).stdout, strings.Join(c.etcdEndpoints(), ","); !strings.Contains(got, " "+want+" ") {
		t.Errorf("the region's endpoints are not %s", want)
	}
	if got := strings.Count(c.parley("audit").stdout, "region.etcd_"); got != 8 {
		t.Errorf("%d membership changes were audited, want 8", got)
	}
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}

	c.node("eu-edge-1").kill()
	c.node("eu-1").stop()
	start(c.node("eu-1"), c.node("eu-edge-1"))
	c.checkRoutesArrive("later")
}

// TestEtcdLostQuorum rebuilds etcd from one empty member after two of three were lost. It then
// bootstraps a second etcd cluster by mistake.
func TestEtcdLostQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{etcds: 3})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	c.guardEtcd()
	members, edge := c.role("etcd"), c.node("eu-edge-1")
	members[1].wipe()
	members[2].wipe()
	if r := c.fails("no quorum", etcdCommand("list")...); !strings.Contains(r.stderr, "member etcd-eu-2 is unreachable") {
		t.Error("the list does not name the members that are down")
	}
	users.AwaitPosts()

	members[0].wipe()
	members[0].config["initial-cluster"], members[0].config["initial-cluster-token"] = etcdCluster(members[0]), "rebuilt"
	start(members[0])
	c.parley("region", "update", region, "--etcd", members[0].addr(etcdClientPort))
	c.eventually(etcdCommand("list")...)
	c.guardEtcd()
	c.checkRoutesArrive("rebuilt")

	members[1].config["initial-cluster"] = etcdCluster(members[1])
	start(members[1])
	c.parley("region", "update", region, "--etcd", members[0].addr(etcdClientPort)+","+members[1].addr(etcdClientPort))
	edge.awaitRegistryGauge("etcd_split", 1)
	c.fails("2 different etcd clusters", etcdCommand("list")...)
	c.fails("2 different etcd clusters", "edge", "--config", edge.configFile(), "--check-config")
	members[1].wipe()
	c.joinEtcd(members[1])
	edge.awaitRegistryGauge("etcd_split", 0)
	c.parley(etcdCommand("list")...)
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}

// TestEtcdOfAnotherCluster bootstraps the control plane again with empty state. It must not touch
// etcd until it claims it, and the cell and edge must not follow it until they are told to.
func TestEtcdOfAnotherCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	control, processes := c.node("control-1"), []*node{c.node("eu-1"), c.node("eu-edge-1")}
	control.wipe()
	start(control)
	c.eventually("region", "create", region, "--etcd", c.etcdEndpoints()[0])
	c.until("the control plane has refused", func() bool { return strings.Contains(control.log(), "not publishing to it") })
	c.fails("belongs to Parley cluster", etcdCommand("list")...)
	c.fails("--yes is required", etcdCommand("claim")...)
	var claim struct {
		ClusterID     string `json:"cluster_id"`
		UnknownRoutes string `json:"unknown_routes"`
	}
	if c.decode(&claim, etcdCommand("claim", "--dry-run")...); claim.UnknownRoutes != "1" {
		t.Errorf("the claim would delete %s routes, want 1", claim.UnknownRoutes)
	}

	c.parley(etcdCommand("claim", "--yes")...)
	for _, n := range processes {
		n.awaitRegistryGauge("cluster_mismatch", 1)
	}
	c.parley(etcdCommand("list")...)
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}

	c.parley("cell", "create", "eu-1", "--region", region)
	for _, n := range processes {
		n.stop()
		n.config["accept_cluster_id"] = claim.ClusterID
		start(n)
	}
	c.checkRoutesArrive("new")
}
