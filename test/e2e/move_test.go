//go:build e2e

package e2e_test

import (
	"strconv"
	"strings"
	"testing"
)

// checkMoves moves a workspace to another cell and back, and then drains its cell, while two users
// keep chatting.
func checkMoves(t *testing.T, d *dev, k *talk) {
	t.Helper()
	is := func(want string) {
		t.Helper()
		var w struct{ Cell string }
		if d.must(t, &w, "workspace", "show", "globex", "-o", "json"); w.Cell != want {
			t.Fatalf("the workspace is in %s, not in %s", w.Cell, want)
		}
	}
	lists := func(want string) {
		t.Helper()
		if out := d.must(t, nil, "migration", "list", "--workspace", "globex"); !strings.Contains(out, want) {
			t.Errorf("the move is not %s:\n%s", want, out)
		}
	}
	var at struct{ Cell string }
	d.must(t, &at, "workspace", "show", "globex", "-o", "json")
	here := at.Cell
	there := map[string]string{"eu-1": "eu-2", "eu-2": "eu-1", "us-1": "us-2", "us-2": "us-1"}[here]

	var m struct{ Number, Phase string }
	d.must(t, &m, "workspace", "move", "globex", "--to", there, "--at", "+1h", "--throttle", "50MB", "--detach", "-o", "json")
	lists("scheduled")
	d.must(t, nil, "migration", "pause", m.Number)
	lists("paused")
	if out, err := d.run(t, "cell", "drain", here); err == nil || !strings.Contains(err.Error(), "(paused): run "+d.CLI.Binary+" migration resume "+m.Number) {
		t.Errorf("drain did not report the paused move: %v\n%s", err, out)
	}
	k.says(t, k.fay, "are we moving yet?")
	d.must(t, nil, "migration", "throttle", m.Number, "none")
	d.must(t, nil, "migration", "resume", m.Number)
	d.must(t, nil, "migration", "watch", m.Number)
	is(there)
	k.says(t, k.gus, "has anybody noticed?")

	d.must(t, &m, "workspace", "move", "globex", "--to", here, "--rollback-window", "1h", "-o", "json")
	is(here)
	lists("copying")
	k.says(t, k.fay, "not on the way back either")
	eventually(t, "true", func() string {
		return strconv.FormatBool(strings.Contains(d.must(t, nil, "migration", "list", "--workspace", "globex"), "ready"))
	})
	d.must(t, nil, "migration", "reverse", m.Number)
	is(there)
	d.must(t, &m, "workspace", "move", "globex", "--to", here, "--precopy", "1h", "-o", "json")
	is(there)
	k.says(t, k.gus, "all is copied, and nobody moves")
	d.must(t, nil, "migration", "switch", m.Number)
	is(here)

	var all struct {
		Migrations []struct{ Number, Phase string }
	}
	d.must(t, &all, "migration", "list", "--workspace", "globex", "-o", "json")
	back := all.Migrations[0]
	d.must(t, nil, "migration", "finalize", back.Number)
	eventually(t, "finished", func() string {
		d.must(t, &back, "migration", "show", back.Number, "-o", "json")
		return back.Phase
	})
	if out := d.must(t, nil, "audit"); !strings.Contains(out, "messages compared, source copy deleted") || !strings.Contains(out, "cutover paused writes for") {
		t.Errorf("the audit log has no report of the move:\n%s", out)
	}

	d.must(t, nil, "cell", "drain", here, "--dry-run")
	is(here)
	d.must(t, nil, "cell", "drain", here)
	is(there)
	k.says(t, k.gus, "now the whole cell is empty")
	if out, err := d.run(t, "cell", "drain", there); err == nil || !strings.Contains(err.Error(), "cannot be moved out of cell "+there) {
		t.Errorf("drain without an available target cell returned %v\n%s", err, out)
	}
	d.must(t, nil, "cell", "undrain", here)
	is(here)
	k.says(t, k.gus, "and back again")
}
