package directory

import (
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/pressly/goose/v3"
)

// Conditions on the workspace's row w under which a trigger records a changed row.
const (
	whileMoving     = `w.reading > w.move OR w.state = 'closing'`
	whileJournaling = `w.journal = 1`
)

// journalMigration is the number of the migration that adds the column workspaces.journal.
const journalMigration = "0018"

// triggerFS expands the trigger directives in migrations. Those before journalMigration get
// triggers that record only during a move.
type triggerFS struct{ before, since rewriteFS }

// Open implements fs.FS.
func (f triggerFS) Open(name string) (fs.File, error) {
	if path.Base(name) < journalMigration {
		return f.before.Open(name)
	}
	return f.since.Open(name)
}

// withRowTriggers expands directives in migrations, because the databases have no common syntax for
// triggers. "TRACK ROWS OF table;" creates the triggers that fill row_changes, and "IGNORE ROWS OF
// table;" drops them. Every copied table needs them, and its key columns must never be updated.
// "JOURNAL ROWS OF table;" extends triggers from before journalMigration to the journal, and
// "UNJOURNAL ROWS OF table;" reverts that.
func withRowTriggers(from fs.FS, dialect goose.Dialect) triggerFS {
	var before, since []string
	for _, t := range journalTables() {
		when := whileMoving + ` OR ` + whileJournaling
		if t.copying == journaled {
			when = whileJournaling
		}
		old, current := t.rowTriggers(dialect, whileMoving), t.rowTriggers(dialect, when)
		of := " ROWS OF " + t.name + ";"
		before = append(before, "TRACK"+of, old.create, "IGNORE"+of, old.drop)
		since = append(since, "TRACK"+of, current.create, "IGNORE"+of, current.drop, "JOURNAL"+of, current.replace, "UNJOURNAL"+of, old.replace)
	}
	return triggerFS{rewriteFS{from, strings.NewReplacer(before...)}, rewriteFS{from, strings.NewReplacer(since...)}}
}

// triggerSQL holds the statements that manage a table's triggers.
type triggerSQL struct{ create, replace, drop string }

func (t table) rowTriggers(dialect goose.Dialect, when string) (all triggerSQL) {
	events := []string{"INSERT", "UPDATE", "DELETE"}
	if t.name == "purges" { // each cell runs a purge at its own pace
		events = events[:1]
	}
	for _, event := range events {
		one := t.rowTrigger(dialect, event, when)
		all = triggerSQL{all.create + one.create, all.replace + one.replace, all.drop + one.drop}
	}
	return all
}

// rowTrigger returns the statements for the table's trigger for one kind of event.
func (t table) rowTrigger(dialect goose.Dialect, event, when string) triggerSQL {
	row, arrayFunc := "NEW.", "json_array"
	if event == "DELETE" {
		row = "OLD."
	}
	if dialect == goose.DialectPostgres {
		arrayFunc = "json_build_array"
	}
	record := fmt.Sprintf(`INSERT INTO row_changes (workspace, generation, name, row_key, writes)
			SELECT w.id, w.generation, '%[1]s', CAST(%[2]s(%[3]s%[4]s) AS TEXT), w.writes FROM workspaces w
			WHERE w.id = %[3]sworkspace AND w.generation = %[3]sgeneration AND (%[5]s)
			ON CONFLICT (workspace, generation, name, row_key) DO UPDATE SET writes = excluded.writes;`,
		t.name, arrayFunc, row, strings.Join(t.keys(), ", "+row), when)
	return trigger{name: "track_" + t.name + "_" + strings.ToLower(event), event: event + " ON " + t.name, statement: record}.sql(dialect)
}

// trigger runs a statement after each row of an event, such as "INSERT ON users". when is an optional condition.
type trigger struct{ name, event, when, statement string }

// sql returns the trigger's statements. In Postgres, replace changes only the function, which does not lock the table.
func (t trigger) sql(dialect goose.Dialect) triggerSQL {
	const begin, end = "-- +goose StatementBegin\n", "\n-- +goose StatementEnd\n"
	head := "CREATE TRIGGER " + t.name + " AFTER " + t.event + " FOR EACH ROW "
	if t.when != "" {
		head += "WHEN (" + t.when + ") "
	}
	if dialect != goose.DialectPostgres {
		create, drop := begin+head+"BEGIN "+t.statement+" END;"+end, "DROP TRIGGER "+t.name+";\n"
		return triggerSQL{create, drop + create, drop}
	}
	function := begin + "CREATE OR REPLACE FUNCTION " + t.name + "() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN " +
		t.statement + " RETURN NULL; END $$;" + end
	return triggerSQL{function + head + "EXECUTE FUNCTION " + t.name + "();\n", function, "DROP FUNCTION " + t.name + " CASCADE;\n"}
}
