package directory

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"parley/cell/change"
	"parley/internal/collect"
	"parley/internal/topology"
)

// OutboxPending returns the pending entries after the given ID, oldest first. It omits workspaces
// that are not open in this cell, because their entries must not be applied.
func (d *Directory) OutboxPending(ctx context.Context, after uint64, limit int) ([]Entry, error) {
	return queryAll(ctx, d, scanEntry, `SELECT `+entryColumns+` FROM outbox o WHERE id > $1 AND EXISTS (SELECT 1 FROM workspaces w
		WHERE w.id = o.workspace AND w.generation = o.generation AND w.state IN ($2, $3)) ORDER BY id LIMIT $4`,
		ClampInt64(after), StateOpen, StateClosing, ClampLimit(limit))
}

// OutboxOf returns a channel's pending entries up to and including upTo, oldest first, which is the
// order in which they must be applied.
func (d *Directory) OutboxOf(ctx context.Context, p topology.Place, ch topology.ChannelID, upTo uint64, limit int) ([]Entry, error) {
	return queryAll(ctx, d, scanEntry, `SELECT `+entryColumns+` FROM outbox
		WHERE workspace = $1 AND generation = $2 AND channel = $3 AND id <= $4 ORDER BY id LIMIT $5`,
		p.Workspace, p.Generation, ch, ClampInt64(upTo), ClampLimit(limit))
}

const entryColumns = `id, workspace, generation, channel, kind, author, subjects, at, at_rev, settings, blocks, log_key`

func scanEntry(s scanner) (e Entry, err error) {
	var subjects string
	var at int64
	if err = s.Scan(&e.ID, &e.Place.Workspace, &e.Place.Generation, &e.Channel, &e.Kind, &e.Author, &subjects, &at, &e.AtRev, &e.Settings, &e.Blocks, &e.LogKey); err != nil {
		return e, err
	}
	e.At = time.UnixMicro(at)
	return e, json.Unmarshal([]byte(subjects), &e.Subjects)
}

// OutboxDone removes an entry whose change is in the channel's log at rev. seq is the number of
// top-level messages up to that rev. OutboxDone is idempotent.
func (d *Directory) OutboxDone(ctx context.Context, e Entry, rev topology.Rev, seq topology.Seq) error {
	return d.completeEntries(ctx, e.Place, []*appliedEntry{{e, rev, seq}})
}

// appliedEntry holds the arguments of OutboxDone.
type appliedEntry struct {
	Entry

	rev topology.Rev
	seq topology.Seq
}

// completeEntries is OutboxDone for several entries of a workspace, in one transaction.
func (d *Directory) completeEntries(ctx context.Context, p topology.Place, entries []*appliedEntry) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForOutbox(ctx, tx, p); err != nil {
			return err
		}
		args := []any{p.Workspace, p.Generation}
		ids := placeholders(&args, collect.Map(entries, func(e *appliedEntry) uint64 { return e.ID }))
		// The expressions keep the planner from scanning the workspace's entries.
		deleted, err := queryRows(ctx, tx, ScanValue[uint64],
			`DELETE FROM outbox WHERE id IN (`+ids+`) AND workspace || '' = $1 AND generation + 0 = $2 RETURNING id`, args...)
		if err != nil {
			return err
		}
		pending := collect.Set(deleted)
		for _, e := range entries {
			if !pending[e.ID] {
				continue
			}
			delete(pending, e.ID)
			if err := e.complete(ctx, tx); err != nil {
				return err
			}
		}
		return nil
	})
}

// complete stores what follows from an entry that has left the outbox.
func (e *appliedEntry) complete(ctx context.Context, tx *txn) error {
	if e.Kind == change.Deleted {
		return finishDeletion(ctx, tx, e.Entry, tx.now())
	}
	if e.Blocks {
		if err := touchChannel(ctx, tx, e.Place, e.Channel); err != nil {
			return err
		}
	}
	return setJoinPosition(ctx, tx, e.Entry, e.rev, e.seq)
}

// setJoinPosition records the channel's seq and rev in the member rows that an entry created.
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

// Lease acquires or renews the named lease for holder, using now as the holder's clock. It elects
// one process for work that only one needs to do. It does not guarantee mutual exclusion, so the
// work must be safe to run concurrently.
func (d *Directory) Lease(ctx context.Context, name, holder string, now time.Time, ttl time.Duration) (acquired bool, err error) {
	if err := errors.Join(ValidateKey("name", name), ValidateKey("holder", holder)); err != nil {
		return false, err
	}
	err = d.tx(ctx, func(tx *txn) error {
		n, err := tx.execCount(ctx, `INSERT INTO leases (name, holder, until) VALUES ($1, $2, $3)
			ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, until = excluded.until
			WHERE leases.holder = excluded.holder OR leases.until <= $4`,
			name, holder, now.Add(ttl).UnixMicro(), now.UnixMicro())
		acquired = n > 0
		return err
	})
	return acquired && err == nil, err
}

// OutboxOfPlace reports whether a workspace generation has pending outbox entries.
func (d *Directory) OutboxOfPlace(ctx context.Context, p topology.Place) (pending bool, err error) {
	scan := func(s scanner) (id uint64, err error) { err = s.Scan(&id); return id, err }
	ids, err := queryAll(ctx, d, scan, `SELECT id FROM outbox WHERE workspace = $1 AND generation = $2 LIMIT 1`, p.Workspace, p.Generation)
	return len(ids) > 0, err
}
