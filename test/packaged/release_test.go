//go:build e2e

package packaged_test

import (
	"slices"
	"strings"
	"testing"

	"parley/test/workload"
)

// TestUpgradeFromThePreviousRelease follows docs/operations/upgrades.md while users post. No post may fail or be lost.
func TestUpgradeFromThePreviousRelease(t *testing.T) {
	c := bootCluster(t, "main", "main", "main")
	c.startFirst(previousVersion)
	for _, m := range c.machines[1:] {
		m.install(previousVersion)
		m.startJoin(c.machines[0].token())
		m.awaitReady()
	}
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

	t.Log("a user from SCIM, whose tables the upgrade has added, survives a failover")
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
	c.users.Verify()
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

// machineOf returns the machine that runs a cell.
func (c *cluster) machineOf(cell string) *machine {
	c.t.Helper()
	var list struct {
		Nodes []struct{ Name, Address string }
	}
	c.machines[0].Decode(&list, "node", "list")
	for _, n := range list.Nodes {
		for _, m := range c.machines {
			if n.Name == cell && strings.HasPrefix(n.Address, m.link.IP+":") {
				return m
			}
		}
	}
	c.t.Fatalf("no machine runs cell %s: %+v", cell, list)
	return nil
}

// callSCIM sends a request that must succeed to the machine's SCIM API, and returns the response.
func (m *machine) callSCIM(token, path string, curlFlags ...string) string {
	m.t.Helper()
	return m.shell(`curl --silent --show-error --fail-with-body --header "Content-Type: application/scim+json" "$@"`,
		append([]string{"--header", "Authorization: Bearer " + token, "http://" + m.link.IP + "/scim/v2" + path}, curlFlags...)...)
}
