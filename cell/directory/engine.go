package directory

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"
	interned "unique"

	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/topology"
)

// engine abstracts the differences between SQLite and Postgres. They share all other SQL and the
// migrations.
type engine interface {
	sqlDialect
	// classify maps a database error to an error with a problem kind.
	classify(err error) error
	// beforeCommit waits while a drill stalls the disk that the database is on.
	beforeCommit()
	// rolledBack reports whether a failed COMMIT definitely had no effect.
	rolledBack(err error) bool
	// retryable reports whether the failed operation had no effect and may succeed if retried
	// immediately.
	retryable(err error) bool
}

// sqlDialect builds the SQL that differs between the engines.
type sqlDialect interface {
	// forUpdate returns the query suffix that locks the selected rows until the transaction ends.
	forUpdate() string
	// inList returns SQL fragments that restrict an UPDATE to rows whose column matches one of the
	// given placeholders. from goes after the SET clause, and the other fragment extends the WHERE
	// clause.
	inList(column, values string) (from, and string)
	// joinByKey returns the rest of a FROM clause, and a WHERE clause, that find by index a table's rows
	// of workspace $1 and generation $2 whose column equals value, an expression over the preceding
	// table. If many rows share a value, it may return only two of them.
	joinByKey(table, column, value string) string
	// setFolded stores the folded names of one or more users, without scanning the workspace.
	setFolded(ctx context.Context, tx *txn, p topology.Place, ids, folded []string) error
	// selectByKeys returns a query that finds by index the rows of workspace $1 and generation $2 that
	// have the given keys. Each key is a list of placeholders.
	selectByKeys(t table, keys []string) string
	// selectRows returns queries that together yield the given rows, of which there is at least one.
	selectRows(rows [][]any) ([]boundQuery, error)
}

const (
	// maxAttempts limits the attempts per transaction. Deadlocks are rare, because all transactions
	// lock in the same order.
	maxAttempts = 4
	// initialBackoff is the delay before the first retry. It doubles with each attempt.
	initialBackoff = 5 * time.Millisecond
)

// call runs do under the call timeout and retries it after retryable errors.
func (d *Directory) call(ctx context.Context, do func(ctx context.Context) error) error {
	ctx, finish, err := d.beginCall(ctx)
	if err != nil {
		return err
	}
	retry := backoff.New(initialBackoff, 0)
	for attempt := 1; ; attempt++ {
		err = do(ctx)
		if err == nil || attempt == maxAttempts || !d.engine.retryable(err) || retry.Sleep(ctx) != nil {
			return finish(err)
		}
	}
}

// beginCall starts a call, or fails fast if the database is known to be unavailable. finish ends
// the call and classifies its error.
func (d *Directory) beginCall(ctx context.Context) (_ context.Context, finish func(error) error, _ error) {
	if d.watcher == nil {
		return ctx, d.engine.classify, nil
	}
	ctx, done, err := d.watcher.beginCall(ctx)
	if err != nil {
		return nil, nil, err
	}
	return ctx, func(err error) error {
		defer done()
		if outage := d.watcher.outageCause(ctx); outage != nil && err != nil && !isClassified(err) {
			return outage
		}
		if err = d.engine.classify(err); isUnreachable(err) {
			d.watcher.pollNow()
		}
		return err
	}, nil
}

// tx runs do in a transaction. It may retry, so do must reset its state on each run. A failed
// transaction has no effect, unless the error is of kind Unknown. If the workspace has a standby
// that must confirm its changes, tx waits for that after it has released the connection (D4).
func (d *Directory) tx(ctx context.Context, do func(*txn) error) error {
	var tx txn
	err := d.call(ctx, func(ctx context.Context) error {
		tx = txn{
			forUpdate: d.engine.forUpdate(), inList: d.engine.inList, joinByKey: d.engine.joinByKey, selectRows: d.engine.selectRows,
			now: d.now, keys: d.keys,
		}
		return d.txOnce(ctx, &tx, do)
	})
	if len(tx.botsChanged) > 0 && mayHaveApplied(err) {
		d.caches.notify(Invalidation{Users: tx.botsChanged})
	}
	if err != nil {
		return d.afterTx(ctx, &tx, err)
	}
	unrecorded := d.recordChanges(ctx, &tx)
	return cmp.Or(d.afterTx(ctx, &tx, nil), unrecorded)
}

