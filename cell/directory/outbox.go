package directory

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"parley/cell/change"
	"parley/internal/topology"
)

// OutboxPending are the entries after one that are not done, oldest first. Those
// of a workspace that is not open here are not among them: nobody may carry them out.
func (d *Directory) OutboxPending(ctx context.Context, after uint64, limit int) ([]Entry, error) {
	return queryAll(ctx, d, scanEntry, `SELECT `+entryColumns+` FROM outbox o WHERE id > $1 AND EXISTS (SELECT 1 FROM workspaces w
		WHERE w.id = o.workspace AND w.generation = o.generation AND w.state IN ($2, $3)) ORDER BY id LIMIT $4`,
		clampInt64(after), StateOpen, StateClosing, clampLimit(limit))
}

// OutboxOf are a channel's entries up to one, oldest first: what has to be done
// before it, and itself unless it is done.
func (d *Directory) OutboxOf(ctx context.Context, p topology.Place, ch topology.ChannelID, upTo uint64, limit int) ([]Entry, error) {
	return queryAll(ctx, d, scanEntry, `SELECT `+entryColumns+` FROM outbox
		WHERE workspace = $1 AND generation = $2 AND channel = $3 AND id <= $4 ORDER BY id LIMIT $5`,
		p.Workspace, p.Generation, ch, clampInt64(upTo), clampLimit(limit))
}

const entryColumns = `id, workspace, generation, channel, kind, author, subjects, at, at_rev`

func scanEntry(s scanner) (e Entry, err error) {
	var subjects string
	var at int64
	if err = s.Scan(&e.ID, &e.Place.Workspace, &e.Place.Generation, &e.Channel, &e.Kind, &e.Author, &subjects, &at, &e.AtRev); err != nil {
		return e, err
	}
	e.At = time.UnixMicro(at)
	return e, json.Unmarshal([]byte(subjects), &e.Subjects)
}

// OutboxDone takes an entry out of the outbox: its change is in the channel's log
// at rev, with seq top-level messages up to it. Doing so twice is the same.
func (d *Directory) OutboxDone(ctx context.Context, e Entry, rev topology.Rev, seq topology.Seq) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForOutbox(ctx, tx, e.Place); err != nil {
			return err
		}
		gone, err := tx.ExecContext(ctx, `DELETE FROM outbox WHERE id = $1 AND workspace = $2 AND generation = $3`, e.ID, e.Place.Workspace, e.Place.Generation)
		if err != nil {
			return err
		}
		if n, err := gone.RowsAffected(); err != nil || n == 0 {
			return err
		}
		if e.Kind == change.Deleted {
			return finishDeletion(ctx, tx, e, d.now())
		}
		return setJoinPosition(ctx, tx, e, rev, seq)
	})
}

// setJoinPosition notes in the rows that an entry made where the channel was.
func setJoinPosition(ctx context.Context, tx *txn, e Entry, rev topology.Rev, seq topology.Seq) error {
	if e.Kind == change.Left {
		return nil
	}
	for part := range slices.Chunk(e.Subjects, maxQueryValues) {
		args := []any{e.Place.Workspace, e.Place.Generation, e.Channel, seq, rev, e.pendingMarker()}
		from, and := tx.inList("member", placeholders(&args, part))
		_, err := tx.ExecContext(ctx, `UPDATE members SET joined_seq = $4, joined_rev = $5`+from+`
			WHERE workspace = $1 AND generation = $2 AND channel = $3 AND joined_seq = $6`+and, args...)
		if err != nil {
			return err
		}
	}
	return nil
}

// Lease gives a name to a holder for a time by now, the holder's clock, and again
// to the holder that has it. Of several processes it picks the one that does what
// need not be done by all: nothing may break if two do.
func (d *Directory) Lease(ctx context.Context, name, holder string, now time.Time, ttl time.Duration) (acquired bool, err error) {
	if err := errors.Join(validateKey("name", name), validateKey("holder", holder)); err != nil {
		return false, err
	}
	err = d.tx(ctx, func(tx *txn) error {
		done, err := tx.ExecContext(ctx, `INSERT INTO leases (name, holder, until) VALUES ($1, $2, $3)
			ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, until = excluded.until
			WHERE leases.holder = excluded.holder OR leases.until <= $4`,
			name, holder, now.Add(ttl).UnixMicro(), now.UnixMicro())
		if err != nil {
			return err
		}
		n, err := done.RowsAffected()
		acquired = n > 0
		return err
	})
	return acquired && err == nil, err
}

// OutboxOfPlace reports whether something of a place is to be put into its channels' logs.
func (d *Directory) OutboxOfPlace(ctx context.Context, p topology.Place) (pending bool, err error) {
	scan := func(s scanner) (id uint64, err error) { err = s.Scan(&id); return id, err }
	ids, err := queryAll(ctx, d, scan, `SELECT id FROM outbox WHERE workspace = $1 AND generation = $2 LIMIT 1`, p.Workspace, p.Generation)
	return len(ids) > 0, err
}
