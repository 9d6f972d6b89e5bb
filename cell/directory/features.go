package directory

import (
	"context"
	"time"

	"parley/internal/topology"
)

// A feature package keeps its own queries and runs them with Query and Update. Its tables need a migration and an entry in
// tables. In every statement, $1 is the workspace and $2 its generation, so the caller's arguments start at $3.

// Scanner reads the columns of one row.
type Scanner = scanner

// Query returns the rows of a query in a workspace, without caching them.
func Query[T any](ctx context.Context, c *Cache, p topology.Place, scan func(Scanner) (T, error), query string, args ...any) ([]T, error) {
	return queryAll(ctx, c.Directory, scan, query, withPlace(p, args)...)
}

// Tx is a transaction that holds a workspace's write lock.
type Tx struct {
	dir          *Directory
	txn          *txn
	place        topology.Place
	changed      []Invalidation // the cached rows to invalidate after the commit
	createdUsers bool
}

// Update runs do in a transaction, and returns once the workspace's standby has the changes. It fails unless the cell serves
// the workspace. It may retry, so do must reset its state on each run. Taking the lock is itself a write.
func Update(ctx context.Context, c *Cache, p topology.Place, do func(*Tx) error) error {
	tx := Tx{dir: c.Directory, place: p}
	err := c.tx(ctx, func(inner *txn) error {
		tx.txn = inner
		if err := lockForWrite(ctx, inner, p); err != nil {
			return err
		}
		return do(&tx)
	})
	if tx.createdUsers {
		c.invalidateNames(err)
	}
	for _, inv := range tx.changed {
		c.invalidateAfter(err, inv)
	}
	return err
}

// QueryTx is Query within a transaction.
func QueryTx[T any](ctx context.Context, tx *Tx, scan func(Scanner) (T, error), query string, args ...any) ([]T, error) {
	return queryRows(ctx, tx.txn, scan, query, withPlace(tx.place, args)...)
}

// Exec runs a statement and returns the number of rows that it changed. It invalidates no cached row, so use the other
// methods for users, channels and memberships.
func (tx *Tx) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	return tx.txn.execCount(ctx, statement, withPlace(tx.place, args)...)
}

// PutSetting stores a setting of the workspace, or deletes it if value is empty.
func (tx *Tx) PutSetting(ctx context.Context, name, value string) (err error) {
	if value == "" {
		_, err = tx.Exec(ctx, `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3 AND channel = ''`, name)
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO settings (workspace, generation, name, channel, value) VALUES ($1, $2, $3, '', $4)
		ON CONFLICT (workspace, generation, name, channel) DO UPDATE SET value = excluded.value`, name, value)
	return err
}

// Audit adds an entry to the workspace's audit log.
func (tx *Tx) Audit(ctx context.Context, e AuditEntry) error {
	return insertAudit(ctx, tx.txn, tx.place, e)
}

// Now returns the directory's current time.
func (tx *Tx) Now() time.Time { return tx.txn.now() }

func withPlace(p topology.Place, args []any) []any {
	return append([]any{p.Workspace, p.Generation}, args...)
}
