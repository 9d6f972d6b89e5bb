//go:build e2e

package operations_test

import (
	"database/sql"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "modernc.org/sqlite"

	"parley/client"
	"parley/internal/wire/chat"
)

const storageFailure = "because of a storage failure"

// TestLostCell_PutDataBack follows the first part of lost-cell.md. The cell starts without its data
// while the control plane is down, and the users of both cells keep posting.
func TestLostCell_PutDataBack(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 2})
	c.createWorkspace("acme", "eu-1")
	c.createWorkspace("other", "eu-2")
	affected, bystanders := c.startUsers("acme"), c.startUsers("other")
	cell, control, token := c.node("eu-1"), c.node("control-1"), lostCellUser(c, "acme")
	awaitStoreID(c, "eu-1", "")
	c.eventually("status")

	control.kill()
	cell.kill()
	c.must(os.Rename(cell.dataDir(), cell.path("unmounted")))
	cell.launch()
	awaitNotReady(cell, "its directory and its message log are empty")
	if _, metrics := cell.admin("/metrics"); !strings.Contains(metrics, "parley_cell_store_fault 1") {
		t.Error("the cell does not export its fault")
	}
	c.until("HTTP requests fail with the reason", func() bool { return strings.Contains(lostCellRequest(c, token), storageFailure) })
	if e := lostCellSocketEvent(c, token); e.Kind != "unavailable" || !strings.Contains(e.Detail, storageFailure) {
		t.Errorf("the socket's first event is %+v", e)
	}
	c.fails(storageFailure, "chat", "--user-token", token)

	start(control)
	awaitStatus(c, "cell eu-1 is lost")
	c.fails("acme", "status")
	if out := c.parley("cell", "list").output(); !strings.Contains(out, " lost ") {
		t.Error("cell list does not show the lost cell")
	}
	c.fails("has lost its data", "workspace", "move", "acme", "--to", "eu-2")
	c.fails("it is lost", "workspace", "move", "other", "--to", "eu-1")
	c.fails("it is lost", "workspace", "create", "--slug", "new", "--region", region, "--pin", "eu-1")
	c.fails("has lost its data", "cell", "drain", "eu-1")
	c.fails("has lost its data", "cell", "delete", "eu-1")
	bystanders.AwaitPosts()

	cell.wipe()
	c.must(os.Rename(cell.path("unmounted"), cell.dataDir()))
	for part, reason := range map[string]string{"store": "its message log is empty", "directory.db*": "its directory is empty"} {
		files, err := filepath.Glob(filepath.Join(cell.dataDir(), part))
		c.must(err)
		for _, f := range files {
			c.must(os.Rename(f, cell.path(filepath.Base(f))))
		}
		cell.launch()
		awaitNotReady(cell, reason)
		cell.kill()
		created, err := filepath.Glob(filepath.Join(cell.dataDir(), part))
		c.must(err)
		for _, f := range created {
			c.must(os.RemoveAll(f))
		}
		for _, f := range files {
			c.must(os.Rename(cell.path(filepath.Base(f)), f))
		}
	}
	start(cell)
	c.eventually("status")
	affected.Verify()
	if n := bystanders.Verify(); n > 0 {
		t.Errorf("%d sockets of the other cell closed", n)
	}
}

