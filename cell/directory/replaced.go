package directory

import (
	"context"
	"encoding/json"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// settingReplaced marks a generation that a restore has replaced in its own cell, and holds the restore's cellapi.Loss. The
// generation may have the only copy of some messages, so it stays until an operator discards it, also if the workspace moves.
const settingReplaced = "replaced"

// maxReplacedCopies limits the result of ReplacedCopies.
const maxReplacedCopies = 1000

// ParseLoss returns the record that a row of the table settings holds, if any.
func ParseLoss(name, value string) (LossRecord, bool) {
	if name != settingLoss {
		return LossRecord{}, false
	}
	l, err := decodeLoss(value)
	return l, err == nil
}

func retainReplaced(ctx context.Context, tx *txn, replaced, by topology.Place) error {
	l, err := loadLoss(ctx, tx, by)
	if err != nil {
		return err
	}
	l.Until = tx.now().UnixMicro()
	value, err := json.Marshal(l.Loss)
	if err != nil {
		return err
	}
	return replaceSetting(ctx, tx, replaced, SettingKey{Name: settingReplaced}, string(value))
}

// ReplacedCopies returns the retained generations of a workspace, or of all if ws is empty. The newest of each workspace comes first.
func ReplacedCopies(ctx context.Context, d *Directory, ws topology.WorkspaceID) ([]cellapi.ReplacedCopy, error) {
	scan := func(s scanner) (c cellapi.ReplacedCopy, err error) {
		var value string
		if err := s.Scan(&c.Workspace, &c.Generation, &value); err != nil {
			return c, err
		}
		err = json.Unmarshal([]byte(value), &c.Loss)
		return c, err
	}
	return queryAll(ctx, d, scan, `SELECT workspace, generation, value FROM settings WHERE name = $1 AND ($2 = '' OR workspace = $2)
		ORDER BY workspace, generation DESC LIMIT $3`, settingReplaced, ws, maxReplacedCopies)
}

// DiscardReplaced queues the purge of a retained generation. It has no effect on any other.
func DiscardReplaced(ctx context.Context, d *Directory, ws topology.WorkspaceID, generation topology.Generation) error {
	return d.tx(ctx, func(tx *txn) error {
		n, err := tx.execCount(ctx, `DELETE FROM settings`+whereSetting, ws, generation, settingReplaced, "")
		if err != nil || n == 0 {
			return err
		}
		return enqueuePurge(ctx, tx, Purge{Place: topology.Place{Workspace: ws, Generation: generation}, Since: d.now()})
	})
}

// SetAside returns the row that the running restore of w has set aside. It is open, but its generation no longer changes.
func SetAside(w Workspace) (Workspace, error) {
	if w.Kept == 0 {
		return w, problem.New(problem.Moved, "this cell does not have the data that the restore replaces")
	}
	w.State, w.Generation, w.Kept = StateOpen, w.Kept, 0
	return w, nil
}
