package directory

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A table that holds a workspace's rows must be emptied when the workspace is deleted.
func TestWorkspaceTables_AreComplete(t *testing.T) {
	known := []string{"purges"} // an entry is deleted when its purge completes
	for _, p := range workspaceTables() {
		known = append(known, p.name)
	}
	files, err := fs.Glob(migrations, "migrations/*.sql")
	if err != nil {
		t.Fatal(err)
	}
	table := regexp.MustCompile(`(?s)CREATE TABLE (\w+) \((.*?)\n\)`)
	var found []string
	for _, f := range files {
		sql, err := migrations.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		up, _, _ := strings.Cut(string(sql), "-- +goose Down")
		for _, m := range table.FindAllStringSubmatch(up, -1) {
			if !regexp.MustCompile(`(?m)^\s*workspace\s`).MatchString(m[2]) {
				continue
			}
			found = append(found, m[1])
			if !slices.Contains(known, m[1]) {
				t.Errorf("%s: table %s holds workspace data: add it to workspaceTables so that it is purged with the workspace", f, m[1])
			}
		}
	}
	if len(found) != len(known) {
		t.Errorf("of %v, only %v have a workspace column: has the schema changed?", known, found)
	}
}

// Postgres is migrated only if its version differs from schemaVersion.
func TestSchemaVersion_IsTheLastMigration(t *testing.T) {
	if files, err := fs.Glob(migrations, "migrations/*.sql"); err != nil || len(files) != schemaVersion {
		t.Errorf("there are %d migrations, but schemaVersion is %d (%v)", len(files), schemaVersion, err)
	}
}
