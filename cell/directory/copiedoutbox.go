package directory

import (
	"context"
	"slices"

	"parley/cell/change"
	"parley/internal/topology"
)

// Outbox IDs are local to a cell. A standby or a restored copy therefore keeps the primary's pending
// entries in a table of their own, with their idempotency keys, and gives them local IDs when it is
// promoted. An entry that the primary has already appended to the channel's log is then recognized
// by its key.
const (
	outboxTable  = "outbox"
	copiedOutbox = "copied_outbox"
)

// withLogKeys fills in the idempotency keys of a page of the outbox, because another cell cannot
// derive them.
func withLogKeys(p topology.Place, page TablePage) TablePage {
	if page.Table != outboxTable {
		return page
	}
	id, key := slices.Index(page.Columns, "id"), slices.Index(page.Columns, "log_key")
	for _, row := range page.Rows {
		if n, _ := row[id].(int64); n > 0 && row[key] == "" {
			row[key] = Entry{ID: uint64(n), Place: p}.Key()
		}
	}
	return page
}

// adoptCopiedOutbox moves a locked generation's copied entries to the outbox, in their order.
func adoptCopiedOutbox(ctx context.Context, tx *txn, p topology.Place) error {
	entries, err := queryRows(ctx, tx, scanEntry, `SELECT `+entryColumns+` FROM copied_outbox WHERE workspace = $1 AND generation = $2 ORDER BY id`, p.Workspace, p.Generation)
	if err != nil || len(entries) == 0 {
		return err
	}
	for _, e := range entries {
		copied := e.pendingMarker()
		if e.ID, err = nextChangeID(ctx, tx); err != nil {
			return err
		}
		if err := storeEntry(ctx, tx, e); err != nil {
			return err
		}
		if err := renumberPendingJoins(ctx, tx, e, copied); err != nil {
			return err
		}
		if err := touchChannel(ctx, tx, p, e.Channel); err != nil { // it may now be blocked or being deleted
			return err
		}
	}
	return clearCopiedOutbox(ctx, tx, p)
}

// renumberPendingJoins points the member rows that an entry created to its new ID. A new ID may
// equal the former ID of a later entry. That is harmless, because a member row belongs to the user's
// latest join, so no later entry that creates rows has the user as a subject.
func renumberPendingJoins(ctx context.Context, tx *txn, e Entry, former int64) error {
	if e.Kind != change.Created && e.Kind != change.Joined {
		return nil
	}
	for part := range slices.Chunk(e.Subjects, maxQueryValues) {
		args := []any{e.Place.Workspace, e.Place.Generation, e.Channel, e.pendingMarker(), former}
		from, and := tx.inList("member", placeholders(&args, part))
		_, err := tx.ExecContext(ctx, `UPDATE members SET joined_seq = $4`+from+`
			WHERE workspace = $1 AND generation = $2 AND channel = $3 AND joined_seq = $5`+and, args...)
		if err != nil {
			return err
		}
	}
	return nil
}

func clearCopiedOutbox(ctx context.Context, tx *txn, p topology.Place) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM copied_outbox WHERE workspace = $1 AND generation = $2`, p.Workspace, p.Generation)
	return err
}