func (d *Directory) txOnce(ctx context.Context, tx *txn, do func(*txn) error) (err error) {
	release := func() {}
	defer func() { release() }()
	tx.connect = func(queue topology.WorkspaceID) (*sql.Tx, error) {
		if queue != "" {
			acquired, err := d.writers.acquire(ctx, queue)
			if err != nil {
				return nil, err
			}
			release = acquired
		}
		return d.write.BeginTx(ctx, nil)
	}
	if d.watcher == nil { // an embedded database has one write connection, so no writer holds one while it waits
		if err := tx.begin(""); err != nil {
			return err
		}
	}
	if err = do(tx); tx.begun == nil {
		return err
	}
	if err == nil {
		err = d.countChanges(ctx, tx)
	}
	if err == nil {
		err = ctx.Err() // after this point, cancellation would leave the outcome unknown
	}
	if err != nil {
		_ = tx.begun.Rollback() // report the original error
		return err
	}
	if !tx.countersOnly {
		defer d.replications.beginCommit()()
	}
	defer d.sessionLists.beginCommit(tx.listsChanged)()
	d.engine.beforeCommit()
	if err = tx.begun.Commit(); err != nil && !d.engine.rolledBack(err) {
		return &problem.Error{
			Kind: problem.Unknown, Msg: "the commit was not confirmed and the change may have been applied; check its result or try again", RetryAfter: retryAfter,
			Cause: errors.Join(errUnreachable, err),
		}
	}
	return err
}

// errUnreachable marks errors that only mean that the database did not respond.
var errUnreachable = errors.New("the directory database is unreachable")

func isUnreachable(err error) bool { return errors.Is(err, errUnreachable) }

// retryAfter is the retry delay suggested to callers. The database is polled every second.
const retryAfter = 2 * time.Second

// unreachable returns the error for a call that had no effect because the database did not respond.
func unreachable(cause error) error {
	return &problem.Error{
		Kind: problem.Unavailable, Msg: "the directory database is unavailable; try again", RetryAfter: retryAfter,
		Cause: errors.Join(errUnreachable, cause),
	}
}

// isClassified reports whether err already has a problem kind.
func isClassified(err error) bool {
	_, ok := errors.AsType[*problem.Error](err)
	return ok
}

// classifyCommon classifies errors that are not specific to one database. It returns already
// classified errors unchanged.
func classifyCommon(err error) error {
	switch {
	case err == nil, isClassified(err):
		return err
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return problem.Wrap(err, problem.Unavailable, "the request timed out or was canceled; try again")
	}
	return problem.Wrap(err, problem.Unavailable, "the directory database is unavailable; try again")
}

// queryOne returns the first row of a lookup by key. It returns NotFound if there is none, or if an
// argument is text that cannot be stored.
func queryOne[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), notFoundMsg, query string, args ...any) (v T, err error) {
	if unstorable(args) {
		return v, problem.New(problem.NotFound, "%s", notFoundMsg)
	}
	err = d.call(ctx, func(ctx context.Context) error {
		rows, err := queryByKey(ctx, d, scan, query, args...)
		if err == nil && len(rows) == 0 {
			return problem.New(problem.NotFound, "%s", notFoundMsg)
		}
		if err == nil {
			v = rows[0]
		}
		return err
	})
	return v, err
}

// queryKeys returns the rows of a query that looks up a batch of storable keys.
func queryKeys[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), query string, args ...any) (out []T, err error) {
	err = d.call(ctx, func(ctx context.Context) (err error) {
		out, err = queryByKey(ctx, d, scan, query, args...)
		return err
	})
	return out, err
}

// queryAll returns all rows of a query. It reports invalid text as a bad cursor, because the cursor
// is the only argument that is unvalidated client input.
func queryAll[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), query string, args ...any) (out []T, err error) {
	if unstorable(args) {
		return nil, problem.Field("after", "is not a valid cursor; use the next value of the previous page")
	}
	err = d.call(ctx, func(ctx context.Context) (err error) {
		out, err = queryRows(ctx, d.read, scan, query, args...)
		return err
	})
	return out, err
}

// queryByKey runs a short query. On SQLite, only the wait for a connection ends with ctx, because database/sql and the
// driver each start a goroutine to cancel a query, which costs more than the query itself.
func queryByKey[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), query string, args ...any) ([]T, error) {
	if !d.isSQLite() {
		return queryRows(ctx, d.read, scan, query, args...)
	}
	conn, err := d.read.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // only returns it to the pool
	return queryRows(context.WithoutCancel(ctx), conn, scan, query, args...)
}

// querier is a pool or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func queryRows[T any](ctx context.Context, db querier, scan func(scanner) (T, error), query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any failure
	var out []T
	for rows.Next() {
		v, err := scan(rows)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	if err := rows.Err(); err != nil {
		return nil, err // the rows so far may contradict each other
	}
	if cap(out) > len(out) {
		out = append(make([]T, 0, len(out)), out...) // trim spare capacity: Cache retains these slices
	}
	return out, nil
}

// FirstRow returns the first row of a query's result. If there is none, it returns the zero value and ifMissing.
func FirstRow[T any](rows []T, err, ifMissing error) (T, error) {
	if err != nil || len(rows) == 0 {
		var none T
		return none, cmp.Or(err, ifMissing)
	}
	return rows[0], nil
}

// intern returns the canonical copy of id. This saves memory, because every user's channel list and
// every channel's member list is cached.
func intern[T ~string](id T) T { return T(interned.Make(string(id)).Value()) }
