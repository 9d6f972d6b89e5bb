package directory

import (
	"context"

	"parley/internal/problem"
)

// readStateStatusRow names a row of the leases table, which earlier releases ignore. Its holder
// column has the status.
const readStateStatusRow = "read_state_status"

// ReadStateStatus returns the value with which the read state store detects data loss in its own
// databases, or "" if there is none.
func (d *Directory) ReadStateStatus(ctx context.Context) (string, error) {
	scan := func(s scanner) (status string, err error) {
		err = s.Scan(&status)
		return status, err
	}
	status, err := queryOne(ctx, d, scan, "no read state status", `SELECT holder FROM leases WHERE name = $1`, readStateStatusRow)
	if problem.Is(err, problem.NotFound) {
		return "", nil
	}
	return status, err
}

// SwapReadStateStatus stores next if the stored status is old or there is none.
func (d *Directory) SwapReadStateStatus(ctx context.Context, old, next string) (swapped bool, err error) {
	err = d.tx(ctx, func(tx *txn) (err error) {
		tx.countersOnly = true
		swapped, err = exists(ctx, tx, `INSERT INTO leases (name, holder, until) VALUES ($1, $2, 0)
			ON CONFLICT (name) DO UPDATE SET holder = excluded.holder WHERE leases.holder = $3 RETURNING 1`, readStateStatusRow, next, old)
		return err
	})
	return swapped && err == nil, err
}
