package directory

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/pressly/goose/v3"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"parley/cell/job/progress"
	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/topology"
)

// uriPathEscaper escapes the characters that are special in the path of a file URI.
var uriPathEscaper = strings.NewReplacer("%", "%25", "?", "%3f", "#", "%23") //nolint:gochecknoglobals // a constant table

// readConns is the most concurrent reads. It is well above the number of cores, because on a busy process a reader
// that had to wait for a connection holds it until it is scheduled, and so makes the next one wait too.
// typicalReadConns is the number among which the page cache is divided.
const readConns, typicalReadConns = 16, 4

// readConnIdleTimeout closes the connections that a burst of reads has opened. Each holds its own copy of
// the schema, its statements and its pages.
const readConnIdleTimeout = 15 * time.Second

// SQLiteConfig configures a directory in a SQLite file.
type SQLiteConfig struct {
	File string
	// CacheBytes is the memory for the page caches of the connections that read. A burst of reads can use four times
	// as much for a few seconds. The minimum and default is 1 MiB.
	CacheBytes int64
	// ListCacheBytes is the memory for the channel lists of active users. The default is 32 MiB.
	ListCacheBytes int64
	// OnDamage, if set, is called whenever a statement finds that the file is corrupt.
	OnDamage func(what string)
}

// Open is like OpenSQLite with the default settings.
func Open(ctx context.Context, file string, now func() time.Time, log *slog.Logger) (*Directory, error) {
	return OpenSQLite(ctx, SQLiteConfig{File: file}, now, log)
}

// OpenSQLite opens the directory in a SQLite file, creating the file if necessary.
func OpenSQLite(ctx context.Context, cfg SQLiteConfig, now func() time.Time, log *slog.Logger) (*Directory, error) {
	file := cfg.File
	if file == "" {
		return nil, problem.Field("file", "must name a file for the directory")
	}
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	// synchronous(FULL) makes acknowledged writes survive a power failure. secure_delete
	// overwrites deleted rows with zeros.
	dsn := "file:" + uriPathEscaper.Replace(file) + "?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=secure_delete(ON)&_pragma=busy_timeout(5000)&_txlock=immediate"
	if !hasTempDir() {
		dsn += "&_pragma=temp_store(MEMORY)"
	}
	d := (&Directory{engine: sqliteEngine{cfg.OnDamage}, now: now, log: log}).initCoalescers()
	d.sessionLists = newSessionLists(d, cfg.ListCacheBytes)
	var err error
	if d.write, err = openCaching(dsn, 1, writeCacheCapacity, &d.usage); err != nil { // SQLite has one writer
		return nil, problem.Wrap(err, problem.Internal, "failed to open directory database %s", file)
	}
	if err := migrateSQLite(ctx, d.write, file, log); err != nil {
		_ = d.write.Close() // report the original error
		return nil, err
	}
	if err := widenMemberIndex(ctx, d.write, log); err != nil { // for example, because the disk is full
		log.Warn("failed to rebuild the membership index; sessions will open more slowly until the next start", "err", err)
	}
	if err := fixStatistics(ctx, d.write); err != nil {
		log.Warn("failed to store the query planner's statistics; large workspaces will be slower until the next start", "err", err)
	}
	cacheKiB := strconv.FormatInt(max(cfg.CacheBytes, 1<<20)/typicalReadConns>>10, 10)
	if d.read, err = openCaching(dsn+"&_pragma=query_only(1)&_pragma=cache_size(-"+cacheKiB+")", readConns, readCacheCapacity, &d.usage); err != nil {
		_ = d.write.Close() // report the original error
		return nil, problem.Wrap(err, problem.Internal, "failed to open directory database %s", file)
	}
	d.read.SetConnMaxIdleTime(readConnIdleTimeout)
	if err := d.backfillNames(ctx); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// migrateSQLite applies pending schema migrations. It refuses a schema from a newer release.
func migrateSQLite(ctx context.Context, db *sql.DB, file string, log *slog.Logger) error {
	version, err := sqliteVersion(ctx, db, goose.DefaultTablename)
	if version > SchemaVersion() {
		return problem.New(problem.Precond, "directory database %s has schema version %d from a newer Parley, and this build supports up to %d; upgrade Parley",
			file, version, SchemaVersion())
	}
	var additions int64
	if err == nil {
		additions, err = sqliteVersion(ctx, db, additionsTable)
	}
	if err == nil && (schemaState{version, additions}).outdated() {
		err = progress.Run(log.With("from", version, "to", SchemaVersion()), schemaStep, 0, func(func(int)) error {
			return migrate(ctx, goose.DialectSQLite3, db, migrations)
		})
	}
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "failed to open directory database %s", file)
	}
	return nil
}

