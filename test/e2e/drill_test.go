//go:build e2e

package e2e_test

import (
	"testing"

	"parley/test/workload"
)

// TestDrillInOneProcess is the drill for edges that reach their cells through memory, which the
// drills on separate processes never do. The checker reads the history of every user.
func TestDrillInOneProcess(t *testing.T) {
	t.Parallel()
	const ws = "drill"
	dir := t.TempDir()
	d := start(t, dir)
	d.must(t, nil, "workspace", "create", "--slug", ws, "--region", "eu")
	var first struct{ Cell string }
	d.must(t, &first, "workspace", "show", ws, "-o", "json")
	users := workload.Start(t, []byte(d.must(t, nil, append(workload.SeedArgs(ws), "-o", "json")...)), d.info.Edges[0].URL)

	d.must(t, nil, "workspace", "move", ws, "--to", map[string]string{"eu-1": "eu-2", "eu-2": "eu-1"}[first.Cell])
	users.AwaitPosts()

	d.Kill()
	d = start(t, dir)
	users.AwaitPosts()

	d.retry(t, "workspace", "update", ws, "--standby", first.Cell)
	users.Failover(func() { d.retry(t, "workspace", "failover", ws) })
	users.Verify()
}
