//go:build e2e || engines

package e2e_test

import (
	"path/filepath"
	"slices"
	"testing"
)

// checkStoredImport repeats and checks the import that an earlier build made, and then imports a later
// export with one more message. That build converted quotations, bot layouts and some links differently.
func checkStoredImport(t *testing.T, d *dev, want stored) {
	t.Helper()
	if want.Export == "" {
		return
	}
	type note struct{ Kind string }
	type outcome struct {
		Channels []struct{ Added int }
		Notes    []note
	}
	for _, run := range []struct {
		command, export string
		added           int
	}{{"slack", want.Export, 0}, {"check", want.Export, 0}, {"slack", want.LaterExport, 1}, {"check", want.LaterExport, 0}} {
		report := filepath.Join(t.TempDir(), "report.json")
		if _, err := d.run(t, "import", run.command, filepath.Join(d.Dir, run.export), "--workspace", "stored", "--report", report); err != nil {
			t.Errorf("import %s %s: %v", run.command, run.export, err)
			continue
		}
		got := readJSON[outcome](t, report)
		if len(got.Channels) != 1 || got.Channels[0].Added != run.added || slices.Contains(got.Notes, note{"edited-since"}) {
			t.Errorf("import %s %s reported %+v; want %d new messages and no edits", run.command, run.export, got, run.added)
		}
	}
}
