package directory

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"time"

	"github.com/pressly/goose/v3"
)

// TablesAt creates the schema of an earlier version.
func TablesAt(ctx context.Context, dialect goose.Dialect, db *sql.DB, version int64) error {
	var from fs.FS = migrations
	if dialect == goose.DialectPostgres {
		from = rewriteFS{migrations, collateC}
	}
	sub, err := fs.Sub(withRowTriggers(from, dialect), "migrations")
	if err != nil {
		return err
	}
	p, err := goose.NewProvider(dialect, db, sub)
	if err != nil {
		return err
	}
	_, err = p.UpTo(ctx, version)
	return err
}

// Kept returns the number of cached users.
func (c *Cache) Kept() int { return c.users.Len() }

// AskAhead prefetches the entries that the cache would lack in an outage.
func (c *Cache) AskAhead(ctx context.Context) { c.warm(ctx) }

// Outage simulates database outages for a SQLite directory. The watcher polls only when Poll is
// called.
type Outage struct {
	w *watcher
	d *Directory
}

// Watch attaches a watcher to d. Call it before creating the cache.
func (d *Directory) Watch(ctx context.Context, staleMax time.Duration) (Outage, error) {
	w := &watcher{db: d.read, callTimeout: time.Minute, pollTimeout: time.Minute, staleTTL: staleMax, closeIdle: func() {}, now: d.now, log: d.log}
	if err := w.start(ctx); err != nil {
		return Outage{}, err
	}
	w.cancel() // stop background polling
	w.work.Wait()
	d.watcher, d.sessionLists = w, nil
	return Outage{w, d}, nil
}

// Begin marks the database as unavailable.
func (o Outage) Begin() { o.w.markUnavailable(errors.New("a test took it away")) }

// Poll polls the database once.
func (o Outage) Poll(ctx context.Context) { o.w.poll(ctx) }

// Enter begins a call.
func (o Outage) Enter(ctx context.Context) (context.Context, func(), error) {
	return o.w.beginCall(ctx)
}

// FollowMax is the maximum number of changes that a poll processes individually.
const FollowMax = maxChangesPerPoll

// Skip advances the change counter by n.
func (o Outage) Skip(ctx context.Context, n int) error {
	_, err := o.d.write.ExecContext(ctx, `UPDATE counters SET value = value + $1 WHERE name = 'outbox'`, n)
	return err
}

// Away reports whether the database is marked as unavailable.
func (d *Directory) Away() bool {
	d.watcher.mu.Lock()
	defer d.watcher.mu.Unlock()
	return d.watcher.outage != nil
}

// JournalWrites is the number of transactions for which the journal keeps its entries.
const JournalWrites = journalWrites

// SkipWrites advances every write counter by at least n, so that the next write trims the journal.
func (d *Directory) SkipWrites(ctx context.Context, n int) error {
	_, err := d.write.ExecContext(ctx, `UPDATE workspaces SET writes = ((writes + $1) / $2 + 1) * $2 - 1`, n, trimInterval)
	return err
}

// JournalEntries returns the number of a table's rows that are recorded as changed.
func (d *Directory) JournalEntries(ctx context.Context, table string) (n int, err error) {
	err = d.read.QueryRowContext(ctx, `SELECT COUNT(*) FROM row_changes WHERE name = $1`, table).Scan(&n)
	return n, err
}

// Exec runs a statement on the connection that writes.
func (d *Directory) Exec(ctx context.Context, statement string) error {
	_, err := d.write.ExecContext(ctx, statement)
	return err
}

// RowsWritten returns the number of rows that have been inserted, updated or deleted since Open.
func (d *Directory) RowsWritten(ctx context.Context) (n int, err error) {
	err = d.write.QueryRowContext(ctx, `SELECT total_changes()`).Scan(&n)
	return n, err
}
