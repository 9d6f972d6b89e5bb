//go:build e2e

package operations_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/app/cli"
)

// TestBackUpAWorkspace follows backups.md while users post.
func TestBackUpAWorkspace(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	public := strings.TrimSpace(c.parley("backup", "keygen", "backup.key").stdout)
	c.fails("exists", "backup", "keygen", "backup.key")
	c.parley("backup", "keygen", "other.key")
	c.addNodes(shape{cells: 2})
	c.node("eu-1").config["backup"] = map[string]any{"to": c.path("continuous"), "recipients": []string{public}, "interval": "1s"}
	c.startNodes()
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	users.AwaitPosts()

	create := func(flags ...string) string {
		var out struct{ Kind string }
		c.decode(&out, append([]string{"backup", "create", "--workspace", "acme", "--to", "manual", "--recipient", public}, flags...)...)
		return out.Kind
	}
	create("--dry-run")
	if _, err := os.Stat(c.path("manual")); err == nil {
		t.Error("a dry run created the directory")
	}
	if kinds := strings.Join([]string{create(), create(), create("--full")}, " "); kinds != "base increment base" {
		t.Errorf("the backups were: %s", kinds)
	}
	if audit := c.parley("audit").stdout; !strings.Contains(audit, "workspace.backup") {
		t.Error("the audit log lacks the backups")
	}
	c.until("the cell has written increments", func() bool {
		return strings.Count(c.run("backup", "list", "--from", "continuous", "--points").stdout, "increment") >= 2
	})
	c.eventually("backup", "status")
	if status := c.eventually("status").stdout; !strings.Contains(status, c.path("continuous")) {
		t.Errorf("the status lacks the backups:\n%s", status)
	}
	c.parley("workspace", "move", "acme", "--to", "eu-2")
	if kind := create(); kind != "base" {
		t.Errorf("the first backup after a move is an %s", kind)
	}
	users.Verify()

	for _, n := range c.nodes {
		n.kill()
	}
	for _, from := range []string{"manual", "continuous"} {
		c.parley("backup", "list", "--from", from, "--key", "backup.key", "--workspace", "acme")
		c.parley("backup", "verify", "--from", from, "--key", "backup.key", "--all")
	}
	c.fails("wrong key", "backup", "verify", "--from", "manual", "--key", "other.key")
	if r := c.fails("no restore point", "backup", "verify", "--from", "manual", "--key", "backup.key", "--workspace", "initech"); r.code != cli.ExitNotFound {
		t.Errorf("exit code %d for an unknown workspace", r.code)
	}
	segments, err := filepath.Glob(c.path("manual", "W*", "*", "data", "*"))
	c.must(err)
	c.must(os.Truncate(segments[len(segments)-1], 10))
	c.fails("truncated", "backup", "verify", "--from", "manual", "--key", "backup.key")
}
