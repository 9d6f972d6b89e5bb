package directory

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/pressly/goose/v3"
)

// withRowTriggers expands two directives in migrations, because the databases have no common syntax
// for triggers. "TRACK ROWS OF table;" creates the triggers that fill row_changes, and "IGNORE ROWS
// OF table;" drops them. Every copied table needs them, and its key columns must never be updated.
func withRowTriggers(from fs.FS, dialect goose.Dialect) rewriteFS {
	var pairs []string
	for _, t := range copiedTables() {
		events := []string{"INSERT", "UPDATE", "DELETE"}
		if t.name == "purges" { // each cell runs a purge at its own pace
			events = events[:1]
		}
		var up, down strings.Builder
		for _, event := range events {
			create, drop := t.rowTrigger(dialect, event)
			up.WriteString(create)
			down.WriteString(drop)
		}
		pairs = append(pairs, "TRACK ROWS OF "+t.name+";", up.String(), "IGNORE ROWS OF "+t.name+";", down.String())
	}
	return rewriteFS{from, strings.NewReplacer(pairs...)}
}

// rowTrigger returns the statements that create and drop the table's trigger for one kind of event.
func (t table) rowTrigger(dialect goose.Dialect, event string) (create, drop string) {
	const begin, end = "-- +goose StatementBegin\n", "\n-- +goose StatementEnd\n"
	name, row := "track_"+t.name+"_"+strings.ToLower(event), "NEW."
	if event == "DELETE" {
		row = "OLD."
	}
	record := func(arrayFunc string) string {
		return fmt.Sprintf(`INSERT INTO row_changes (workspace, generation, name, row_key, writes)
			SELECT w.id, w.generation, '%[1]s', CAST(%[2]s(%[3]s%[4]s) AS TEXT), w.writes FROM workspaces w
			WHERE w.id = %[3]sworkspace AND w.generation = %[3]sgeneration AND (w.reading > w.move OR w.state = 'closing')
			ON CONFLICT (workspace, generation, name, row_key) DO UPDATE SET writes = excluded.writes;`,
			t.name, arrayFunc, row, strings.Join(t.keys(), ", "+row))
	}
	trigger := "CREATE TRIGGER " + name + " AFTER " + event + " ON " + t.name + " FOR EACH ROW "
	if dialect != goose.DialectPostgres {
		return begin + trigger + "BEGIN " + record("json_array") + " END;" + end, "DROP TRIGGER " + name + ";\n"
	}
	function := "CREATE FUNCTION " + name + "() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN " +
		record("json_build_array") + " RETURN NULL; END $$;"
	return begin + function + end + trigger + "EXECUTE FUNCTION " + name + "();\n", "DROP FUNCTION " + name + " CASCADE;\n"
}
