//go:build e2e

package operations_test

import (
	"strings"
	"testing"
)

// shownWorkspace is the part of `workspace show -o json` that describes replication.
type shownWorkspace struct {
	Cell, Timeline string
	Standby        struct{ Cell, Status string }
	Retained       []struct{ Cell string } `json:"retained_copies"`
}

// awaitStandby waits until a workspace's standby has the given status.
func awaitStandby(c *cluster, workspace, status string) (w shownWorkspace) {
	c.t.Helper()
	c.until("the standby of "+workspace+" is "+status, func() bool {
		w = shownWorkspace{}
		c.Decode(&w, "workspace", "show", workspace)
		return w.Standby.Status == status
	})
	return w
}

// TestFailover follows failover.md while users post: it adds a standby, fails over on demand, fails
// back with a move, and drains the standby's cell.
func TestFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 3})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	if out := c.Eventually("status").Stdout; !strings.Contains(out, "UNPROTECTED WORKSPACE") {
		t.Errorf("status does not list the workspace as unprotected:\n%s", out)
	}
	c.Fails("it has no standby", "workspace", "failover", "acme")

	c.Parley("workspace", "update", "acme", "--standby", "eu-2", "--dry-run")
	c.Parley("workspace", "update", "acme", "--standby", "eu-2")
	if out := c.Eventually("status").Stdout; strings.Contains(out, "UNPROTECTED WORKSPACE") {
		t.Errorf("status lists the workspace as unprotected:\n%s", out)
	}
	users.AwaitPosts()

	c.must(c.Node("eu-2").Kill())
	awaitStandby(c, "acme", "degraded")
	users.AwaitPosts()
	c.Fails("its standby's cell eu-2 is unavailable", "workspace", "failover", "acme")
	c.start(c.Node("eu-2"))
	awaitStandby(c, "acme", "ready")

	c.Eventually("cell", "failover", "eu-1", "--dry-run")
	if w := awaitStandby(c, "acme", "ready"); w.Cell != "eu-1" {
		t.Fatalf("a refused or dry-run failover moved the workspace to %s", w.Cell)
	}
	users.Failover(func() { c.Eventually("workspace", "failover", "acme") })
	if w := awaitStandby(c, "acme", "ready"); w.Cell != "eu-2" || w.Standby.Cell != "eu-1" || w.Timeline != "0" || len(w.Retained) > 0 {
		t.Fatalf("after the failover, the workspace is %+v", w)
	}
	c.Parley("workspace", "show", "acme")
	c.Parley("cell", "show", "eu-2")

	c.Eventually("workspace", "move", "acme", "--to", "eu-1")
	users.AwaitPosts()
	if w := awaitStandby(c, "acme", "ready"); w.Cell != "eu-1" || w.Standby.Cell != "eu-2" {
		t.Fatalf("after the failback, the workspace is %+v", w)
	}

	c.Parley("cell", "drain", "eu-2")
	if w := awaitStandby(c, "acme", "ready"); w.Standby.Cell != "eu-3" {
		t.Fatalf("after the drain, the workspace is %+v", w)
	}
	c.Eventually("cell", "delete", "eu-2")
	c.Parley("workspace", "update", "acme", "--standby", "none")
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}