// TestLostCell_Remove follows the second part of lost-cell.md, for a cell that has a workspace whose
// old copy is in another cell, an old copy of its own, and a move in progress.
func TestLostCell_Remove(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 2})
	c.createWorkspace("acme", "eu-1")
	c.createWorkspace("left", "eu-2")
	users := c.startUsers("left")
	token, cell := lostCellUser(c, "acme"), c.node("eu-2")
	store := awaitStoreID(c, "eu-2", "")
	c.eventually("workspace", "move", "acme", "--to", "eu-2")
	c.eventually("workspace", "move", "left", "--to", "eu-1")
	c.fails("is running and has not lost its data", "cell", "remove-lost", "eu-2", "--dry-run")
	var moves struct{ Migrations []struct{ Number string } }
	c.decode(&moves, "migration", "list")
	c.createWorkspace("leaving", "eu-2")
	c.parley("workspace", "move", "leaving", "--to", "eu-1", "--precopy", "1h", "--detach")
	c.until("the copy has begun", func() bool { return strings.Contains(storedSlugs(c, "eu-1"), "leaving") })

	cell.kill()
	c.must(os.Rename(cell.dataDir(), cell.path("old")))
	cell.launch()
	awaitStatus(c, "cell eu-2 is lost")
	c.until("the move is aborted with the reason", func() bool {
		return strings.Contains(c.run("migration", "list", "-o", "json").stdout, "cell eu-2 has lost its data")
	})
	c.fails("eu-2", "migration", "finalize", moves.Migrations[0].Number)
	cell.stop() // the copies must also survive while the cell reports no fault
	awaitStatus(c, "cell eu-2 is unreachable")
	cell.launch()
	awaitStatus(c, "cell eu-2 is lost")
	var list struct {
		ID                        string `json:"list_id"`
		Workspaces, Moves, Copies []struct{ Slug string }
	}
	c.parley("cell", "remove-lost", "eu-2", "--dry-run")
	c.decode(&list, "cell", "remove-lost", "eu-2", "--dry-run")
	if len(list.Workspaces) != 2 || len(list.Moves) != 3 || len(list.Copies) != 2 {
		t.Fatalf("the list is %+v", list)
	}
	if slugs := storedSlugs(c, "eu-1"); !strings.Contains(slugs, "acme") || !strings.Contains(slugs, "leaving") {
		t.Errorf("eu-1 has deleted a copy of a lost workspace: %s", slugs)
	}
	c.fails("--confirm is required", "cell", "remove-lost", "eu-2")
	c.fails("is not the confirmed one", "cell", "remove-lost", "eu-2", "--confirm", "000000000000", "--delete-copies")
	c.fails("still holds a copy of workspace acme", "cell", "remove-lost", "eu-2", "--confirm", list.ID)
	c.parley("cell", "remove-lost", "eu-2", "--confirm", list.ID, "--delete-copies")
	if out := c.parley("audit").stdout; !strings.Contains(out, "lost workspaces acme, leaving") {
		t.Error("the audit log does not name the lost workspaces")
	}
	if slugs := storedSlugs(c, "eu-1"); strings.Contains(slugs, "acme") || strings.Contains(slugs, "leaving") {
		t.Errorf("eu-1 has kept a copy: %s", slugs)
	}
	c.until("users learn of the deletion", func() bool { return strings.Contains(lostCellRequest(c, token), "the workspace was deleted") })
	c.eventually("status")

	cell.wipe()
	c.must(os.Rename(cell.path("old"), cell.dataDir()))
	cell.launch()
	awaitNotReady(cell, "was removed as lost")
	c.parley("cell", "create", "eu-2", "--region", region)
	awaitStatus(c, "cell eu-2 is unreachable")
	awaitNotReady(cell, "was removed as lost")

	cell.wipe()
	start(cell)
	awaitStoreID(c, "eu-2", store)
	c.createWorkspace("acme", "eu-2")
	c.eventually("status")
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}

// TestLostCell_EmptyOrDead replaces the disk of a drained cell, and then removes the cell after its
// host has died during a move into it.
func TestLostCell_EmptyOrDead(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 2})
	c.createWorkspace("acme", "eu-2")
	users, cell := c.startUsers("acme"), c.node("eu-2")
	store := awaitStoreID(c, "eu-2", "")
	c.eventually("cell", "drain", "eu-2")

	cell.wipe()
	start(cell)
	awaitStoreID(c, "eu-2", store)
	c.parley("cell", "uncordon", "eu-2")
	c.eventually("status")
	c.eventually("workspace", "move", "acme", "--to", "eu-2", "--precopy", "1h", "--detach")

	cell.kill()
	var list struct {
		ID string `json:"list_id"`
	}
	c.must(json.Unmarshal([]byte(c.eventually("cell", "remove-lost", "eu-2", "--dry-run", "-o", "json").stdout), &list))
	c.parley("cell", "remove-lost", "eu-2", "--confirm", list.ID)
	c.parley("status")
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}

