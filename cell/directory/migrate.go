package directory

import (
	"context"
	"database/sql"
	"embed"
	"io"
	"io/fs"
	"strings"

	"github.com/pressly/goose/v3"
)

// migrations has two sequences. Those in migrations change the storage format, and earlier releases refuse the result.
// Those in additions run afterwards, and add only what earlier releases can ignore, such as an index. They have
// their own version table, so a rollback stays possible.
//
//go:embed migrations/*.sql additions/*.sql
var migrations embed.FS

const (
	// schemaStep names the schema migration in the log.
	schemaStep = "directory schema"
	// additionsTable records the additions that have been applied.
	additionsTable = "schema_additions"
)

// schemaState is the number of migrations and additions that a database has.
type schemaState struct{ version, additions int64 }

// outdated reports whether this build has migrations or additions to apply.
func (s schemaState) outdated() bool {
	return s.version < SchemaVersion() || s.additions < countFiles("additions")
}

// migrate applies pending schema migrations and additions, each in its own transaction.
func migrate(ctx context.Context, dialect goose.Dialect, db *sql.DB, from fs.FS, options ...goose.ProviderOption) error {
	up := func(from fs.FS, dir, versionTable string) error {
		sub, err := fs.Sub(from, dir)
		if err != nil {
			return err
		}
		p, err := goose.NewProvider(dialect, db, sub, append(options, goose.WithTableName(versionTable))...)
		if err != nil {
			return err
		}
		_, err = p.Up(ctx)
		return err
	}
	if err := up(withRowTriggers(from, dialect), "migrations", goose.DefaultTablename); err != nil {
		return err
	}
	return up(rewriteFS{from, strings.NewReplacer("TRACK NAMES OF users;", sortKeyTriggers(dialect))}, "additions", additionsTable)
}

// rewriteFS is a file system that applies text replacements to its SQL files.
type rewriteFS struct {
	fs.FS
	edit *strings.Replacer
}

// Open implements fs.FS.
func (e rewriteFS) Open(name string) (fs.File, error) {
	f, err := e.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, ".sql") {
		return f, err
	}
	b, err := io.ReadAll(f)
	if err != nil {
		_ = f.Close() // report the original error
		return nil, err
	}
	return rewrittenFile{f, strings.NewReader(e.edit.Replace(string(b)))}, nil
}

type rewrittenFile struct {
	fs.File
	text *strings.Reader
}

func (f rewrittenFile) Read(p []byte) (int, error) { return f.text.Read(p) }