// NeedsUpgrade reports whether Open would migrate an existing SQLite file from an earlier format.
func NeedsUpgrade(ctx context.Context, file string) (bool, error) {
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	db, err := sql.Open("sqlite", "file:"+uriPathEscaper.Replace(file)+"?_pragma=busy_timeout(5000)")
	if err != nil {
		return false, problem.Wrap(err, problem.Internal, "failed to open directory database %s", file)
	}
	version, err := sqliteVersion(ctx, db, goose.DefaultTablename)
	if err = errors.Join(err, db.Close()); err != nil {
		return false, problem.Wrap(err, problem.Unavailable, "failed to open directory database %s", file)
	}
	return version > 0 && version < SchemaVersion(), nil
}

// sqliteVersion returns the latest version in a version table, or 0 if the table does not exist yet.
func sqliteVersion(ctx context.Context, db *sql.DB, table string) (version int64, err error) {
	var tables int
	err = db.QueryRowContext(ctx, `SELECT COUNT(*) FROM sqlite_schema WHERE name = $1`, table).Scan(&tables)
	if err != nil || tables == 0 {
		return 0, err
	}
	err = db.QueryRowContext(ctx, `SELECT COALESCE(MAX(version_id), 0) FROM `+table).Scan(&version)
	return version, err
}

// sqliteEngine implements engine for SQLite.
type sqliteEngine struct{ onDamage func(what string) }

func (d *Directory) isSQLite() bool {
	_, embedded := d.engine.(sqliteEngine)
	return embedded
}

// forUpdate returns no suffix, because a write transaction locks the whole file.
func (sqliteEngine) forUpdate() string { return "" }

// inList uses IN, which does one index lookup per value. A join would compare every row with every
// value.
func (sqliteEngine) inList(column, values string) (from, and string) {
	return "", ` AND ` + column + ` IN (` + values + `)`
}

// joinByKey uses CROSS JOIN, which fixes the join order.
func (sqliteEngine) joinByKey(table, column, value string) string {
	return ` CROSS JOIN ` + table + ` WHERE workspace = $1 AND generation = $2 AND ` + column + ` = ` + value
}

// setFolded runs one statement per user, which is cheap in the same process. For a join with a list
// of values, SQLite would compare every user in the table with every value.
func (sqliteEngine) setFolded(ctx context.Context, tx *txn, p topology.Place, ids, folded []string) error {
	for i, id := range ids {
		_, err := tx.ExecContext(ctx, `UPDATE users SET folded = $4 WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, id, folded[i])
		if err != nil {
			return err
		}
	}
	return nil
}

// selectByKeys uses CROSS JOIN, which does one index lookup per key.
func (sqliteEngine) selectByKeys(t table, keys []string) string {
	columns := t.keys()
	for i := range columns {
		columns[i] += ` = wanted.column` + strconv.Itoa(i+1)
	}
	return `SELECT t.* FROM (VALUES (` + strings.Join(keys, `), (`) + `)) AS wanted CROSS JOIN ` + t.name + ` t
		WHERE workspace = $1 AND generation = $2 AND ` + strings.Join(columns, ` AND `)
}

func (sqliteEngine) beforeCommit() { disk.AwaitWritable() }

// rolledBack always returns true: SQLite rolls back a commit that it cannot write.
func (sqliteEngine) rolledBack(error) bool { return true }

func (sqliteEngine) retryable(error) bool { return false }

func (s sqliteEngine) classify(err error) error {
	if IsDamaged(err) && !isClassified(err) {
		if s.onDamage != nil {
			s.onDamage(err.Error())
		}
		return problem.Wrap(err, problem.Unavailable, "the stored directory is damaged; if this persists, ask the operator to run parley status")
	}
	if e, ok := errors.AsType[*sqlite.Error](err); ok && !isClassified(err) {
		switch e.Code() {
		case sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY, sqlite3.SQLITE_CONSTRAINT_UNIQUE:
			return errDuplicate(err)
		case sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE:
			return errDiskFull(err)
		}
	}
	return classifyCommon(err)
}

func errDiskFull(cause error) error {
	return problem.Wrap(cause, problem.Full, "the directory's disk is full")
}

// errDuplicate returns the error for a unique constraint violation.
func errDuplicate(cause error) error {
	return problem.Wrap(cause, problem.Conflict, "the ID or name is already taken")
}
