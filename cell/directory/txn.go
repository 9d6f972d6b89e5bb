package directory

import (
	"context"
	"database/sql"
	"time"

	"parley/internal/checkpoint"
	"parley/internal/topology"
)

// txn is a transaction with the database's SQL dialect helpers. On a database server, it takes a connection only for its
// first statement, so that lockInState can wait in the workspace's write queue without one.
type txn struct {
	begun    *sql.Tx
	beginErr error
	connect  func(queue topology.WorkspaceID) (*sql.Tx, error)

	forUpdate  string
	inList     func(column, values string) (from, and string)
	joinByKey  func(table, column, value string) string
	selectRows func(rows [][]any) ([]boundQuery, error)
	now        func() time.Time
	keys       secretKeys

	locked       Replication // the row that lockInState returned last; zero if it was not called
	writesBefore uint64      // that workspace's write counter before the transaction
	firstChange  uint64      // the first change ID that the transaction took; 0 if none
	countersOnly bool        // the transaction changes no workspace row, so replicationCache stays valid
	listsChanged []userKey   // the users whose urev the transaction has incremented
	botsChanged  []UserRef   // the bots that were signed out as a side effect of another change

	rowsChanged []topology.WorkspaceID // the rows that updateWorkspaces has stored
	repeating   bool                   // set by writeRestored
	background  bool                   // no user relies on the change, so D5 does not apply
	counts      checkpoint.Counts      // set by countChanges
}

// begin begins the transaction unless it has begun. It first waits in a workspace's write queue, if one is given.
func (tx *txn) begin(queue topology.WorkspaceID) error {
	if tx.begun == nil && tx.beginErr == nil {
		tx.begun, tx.beginErr = tx.connect(queue)
	}
	return tx.beginErr
}

// ExecContext runs a statement without results.
func (tx *txn) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if err := tx.begin(""); err != nil {
		return nil, err
	}
	return tx.begun.ExecContext(ctx, query, args...)
}

// execCount runs a statement and returns the number of affected rows.
func (tx *txn) execCount(ctx context.Context, query string, args ...any) (int64, error) {
	result, err := tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// exec is like ExecContext, for callers that do not need the number of affected rows.
func (tx *txn) exec(ctx context.Context, query string, args ...any) error {
	_, err := tx.ExecContext(ctx, query, args...)
	return err
}

// QueryContext implements querier.
func (tx *txn) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := tx.begin(""); err != nil {
		return nil, err
	}
	return tx.begun.QueryContext(ctx, query, args...)
}

// QueryRowContext runs a query that returns at most one row.
func (tx *txn) QueryRowContext(ctx context.Context, query string, args ...any) txRow {
	if err := tx.begin(""); err != nil {
		return txRow{err: err}
	}
	return txRow{row: tx.begun.QueryRowContext(ctx, query, args...)}
}

// txRow is a row, or the error that kept its transaction from beginning.
type txRow struct {
	row *sql.Row
	err error
}

// Scan implements scanner.
func (r txRow) Scan(to ...any) error {
	if r.err != nil {
		return r.err
	}
	return r.row.Scan(to...)
}
