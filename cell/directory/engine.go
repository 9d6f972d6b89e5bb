package directory

import (
	"context"
	"database/sql"
	"errors"
	"time"
	interned "unique"

	"parley/internal/problem"
	"parley/internal/sleep"
)

// engine is where SQLite and Postgres differ. The SQL, the migrations and all else
// are the same.
type engine interface {
	// forUpdate ends a query whose row nobody else may change, nor ask for in this
	// way, until the transaction ends.
	forUpdate() string
	// inList has an UPDATE change the rows in which a column has one of many values, given as
	// placeholders: what follows on SET, and what is added to WHERE.
	inList(column, values string) (from, and string)
	// classify gives an error of the engine its kind.
	classify(err error) error
	// rolledBack reports whether a COMMIT that failed has certainly done nothing.
	rolledBack(err error) bool
	// retryable reports whether what failed has done nothing and may go well at once.
	retryable(err error) bool
}

// txn is a transaction.
type txn struct {
	*sql.Tx

	forUpdate string
	inList    func(column, values string) (from, and string)
}

const (
	// maxAttempts bounds how often a transaction is begun: two that lock each other
	// out are rare, since all lock in one order.
	maxAttempts = 4
	// initialBackoff is the first pause between two; each next one is twice as long.
	initialBackoff = 5 * time.Millisecond
)

// call runs do within the time that a call may take. What did nothing and may go
// well now is tried again.
func (d *Directory) call(ctx context.Context, do func(ctx context.Context) error) error {
	ctx, finish, err := d.beginCall(ctx)
	if err != nil {
		return err
	}
	backoff := initialBackoff
	for attempt := 1; ; attempt++ {
		err = do(ctx)
		if err == nil || attempt == maxAttempts || !d.engine.retryable(err) || sleep.For(ctx, backoff) != nil {
			return finish(err)
		}
		backoff *= 2
	}
}

// beginCall begins a call, unless the engine is known to be away; leave ends it and
// gives its error a kind.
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

// tx runs do in a transaction, maybe more than once: do starts afresh each time. A
// transaction that failed did nothing, save one of kind Unknown.
func (d *Directory) tx(ctx context.Context, do func(*txn) error) error {
	return d.call(ctx, func(ctx context.Context) error { return d.txOnce(ctx, do) })
}

func (d *Directory) txOnce(ctx context.Context, do func(*txn) error) error {
	tx, err := d.write.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	err = do(&txn{tx, d.engine.forUpdate(), d.engine.inList})
	if err == nil {
		err = ctx.Err() // from here on its end would leave the outcome open
	}
	if err != nil {
		_ = tx.Rollback() // the failure is what to report
		return err
	}
	if err = tx.Commit(); err != nil && !d.engine.rolledBack(err) {
		return &problem.Error{
			Kind: problem.Unknown, Msg: "the change may have been made, or not; look, or try again", RetryAfter: retryAfter,
			Cause: errors.Join(errUnreachable, err),
		}
	}
	return err
}

// errUnreachable marks errors that say nothing but that nobody answered.
var errUnreachable = errors.New("the directory's engine can't be reached")

func isUnreachable(err error) bool { return errors.Is(err, errUnreachable) }

// retryAfter is when a caller may come again: the engine is looked at each second.
const retryAfter = 2 * time.Second

// unreachable is the error of a call that did nothing since nobody answered.
func unreachable(cause error) error {
	return &problem.Error{
		Kind: problem.Unavailable, Msg: "the directory can't be used now; try again", RetryAfter: retryAfter,
		Cause: errors.Join(errUnreachable, cause),
	}
}

// isClassified reports whether an error has a kind already.
func isClassified(err error) bool {
	_, ok := errors.AsType[*problem.Error](err)
	return ok
}

// classifyCommon gives the errors that all engines have a kind, and leaves ours alone.
func classifyCommon(err error) error {
	switch {
	case err == nil, isClassified(err):
		return err
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return problem.Wrap(err, problem.Unavailable, "the request took too long; try again")
	}
	return problem.Wrap(err, problem.Unavailable, "the directory can't be used now; try again")
}

// queryOne asks for a row, or says NotFound: also of a key that no row can have.
func queryOne[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), notFoundMsg, query string, args ...any) (v T, err error) {
	if unstorable(args) {
		return v, problem.New(problem.NotFound, "%s", notFoundMsg)
	}
	err = d.call(ctx, func(ctx context.Context) error {
		rows, err := queryRows(ctx, d.queries, scan, query, args...)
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

// queryAll asks for all rows of a query. Of what a query is given, only the cursor comes
// from outside as it is.
func queryAll[T any](ctx context.Context, d *Directory, scan func(scanner) (T, error), query string, args ...any) (out []T, err error) {
	if unstorable(args) {
		return nil, problem.Field("after", "is no cursor: it must be the next of the page before")
	}
	err = d.call(ctx, func(ctx context.Context) (err error) {
		out, err = queryRows(ctx, d.queries, scan, query, args...)
		return err
	})
	return out, err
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
	defer func() { _ = rows.Close() }() // Err tells what went wrong
	var out []T
	for rows.Next() {
		v, err := scan(rows)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	if cap(out) > len(out) {
		out = append(make([]T, 0, len(out)), out...) // lists are kept for long: see Cache
	}
	return out, rows.Err()
}

// intern is the same id as others have in memory: each person's list of channels is kept,
// and each channel's list of people.
func intern[T ~string](id T) T { return T(interned.Make(string(id)).Value()) }
