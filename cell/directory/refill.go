package directory

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// The state of package refill is in rows of the counters table, which earlier releases ignore.
const (
	refillPrefix = "refill/"
	refillQuery  = `SELECT name, value FROM counters WHERE name LIKE '` + refillPrefix + `%'`
	refillLock   = `INSERT INTO counters (name, value) VALUES ('refill', 0) ON CONFLICT (name) DO UPDATE SET value = 0`
)

type refillRow struct {
	name  string
	value int64
}

func scanRefillRow(s scanner) (r refillRow, err error) {
	err = s.Scan(&r.name, &r.value)
	return r, err
}

func refillStateOf(rows []refillRow) map[string]int64 {
	state := make(map[string]int64, len(rows))
	for _, r := range rows {
		state[strings.TrimPrefix(r.name, refillPrefix)] = r.value
	}
	return state
}

// RefillState returns the values with which the cell detects and refills losses of the event log and the
// search index.
func (d *Directory) RefillState(ctx context.Context) (map[string]int64, error) {
	rows, err := queryAll(ctx, d, scanRefillRow, refillQuery)
	return refillStateOf(rows), err
}

// UpdateRefillState atomically stores the changes that edit makes to the result of RefillState. It calls
// edit again if it retries the transaction.
func (d *Directory) UpdateRefillState(ctx context.Context, edit func(map[string]int64)) error {
	return d.tx(ctx, func(tx *txn) error {
		tx.countersOnly = true
		if _, err := tx.ExecContext(ctx, refillLock); err != nil {
			return err
		}
		rows, err := queryRows(ctx, tx, scanRefillRow, refillQuery)
		if err != nil {
			return err
		}
		changed := refillStateOf(rows)
		edit(changed)
		var deleted []string
		for key, was := range refillStateOf(rows) {
			if value, ok := changed[key]; !ok {
				deleted = append(deleted, refillPrefix+key)
			} else if value == was {
				delete(changed, key)
			}
		}
		return writeRefillRows(ctx, tx, changed, deleted)
	})
}

func writeRefillRows(ctx context.Context, tx *txn, changed map[string]int64, deleted []string) error {
	for names := range slices.Chunk(deleted, maxQueryValues) {
		var args []any
		query := `DELETE FROM counters WHERE name IN (` + placeholders(&args, names) + `)`
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return err
		}
	}
	for keys := range slices.Chunk(slices.Collect(maps.Keys(changed)), maxQueryValues/2) {
		var args []any
		values := make([]string, len(keys))
		for i, key := range keys {
			values[i] = `(` + placeholders(&args, []any{refillPrefix + key, changed[key]}) + `)`
		}
		query := `INSERT INTO counters (name, value) VALUES ` + strings.Join(values, ", ") + ` ON CONFLICT (name) DO UPDATE SET value = excluded.value`
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return err
		}
	}
	return nil
}
