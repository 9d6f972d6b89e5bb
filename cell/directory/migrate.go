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

//go:embed migrations/*.sql
var migrations embed.FS

// schemaStep names the schema migration in the log.
const schemaStep = "directory schema"

// migrate applies pending schema migrations, each in its own transaction.
func migrate(ctx context.Context, dialect goose.Dialect, db *sql.DB, from fs.FS, options ...goose.ProviderOption) error {
	sub, err := fs.Sub(withRowTriggers(from, dialect), "migrations")
	if err != nil {
		return err
	}
	p, err := goose.NewProvider(dialect, db, sub, options...)
	if err != nil {
		return err
	}
	_, err = p.Up(ctx)
	return err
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
