package directory

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pressly/goose/v3"

	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func openSQLite(t *testing.T) *Directory {
	t.Helper()
	d, err := Open(t.Context(), filepath.Join(t.TempDir(), "directory.db"), time.Now, nil)
	if err != nil {
		t.Fatalf("%v\nIf a migration has TRACK ROWS OF, tables.go must declare that table as replicated.", err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// queryStrings returns the result of a query with one column.
func queryStrings(t *testing.T, d *Directory, query string, args ...any) []string {
	t.Helper()
	out, err := queryRows(t.Context(), d.write, func(s scanner) (v string, err error) { err = s.Scan(&v); return v, err }, query, args...)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return out
}

func TestTables_MatchTheSchema(t *testing.T) {
	d, parsed := openSQLite(t), latestSchema()
	if version, err := sqliteVersion(t.Context(), d.write, goose.DefaultTablename); err != nil || version != SchemaVersion() {
		t.Errorf("the schema has version %d (%v), want %d: the migrations must be numbered without gaps", version, err, SchemaVersion())
	}
	names := queryStrings(t, d, `SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND name NOT IN ($1, $2) ORDER BY name`,
		goose.DefaultTablename, additionsTable)
	declared := slices.Sorted(slices.Values(tableNames(tables())))
	for _, name := range names {
		if !slices.Contains(declared, name) {
			t.Fatalf("a migration creates table %s; declare it in tables.go", name)
		}
	}
	if found := slices.Sorted(maps.Keys(parsed)); !slices.Equal(declared, names) || !slices.Equal(found, names) {
		t.Fatalf("the database has the tables\n%v, tables.go declares\n%v, and latestSchema finds\n%v", names, declared, found)
	}
	for _, tab := range tables() {
		t.Run(tab.name, func(t *testing.T) {
			var columns, found []string
			for _, c := range parsed[tab.name] {
				columns, found = append(columns, c.name), append(found, c.name+" "+c.kind)
			}
			if want := queryStrings(t, d, `SELECT name || ' ' || lower(type) FROM pragma_table_info($1) ORDER BY cid`, tab.name); !slices.Equal(found, want) {
				t.Fatalf("the table has the columns\n%q, but latestSchema finds\n%q", want, found)
			}
			checkProperties(t, tab, columns)
			checkKeys(t, d, tab)
			checkTriggers(t, d, tab)
		})
	}
}

func checkProperties(t *testing.T, tab table, columns []string) {
	t.Helper()
	if tab.owner == "" || tab.copying == 0 || tab.credentials == 0 || tab.deletion == 0 {
		t.Errorf("the declaration omits a property: %+v", tab)
	}
	// The row of a purge is deleted when that purge completes.
	if want := slices.Contains(columns, "workspace") && tab.name != "purges"; want != (tab.deletion&withWorkspace != 0) || want == (tab.deletion&notPurged != 0) {
		t.Error("a table with a workspace column must be declared withWorkspace, and any other as notPurged")
	}
	for event, column := range map[deletion]string{withWorkspace: "generation", withChannel: tab.channelColumn(), withBot: tab.botColumn(), onExpiry: "until"} {
		if tab.deletion&event != 0 && !slices.Contains(columns, column) {
			t.Errorf("the declared deletion needs the column %s", column)
		}
	}
	secret := regexp.MustCompile(`hash|token|secret|password|ticket`)
	if i := slices.IndexFunc(columns, secret.MatchString); i >= 0 && tab.credentials == noCredentials {
		t.Errorf("the table is declared as noCredentials, but has the column %s", columns[i])
	}
}

// checkKeys checks the unique indexes. A copy would fail on a conflict in one that is not declared.
func checkKeys(t *testing.T, d *Directory, tab table) {
	t.Helper()
	got := queryStrings(t, d, `SELECT replace((SELECT group_concat(name, ', ') FROM pragma_index_info(i.name)), 'workspace, generation, ', '')
		FROM pragma_index_list($1) i WHERE i."unique" ORDER BY 1`, tab.name)
	got = slices.DeleteFunc(got, func(key string) bool { return key == entryColumn }) // each cell assigns it
	if want := slices.Sorted(slices.Values(append(tab.uniqueColumns(), tab.key))); !slices.Equal(got, want) {
		t.Errorf("the table has the unique keys %q, but %q are declared", got, want)
	}
}

// checkTriggers checks the triggers that record changed rows. Without them, a copy would lose the
// writes after its first pass.
func checkTriggers(t *testing.T, d *Directory, tab table) {
	t.Helper()
	triggers := strings.Join(queryStrings(t, d, `SELECT sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = $1`, tab.name), "\n")
	moves, journal := strings.Contains(triggers, whileMoving), strings.Contains(triggers, whileJournaling)
	if moves != (tab.copying == replicated) || journal != (tab.copying != local) {
		t.Errorf("triggers record changes for moves: %t, and for the journal: %t; a migration must have \"TRACK ROWS OF %s;\" unless the table is local", moves, journal, tab.name)
	}
}

// CheckRevokeAll puts a row of two workspaces into every table, revokes the credentials of one, and
// checks which rows are still valid.
func CheckRevokeAll(t *testing.T, d *Directory, revokeAll func(context.Context, *Cache, topology.Place, time.Time) error) {
	t.Helper()
	// Adding a table here is a security decision: a credential that was revoked just before a forced
	// failover may be valid again afterwards.
	kept := []string{"accounts", "sso_providers", "ldap_servers", "sso_identities", "provisioned_users", "bots", "apps", "webhooks"}
	valid := map[string]string{"workspaces": "tools_since = 0", "users": "signed_out = 0", "invitations": "revoked = 0"}
	for _, ws := range []topology.WorkspaceID{"revoked", "other"} {
		if _, err := d.Move(t.Context(), Order{Workspace: ws, Move: 7, Step: StepCopy, Epoch: 1, Owner: "eu-1"}); err != nil {
			t.Fatal(err)
		}
		fillTables(t, d, topology.Place{Workspace: ws, Generation: 7})
	}
	testutil.Must(t, revokeAll(t.Context(), NewCache(d, CacheConfig{}), topology.Place{Workspace: "revoked", Generation: 7}, time.Now()))
	for _, tab := range tablesWhere(func(tab table) bool { return tab.deletion&withWorkspace != 0 || tab.credentials != noCredentials }) {
		query := `SELECT workspace FROM ` + tab.name
		if tab.name == "workspaces" {
			query = `SELECT id FROM workspaces`
		}
		if tab.credentials == revokeByUpdate && valid[tab.name] != "" {
			query += ` WHERE ` + valid[tab.name]
		}
		want := []string{"other"}
		if tab.credentials == noCredentials || slices.Contains(kept, tab.name) {
			want = append(want, "revoked")
		}
		if got := queryStrings(t, d, query+` ORDER BY 1`); !slices.Equal(got, want) {
			t.Errorf("after RevokeAll, table %s has valid rows of the workspaces %q, want %q", tab.name, got, want)
		}
	}
}

// fillTables inserts one row into each table of a workspace generation.
func fillTables(t *testing.T, d *Directory, p topology.Place) {
	t.Helper()
	schema := latestSchema()
	for _, tab := range tablesDeleted(withWorkspace) {
		var columns []string
		var row, args []any
		for _, c := range schema[tab.name] {
			var value any = 0
			switch {
			case c.name == "generation":
				value = p.Generation
			case c.kind == "text": // including the column workspace
				value = p.Workspace
			case c.name == "id": // outbox IDs are unique in the cell
				value = len(p.Workspace)
			}
			columns, row = append(columns, c.name), append(row, value)
		}
		insert := fmt.Sprintf(`INSERT INTO %s (%s) VALUES (%s)`, tab.name, strings.Join(columns, ", "), placeholders(&args, row))
		if _, err := d.write.ExecContext(t.Context(), insert, args...); err != nil {
			t.Fatalf("%s: %v", insert, err)
		}
	}
}
