package directory

import (
	"context"
	"errors"
	"slices"
	"time"

	"parley/internal/problem"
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

// QueryOne returns the row of a lookup by key. It returns NotFound with the message notFound if there is none, or if an
// argument is text that cannot be stored.
func QueryOne[T any](
	ctx context.Context, c *Cache, p topology.Place, scan func(Scanner) (T, error), notFound, query string, args ...any,
) (T, error) {
	return queryOne(ctx, c.Directory, scan, notFound, query, withPlace(p, args)...)
}

// QueryIn returns the rows of a table whose indexed column has one of the given values, which must be distinct.
func QueryIn[T any, K ~string](
	ctx context.Context, c *Cache, p topology.Place, scan func(Scanner) (T, error), columns, table, column string, values []K,
) ([]T, error) {
	return lookupAll(ctx, c.Directory, scan, values, func(part []K) (string, []any) {
		args := withPlace(p, nil)
		query := `SELECT ` + columns + lookupClause(&args, part, table, column)
		return query, args
	})
}

// QueryCell is Query across all workspaces of the cell. Its arguments start at $1.
func QueryCell[T any](ctx context.Context, c *Cache, scan func(Scanner) (T, error), query string, args ...any) ([]T, error) {
	return queryAll(ctx, c.Directory, scan, query, args...)
}

// QueryCellIn is QueryCell for a query that ends with a column, which must have one of the given values.
func QueryCellIn[T any, K ~string](
	ctx context.Context, c *Cache, scan func(Scanner) (T, error), query string, values []K,
) (out []T, _ error) {
	for part := range slices.Chunk(values, maxQueryValues) {
		var args []any
		list := placeholders(&args, part)
		rows, err := queryAll(ctx, c.Directory, scan, query+` IN (`+list+`)`, args...)
		if err != nil {
			return nil, err
		}
		out = append(out, rows...)
	}
	return out, nil
}

// Read returns the result of read, which it may call more than once. With Tx.Reader, it lets one function read inside and
// outside a transaction.
func Read[T any](ctx context.Context, c *Cache, p topology.Place, read func(context.Context, *Reader) (T, error)) (v T, err error) {
	err = c.ReadAccounts(ctx, p, func(ctx context.Context, r *Reader) (err error) {
		v, err = read(ctx, r)
		return err
	})
	return v, err
}

// ScanValue scans a row that has one column.
func ScanValue[T any](s Scanner) (v T, err error) {
	err = s.Scan(&v)
	return v, err
}

// InList appends values to the arguments of a statement in a workspace, and returns their placeholders.
func InList[T any](args *[]any, values []T) string {
	all := append([]any{nil, nil}, *args...)
	list := placeholders(&all, values)
	*args = all[2:]
	return list
}

// Tx is a transaction that holds a workspace's write lock.
type Tx struct {
	dir          *Directory
	txn          *txn
	place        topology.Place
	changed      []Invalidation // the cached rows to invalidate after the commit
	createdUsers bool
	fromFeed     bool // set by InvalidateFromFeed
}

// Update runs do in a transaction, and returns once the workspace's standby has the changes. It fails unless the cell serves
// the workspace. It may retry, so do must reset its state on each run. Taking the lock is itself a write.
func Update(ctx context.Context, c *Cache, p topology.Place, do func(*Tx) error) error {
	return runTx(ctx, c, p, c.writeTx, do)
}

// UpdateRestored is like Update for a generation that is being restored or, after WithRetainedCopy, for an open one.
func UpdateRestored(ctx context.Context, c *Cache, p topology.Place, do func(*Tx) error) error {
	return runTx(ctx, c, p, c.writeRestored, do)
}

// UpdateInState is like Update for a workspace that is in one of the given states, such as a copy that is not open yet.
func UpdateInState(ctx context.Context, c *Cache, p topology.Place, states []State, do func(*Tx) error) error {
	return runTx(ctx, c, p, func(ctx context.Context, p topology.Place, do func(*txn) error) error {
		return c.tx(ctx, func(tx *txn) error {
			if err := lockInState(ctx, tx, p, states...); err != nil {
				return err
			}
			return do(tx)
		})
	}, do)
}

// DryRun is like Update, but rolls the transaction back.
func DryRun(ctx context.Context, c *Cache, p topology.Place, do func(*Tx) error) error {
	rollback := problem.New(problem.Precond, "the dry run succeeded")
	err := c.writeTx(ctx, p, func(tx *txn) error {
		if err := do(&Tx{dir: c.Directory, txn: tx, place: p}); err != nil {
			return err
		}
		return rollback
	})
	if errors.Is(err, rollback) {
		return nil
	}
	return err
}

// lockedWriter runs do in a transaction that has locked the workspace.
type lockedWriter func(ctx context.Context, p topology.Place, do func(*txn) error) error

// runTx runs do in a transaction of write, and then invalidates the cached rows that it may have changed.
func runTx(ctx context.Context, c *Cache, p topology.Place, write lockedWriter, do func(*Tx) error) error {
	tx := Tx{dir: c.Directory, place: p}
	var firstChange uint64
	err := write(ctx, p, func(inner *txn) error {
		tx.txn, firstChange = inner, 0
		err := do(&tx)
		if err == nil && tx.fromFeed {
			firstChange = inner.firstChange
		}
		return err
	})
	if tx.createdUsers {
		c.invalidateNames(err)
	}
	for _, inv := range tx.changed {
		c.invalidateAfter(err, inv)
	}
	c.invalidateSince(ctx, firstChange)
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

// Run is like Exec, for callers that do not need the number of rows.
func (tx *Tx) Run(ctx context.Context, statement string, args ...any) error {
	return tx.txn.exec(ctx, statement, withPlace(tx.place, args)...)
}

// Exists reports whether a statement that returns one integer column has a row.
func (tx *Tx) Exists(ctx context.Context, query string, args ...any) (bool, error) {
	return exists(ctx, tx.txn, query, withPlace(tx.place, args)...)
}

// Invalidate evicts rows from the cache after the transaction, unless it is certain that the database was not reached.
func (tx *Tx) Invalidate(inv Invalidation) { tx.changed = append(tx.changed, inv) }

// InvalidateUser is Invalidate for one user.
func (tx *Tx) InvalidateUser(u topology.UserID) { tx.Invalidate(userChanged(tx.place, u)) }

// InvalidateFromFeed invalidates, after the transaction, the rows that it has added to the change feed.
func (tx *Tx) InvalidateFromFeed() { tx.fromFeed = true }

// Background declares that no user relies on the change, so that the commit does not wait for the message log (D5).
func (tx *Tx) Background() { tx.txn.background = true }

// Place returns the workspace generation that the transaction has locked.
func (tx *Tx) Place() topology.Place { return tx.place }

// EncryptSecret is like Directory.EncryptSecret.
func (tx *Tx) EncryptSecret(plain string) string { return tx.dir.EncryptSecret(plain) }

// Setting returns a setting of the workspace, or "" if it has none.
func (tx *Tx) Setting(ctx context.Context, name string) (string, error) {
	return loadSetting(ctx, tx.txn, tx.place, SettingKey{Name: name})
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
func (c *Cache) Now() time.Time { return c.now() }

// Now returns the directory's current time.
func (tx *Tx) Now() time.Time { return tx.txn.now() }

func withPlace(p topology.Place, args []any) []any {
	return append([]any{p.Workspace, p.Generation}, args...)
}

// UpdateIn returns SQL fragments that restrict an UPDATE to the rows whose indexed column matches a list from InList. from
// follows the SET clause, and the other fragment extends the WHERE clause.
func (tx *Tx) UpdateIn(column, list string) (from, and string) { return tx.txn.inList(column, list) }
