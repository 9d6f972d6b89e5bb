package directory

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"parley/internal/checkpoint"
)

// Checkpoints are rows of the counters table whose name has this prefix. Earlier releases ignore them.
const checkpointPrefix = "checkpoint/"

// raiseCounter returns a row only if it has raised the counter.
const raiseCounter = `INSERT INTO counters (name, value) VALUES ($1, $2)
	ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE counters.value < excluded.value RETURNING 1`

var _ checkpoint.Store = (*Directory)(nil)

func checkpointName(key int32) string { return checkpointPrefix + strconv.Itoa(int(key)) }

// Checkpoints implements checkpoint.Store.
func (d *Directory) Checkpoints(ctx context.Context, keys ...int32) (map[int32]int64, error) {
	var args []any
	where := `name LIKE '` + checkpointPrefix + `%'`
	if len(keys) > 0 {
		names := make([]string, len(keys))
		for i, key := range keys {
			names[i] = checkpointName(key)
		}
		where = `name IN (` + placeholders(&args, names) + `)`
	}
	type row struct {
		name string
		seq  int64
	}
	scan := func(s scanner) (r row, err error) {
		err = s.Scan(&r.name, &r.seq)
		return r, err
	}
	rows, err := queryAll(ctx, d, scan, `SELECT name, value FROM counters WHERE `+where, args...)
	out := make(map[int32]int64, len(rows))
	for _, r := range rows {
		if key, err := strconv.ParseInt(strings.TrimPrefix(r.name, checkpointPrefix), 10, 32); err == nil {
			out[int32(key)] = r.seq
		}
	}
	return out, err
}

// RaiseCheckpoints implements checkpoint.Store.
func (d *Directory) RaiseCheckpoints(ctx context.Context, values map[int32]int64) error {
	return d.tx(ctx, func(tx *txn) error {
		tx.countersOnly = true
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if _, err := exists(ctx, tx, raiseCounter, checkpointName(key), values[key]); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteCheckpoints implements checkpoint.Store.
func (d *Directory) DeleteCheckpoints(ctx context.Context, keys []int32) error {
	return d.tx(ctx, func(tx *txn) error {
		for _, key := range keys {
			if _, err := tx.ExecContext(ctx, `DELETE FROM counters WHERE name = $1`, checkpointName(key)); err != nil {
				return err
			}
		}
		return nil
	})
}

// changeIDGap exceeds the change IDs that a rollback can have lost. A message log that was not rolled
// back has seen those IDs, and would ignore outbox entries that reused them.
const changeIDGap = 1 << 32

// AcceptRollback ends a rollback that the control plane has handled. The cell stops being the primary
// of every workspace but keeps the data, so only a later promotion opens one. Repeating it has no effect.
func (d *Directory) AcceptRollback(ctx context.Context, id int64) error {
	return d.tx(ctx, func(tx *txn) error {
		if first, err := exists(ctx, tx, raiseCounter, checkpointName(checkpoint.FloorKey), id); err != nil || !first {
			return err
		}
		rows, err := queryRows(ctx, tx, scanWorkspace, `SELECT `+workspaceColumns+` FROM workspaces WHERE state IN ($1, $2, $3) ORDER BY id`+tx.forUpdate,
			StateOpen, StateClosing, StateFenced)
		if err != nil {
			return err
		}
		for _, was := range rows {
			w := was.withoutRole()
			w.State = StateMoved
			if err := d.replaceWorkspace(ctx, tx, was, w); err != nil {
				return err
			}
		}
		_, err = tx.ExecContext(ctx, `UPDATE counters SET value = value + $1 WHERE name = 'outbox'`, int64(changeIDGap))
		return err
	})
}