// TestLostCell_OldBackup starts a cell from a backup that has the right store ID but predates a move
// into the cell. The source of that move must keep the only current copy.
func TestLostCell_OldBackup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{cells: 2})
	c.createWorkspace("acme", "eu-2")
	c.createWorkspace("other", "eu-2")
	cell := c.node("eu-2")
	c.eventually("workspace", "move", "acme", "--to", "eu-1")
	cell.stop()
	c.must(os.CopyFS(cell.path("backup"), os.DirFS(cell.dataDir())))
	start(cell)
	c.eventually("workspace", "move", "acme", "--to", "eu-2")
	cell.wipe()
	c.must(os.Rename(cell.path("backup"), cell.dataDir()))
	start(cell)
	awaitStatus(c, "it does not hold 1 of its 2 workspaces")
	var moves struct{ Migrations []struct{ Number string } }
	c.decode(&moves, "migration", "list")
	c.run("migration", "finalize", moves.Migrations[0].Number, "--wait", "1s")
	c.until("the source has kept or dropped its copy", func() bool {
		return strings.Contains(c.node("control-1").log(), "the copy is kept") || !strings.Contains(storedSlugs(c, "eu-1"), "acme")
	})
	if !strings.Contains(storedSlugs(c, "eu-1"), "acme") {
		t.Error("eu-1 has dropped the only current copy")
	}
}

// awaitStoreID waits until the control plane has recorded a store other than old, and returns it.
func awaitStoreID(c *cluster, cell, old string) string {
	c.t.Helper()
	var shown struct {
		Store string `json:"store_id"`
	}
	c.until("the store of "+cell+" is recorded", func() bool {
		c.decode(&shown, "cell", "show", cell)
		return shown.Store != "" && shown.Store != old
	})
	return shown.Store
}

func awaitNotReady(n *node, reason string) {
	n.c.t.Helper()
	n.c.until(n.name+" fails readiness because "+reason, func() bool {
		status, body := n.admin("/readyz")
		if status == http.StatusOK {
			n.c.t.Fatalf("%s is ready", n.name)
		}
		return strings.Contains(body, reason)
	})
}

func awaitStatus(c *cluster, problem string) {
	c.t.Helper()
	c.until("status reports that "+problem, func() bool {
		r := c.run("status")
		return r.code == 1 && strings.Contains(r.stderr, problem)
	})
}

// storedSlugs returns the workspaces of which a cell has data, from its directory database.
func storedSlugs(c *cluster, cell string) (slugs string) {
	c.t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(c.node(cell).dataDir(), "directory.db")+"?mode=ro&_pragma=busy_timeout(60000)")
	c.must(err)
	defer func() { _ = db.Close() }()
	c.must(db.QueryRowContext(c.t.Context(), `SELECT COALESCE(GROUP_CONCAT(slug), '') FROM workspaces WHERE generation <> 0`).Scan(&slugs))
	return slugs
}

// lostCellUser creates a user and returns the user's token.
func lostCellUser(c *cluster, workspace string) string {
	c.t.Helper()
	c.eventually("user", "create", "zoe", "--workspace", workspace, "--channel", "general")
	return strings.TrimSpace(c.parley("workspace", "token", workspace, "--user", "zoe").stdout)
}

// lostCellRequest returns the body of the response to a user's request.
func lostCellRequest(c *cluster, token string) string {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, c.urls("edge")[0]+"/api/v1/users/me", nil)
	c.must(err)
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := (&http.Client{}).Do(req)
	c.must(err)
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	c.must(err)
	return string(body)
}

// lostCellSocketEvent returns the first event of a new socket.
func lostCellSocketEvent(c *cluster, token string) (e chat.ErrorEvent) {
	c.t.Helper()
	edge, err := client.New(client.Config{URL: c.urls("edge")[0], Token: token})
	c.must(err)
	defer edge.Close()
	socket, err := edge.Dial(c.t.Context(), false)
	c.must(err)
	defer func() { _ = socket.Close() }()
	raw, _, err := socket.Read()
	c.must(err)
	c.must(json.Unmarshal(raw, &e))
	return e
}
