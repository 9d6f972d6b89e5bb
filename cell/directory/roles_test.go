package directory_test

import (
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/pressly/goose/v3"

	"parley/cell/directory"
	"parley/internal/wire/chat"
)

// openFrom creates a SQLite directory with the given schema version and rows, and opens it.
func openFrom(t *testing.T, version int64, now func() time.Time, rows ...string) (d *directory.Directory, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "directory.db")
	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	makeAt(t, goose.DialectSQLite3, db, version, append(rows, `INSERT INTO workspaces (id, epoch, generation, state, slug, name) VALUES ('W1', 1, 1, 'open', 'one', 'One')`))
	if d, err = directory.Open(t.Context(), file, now, nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() }) // a close error does not affect the test
	return d, file
}

// TestSQLite_UpgradeToRoles checks that admins and members keep their rights, that the upgrade
// appoints no owner, and that an operator can.
func TestSQLite_UpgradeToRoles(t *testing.T) {
	d, _ := openFrom(t, 12, time.Now, `INSERT INTO users (workspace, generation, id, name, display_name, admin, folded, title) VALUES
		('W1', 1, 'U1', 'ann', 'Ann', 1, 'ann', 'CTO'), ('W1', 1, 'U2', 'bob', '', 0, 'bob', '')`)
	users, err := d.Users(t.Context(), place, "", 10)
	want := []directory.User{{ID: "U1", Name: "ann", DisplayName: "Ann", Admin: true, Profile: directory.Profile{Title: "CTO"}}, {ID: "U2", Name: "bob"}}
	if diff := cmp.Diff(want, users); diff != "" || err != nil {
		t.Fatal(diff, err)
	}
	owner, _, err := d.SetRole(t.Context(), place, directory.RoleChange{User: "U1", Role: chat.RoleOwner, ByOwner: true})
	if err != nil || !owner.Owner || !owner.Admin {
		t.Fatalf("SetRole = %+v, %v", owner, err)
	}
	entries, err := d.AuditLog(t.Context(), place, directory.AuditFilter{}, 0, 10)
	if err != nil || len(entries) != 1 || entries[0].Detail != "from admin to owner" {
		t.Errorf("AuditLog = %+v, %v", entries, err)
	}
}

func TestAudit_Retention(t *testing.T) {
	now := time.Now()
	d, file := openFrom(t, 12, func() time.Time { return now })
	write := func() {
		t.Helper()
		if err := d.Audit(t.Context(), place, directory.AuditEntry{Action: "a.b"}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, listed, stored int) {
		t.Helper()
		entries, err := d.AuditLog(t.Context(), place, directory.AuditFilter{}, 0, 10)
		page, tableErr := d.Table(t.Context(), place, "audit_log", nil, 10)
		if err != nil || tableErr != nil || len(entries) != listed || len(page.Rows) != stored {
			t.Errorf("%s: %d entries listed and %d stored, want %d and %d; %v, %v", when, len(entries), len(page.Rows), listed, stored, err, tableErr)
		}
	}
	write()
	now = now.Add(directory.AuditRetention)
	write()
	check("at the end of the retention period", 2, 2)
	now = now.Add(time.Second)
	check("after the retention period", 1, 2)
	write()
	check("after the next write", 2, 2)

	db, err := sql.Open("sqlite", file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }() // a close error does not affect the test
	if _, err := db.ExecContext(t.Context(), `UPDATE audit_log SET id = $1 WHERE id = 3`, directory.AuditEntriesMax+1); err != nil {
		t.Fatal(err)
	}
	write()
	check("at the maximum number of entries", 2, 2)
}
