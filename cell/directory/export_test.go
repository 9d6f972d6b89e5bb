package directory

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"time"

	"github.com/pressly/goose/v3"
)

// TablesAt makes the tables as an earlier version has them.
func TablesAt(ctx context.Context, dialect goose.Dialect, db *sql.DB, version int64) error {
	var from fs.FS = migrations
	if dialect == goose.DialectPostgres {
		from = rewriteFS{migrations, collateC}
	}
	sub, err := fs.Sub(from, "migrations")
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

// Kept is how many users a cache holds.
func (c *Cache) Kept() int { return c.users.count() }

// AskAhead asks what an outage would leave unknown.
func (c *Cache) AskAhead(ctx context.Context) { c.warm(ctx) }

// Outage makes a directory on SQLite one whose engine can go away. Nothing looks at
// the engine but Poll.
type Outage struct {
	w *watcher
	d *Directory
}

// Watch begins before the directory's cache is made.
func (d *Directory) Watch(ctx context.Context, staleMax time.Duration) (Outage, error) {
	w := &watcher{db: d.read, callTimeout: time.Minute, pollTimeout: time.Minute, staleTTL: staleMax, closeIdle: func() {}, now: d.now, log: d.log}
	if err := w.start(ctx); err != nil {
		return Outage{}, err
	}
	w.cancel() // no ticks of a real clock
	w.work.Wait()
	d.watcher = w
	return Outage{w, d}, nil
}

// Begin takes the engine away.
func (o Outage) Begin() { o.w.markUnavailable(errors.New("a test took it away")) }

// Poll looks at the engine.
func (o Outage) Poll(ctx context.Context) { o.w.poll(ctx) }

// Enter begins a call.
func (o Outage) Enter(ctx context.Context) (context.Context, func(), error) {
	return o.w.beginCall(ctx)
}

// FollowMax is how many changes are followed one by one.
const FollowMax = maxChangesPerPoll

// Skip raises the counter, as so many changes would.
func (o Outage) Skip(ctx context.Context, n int) error {
	_, err := o.d.write.ExecContext(ctx, `UPDATE counters SET value = value + $1 WHERE name = 'outbox'`, n)
	return err
}

// Away reports whether the engine counts as away.
func (d *Directory) Away() bool {
	d.watcher.mu.Lock()
	defer d.watcher.mu.Unlock()
	return d.watcher.outage != nil
}
