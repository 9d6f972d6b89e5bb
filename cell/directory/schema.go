package directory

import (
	"cmp"
	"io/fs"
	"regexp"
	"strings"
)

// SchemaVersion returns the latest schema version that this build supports.
func SchemaVersion() int64 { return countFiles("migrations") }

func countFiles(dir string) int64 {
	files, _ := migrations.ReadDir(dir) // an embedded directory is always readable
	return int64(len(files))
}

// schemaColumn is a column of the latest schema. kind is its type as Postgres names it.
type schemaColumn struct{ name, kind string }

// latestSchema returns the columns that the migrations give each table. It understands CREATE TABLE
// and ADD COLUMN, and TestTables_MatchTheSchema fails if a migration changes a table in another way.
func latestSchema() map[string][]schemaColumn {
	// A match names the table that a statement changes, one of its columns, or both.
	definition := regexp.MustCompile(`(?m)^(?:CREATE TABLE (\w+)|(?:ALTER TABLE (\w+) ADD COLUMN)? +([a-z]\w*) +([A-Z]+))`)
	files, _ := fs.Glob(migrations, "migrations/*.sql") // the patterns are valid
	additions, _ := fs.Glob(migrations, "additions/*.sql")
	schema := map[string][]schemaColumn{}
	for _, file := range append(files, additions...) {
		text, _ := migrations.ReadFile(file) // an embedded file is always readable
		up, _, _ := strings.Cut(string(text), "-- +goose Down")
		var name string
		for _, m := range definition.FindAllStringSubmatch(up, -1) {
			if name = cmp.Or(m[1], m[2], name); m[3] != "" {
				schema[name] = append(schema[name], schemaColumn{m[3], strings.ToLower(m[4])})
			}
		}
	}
	return schema
}
