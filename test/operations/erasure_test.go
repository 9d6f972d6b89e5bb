//go:build e2e

package operations_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/problem"
)

// TestErasure_SurvivesRestores erases bob as in deletion.md, and restores a point before that twice: when only
// the cell knows of the erasure, and in a new cluster.
func TestErasure_SurvivesRestores(t *testing.T) {
	t.Parallel()
	testErasure(t, startCluster(t, shape{}))
}

func testErasure(t *testing.T, c *cluster) {
	t.Helper()
	w := newBackedUp(c, "eu-1")
	requireErased := func(when string) {
		t.Helper()
		ann, admin := w.client("ann"), w.client("")
		view := strings.Join(w.view(ann), "\n")
		for _, text := range []string{`"bob"`, "which zeppelin", "between us", "plan.txt"} {
			if strings.Contains(view, text) {
				t.Errorf("%s, ann sees %s in:\n%s", when, text, view)
			}
		}
		if _, err := ann.Download(t.Context(), w.file, io.Discard, client.Transfer{}); !problem.Is(err, problem.NotFound) {
			t.Errorf("%s, the download of bob's file returned %v", when, err)
		}
		w.awaitSearch(ann, "zeppelin", 2) // ann's own
		w.c.until("the erasure is done", func() bool {
			status, err := admin.Erasure(t.Context(), w.users["bob"])
			return err == nil && status.Done
		})
	}
	w.backUp()
	at := time.Now().Format(time.RFC3339Nano)
	c.Parley("user", "erase", "bob", "--workspace", "acme", "--content", "--dry-run")
	c.Parley("user", "erase", "bob", "--workspace", "acme", "--content", "--yes")
	requireErased("after the erasure")
	w.restore("--replace")
	requireErased("after a restore in the same cell")
	w.backUp()
	w.c = startCluster(t, shape{})
	w.restore("--at", at, "--no-reapply")
	requireErased("after a restore in a new cluster")
}
