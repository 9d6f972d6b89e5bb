//go:build e2e

package packaged_test

import (
	"slices"
	"strings"
	"testing"

	"parley/test/workload"
)

// TestUpgradeFromThePreviousRelease follows docs/operations/upgrades.md and then grows the cluster, while users post. No
// post may fail or be lost.
func TestUpgradeFromThePreviousRelease(t *testing.T) {
	c := bootCluster(t, "main", "main", "main")
	c.startFirst(previousVersion)
	c.joinOthers(previousVersion)
	before := c.awaitStandby("acme")
	c.awaitProtected(previousVersion)
	primary, standby := c.machineOf(before.Cell), c.machineOf(before.Standby.Cell)
	third := c.machines[slices.IndexFunc(c.machines, func(m *machine) bool { return m != primary && m != standby })]
	third.Parley("raft", "snapshot", "save", "/root/before-upgrade.snap")

	t.Log("the old release is the primary, and the new one its standby")
	c.upgrade(primary, previousVersion, currentVersion)
	primary.Parley("user", "create", "on-old-primary", "--workspace", "acme")
	c.upgrade(third, previousVersion, currentVersion)

	t.Log("the new release is the primary, and the old one its standby")
	workload.Until(t, "the workspace is back on its first machine", func() bool {
		t.Log(third.Run("workspace", "move", "acme", "--to", before.Cell).Output()) // it may have returned by itself
		return c.awaitStandby("acme").Cell == before.Cell
	})
	primary.Parley("user", "create", "on-new-primary", "--workspace", "acme")
	c.awaitProtected(previousVersion, currentVersion)
	c.upgrade(standby, previousVersion, currentVersion)

	c.awaitProtected(currentVersion)
	third.Parley("status")
	third.Parley("scrub", "start") // fails if the two copies differ

	// The removal of a lost machine replaces the signing keys, which ends the tokens that the old release has issued.
	c.users.Verify()
	c.users = c.addUsers("acme", "upgraded")

	t.Log("a user from SCIM survives a failover")
	var scim struct{ Token string }
	third.Decode(&scim, "scim", "create-token", "--workspace", "acme")
	third.callSCIM(scim.Token, "/Users", "--data", `{"schemas":["urn:ietf:params:scim:schemas:core:2.0:User"],"userName":"zoe@example.com","externalId":"employee-7"}`)
	c.replace(slices.Index(c.machines, c.machineOf(c.awaitStandby("acme").Cell)))
	users := c.machines[0].callSCIM(scim.Token, "/Users") + c.machines[0].Parley("user", "list", "--workspace", "acme").Stdout
	for _, want := range []string{"employee-7", "on-old-primary", "on-new-primary"} {
		if !strings.Contains(users, want) {
			t.Errorf("the user %s is missing after the failover:\n%s", want, users)
		}
	}
	c.growByEdgeAndCell()
	c.users.Verify()
}

// growByEdgeAndCell moves the workspace to a new cell, while further users post through a new edge in another region.
func (c *cluster) growByEdgeAndCell() {
	c.t.Log("the cluster grows by an edge and a cell")
	first := c.machines[0]
	first.Parley("workspace", "create", "--slug", "globex", "--region", "main") // later, placement might choose the new cell
	edge, cell := c.joinWithRole("edge", "us"), c.joinWithRole("cell", "main")
	first.Parley("node", "wait", "--timeout", "2m")
	seeded := first.Eventually(append(workload.SeedArgs("globex"), "-o", "json")...).Stdout
	remote := workload.StartFrom(c.t, c.addLink(), []byte(seeded), "http://"+edge.link.IP)
	target := c.cellOf(cell)
	for _, workspace := range []string{"acme", "globex"} {
		c.awaitStandby(workspace)
		first.Parley("workspace", "move", workspace, "--to", target)
		if p := c.awaitStandby(workspace); p.Cell != target {
			c.t.Errorf("%s is in cell %s after its move to %s", workspace, p.Cell, target)
		}
	}
	remote.AwaitPosts()
	c.users.AwaitPosts()
	first.Eventually("status")
	remote.Verify()
}

func (c *cluster) joinWithRole(role, region string) *machine {
	m := c.boot(c.addLink(), region)
	m.install(currentVersion)
	m.startJoin(strings.TrimSpace(c.machines[0].Parley("node", "token", "--roles", role, "--region", region).Stdout))
	m.awaitReady()
	return m
}

type placement struct {
	Cell    string
	Standby struct{ Cell, Status string }
}

// awaitStandby waits until a workspace has a ready standby, and returns its cells.
func (c *cluster) awaitStandby(workspace string) (p placement) {
	c.t.Helper()
	workload.Until(c.t, "the standby is ready", func() bool {
		p = placement{}
		err := c.machines[0].program("parley").JSON(c.t.Context(), &p, "workspace", "show", workspace)
		return err == nil && p.Standby.Status == "ready"
	})
	return p
}

// cellOf returns the name of a machine's cell.
func (c *cluster) cellOf(m *machine) string {
	c.t.Helper()
	var list struct {
		Nodes []struct{ Name, Address string }
	}
	c.machines[0].Decode(&list, "node", "list")
	for _, n := range list.Nodes {
		if n.Address == m.link.IP || strings.HasPrefix(n.Address, m.link.IP+":") {
			return n.Name
		}
	}
	c.t.Fatalf("the cluster has no machine at %s: %+v", m.link.IP, list)
	return ""
}

// machineOf returns the machine that runs a cell.
func (c *cluster) machineOf(cell string) *machine {
	c.t.Helper()
	i := slices.IndexFunc(c.machines, func(m *machine) bool { return c.cellOf(m) == cell })
	if i < 0 {
		c.t.Fatalf("no machine runs cell %s", cell)
	}
	return c.machines[i]
}

// callSCIM sends a request that must succeed to the machine's SCIM API, and returns the response.
func (m *machine) callSCIM(token, path string, curlFlags ...string) string {
	m.t.Helper()
	return m.shell(`curl --silent --show-error --fail-with-body --header "Content-Type: application/scim+json" "$@"`,
		append([]string{"--header", "Authorization: Bearer " + token, "http://" + m.link.IP + "/scim/v2" + path}, curlFlags...)...)
}
