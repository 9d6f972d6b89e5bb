package directory

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Purge is a deleted channel or workspace generation whose data has not yet been removed from all
// of the cell's stores.
type Purge struct {
	Entry   uint64 // increasing ID
	Place   topology.Place
	Channel topology.ChannelID // empty for a whole workspace generation
	By      topology.UserID
	Since   time.Time
	Looks   int       // number of purge passes over the stores so far
	Due     time.Time // time of the next pass
}

// Ref returns the channel to purge.
func (p Purge) Ref() topology.ChannelRef {
	return topology.ChannelRef{Place: p.Place, Channel: p.Channel}
}

// DeleteChannel starts deleting a channel. The caller appends the returned entry to the channel's
// log, then calls OutboxDone to complete the deletion or OutboxRefused to cancel it. The channel
// accepts no writes in between. If a deletion is already pending, DeleteChannel returns its entry.
// If the channel is deleted but not yet purged, it returns the zero Entry.
func (d *Directory) DeleteChannel(ctx context.Context, p topology.Place, ch topology.ChannelID, atRev topology.Rev, by topology.UserID, now time.Time) (e Entry, err error) {
	if err := ValidateKey("by", string(by)); err != nil {
		return Entry{}, err
	}
	err = d.tx(ctx, func(tx *txn) error {
		e = Entry{}
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		notFound := problem.New(problem.NotFound, "no such channel")
		if !Storable(string(ch)) {
			return notFound
		}
		found, err := exists(ctx, tx, `SELECT 1 FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, ch)
		if err != nil {
			return err
		}
		if !found {
			if purging, err := hasPendingPurge(ctx, tx, p, ch); err != nil || purging {
				return err
			}
			return notFound
		}
		e, err = scanEntry(tx.QueryRowContext(ctx, `SELECT `+entryColumns+` FROM outbox WHERE workspace = $1 AND generation = $2 AND channel = $3 AND kind = $4`,
			p.Workspace, p.Generation, ch, change.Deleted))
		if !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		e = Entry{Place: p, Channel: ch, Kind: change.Deleted, Author: by, At: now, AtRev: atRev}
		if err := appendOutbox(ctx, tx, &e, Lost); err != nil {
			return err
		}
		// No user is affected yet. Mark the workspace as changed, because caches that see the
		// counter advance without a matching change invalidate everything.
		return tx.exec(ctx, `UPDATE workspaces SET changed = $2 WHERE id = $1`, p.Workspace, ClampInt64(e.ID))
	})
	if err != nil {
		return Entry{}, err
	}
	return e, nil
}

// OutboxRefused removes from the outbox a deletion that the channel's log rejected.
func (d *Directory) OutboxRefused(ctx context.Context, e Entry) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForOutbox(ctx, tx, e.Place); err != nil {
			return err
		}
		return tx.exec(ctx, `DELETE FROM outbox WHERE id = $1 AND kind = $2`, e.ID, change.Deleted)
	})
}

// finishDeletion deletes the row of a channel whose log has ended, and queues its purge. It also
// drops later outbox entries, which the log would reject.
func finishDeletion(ctx context.Context, tx *txn, e Entry, now time.Time) error {
	if err := recordDeletion(ctx, tx, e); err != nil {
		return err
	}
	for _, drop := range []string{
		`DELETE FROM outbox WHERE workspace = $1 AND generation = $2 AND channel = $3`,
		`DELETE FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`,
	} {
		if _, err := tx.ExecContext(ctx, drop, e.Place.Workspace, e.Place.Generation, e.Channel); err != nil {
			return err
		}
	}
	if err := failScheduledIn(ctx, tx, e.Place, e.Channel, now); err != nil {
		return err
	}
	if err := deactivateWebhookUsersOf(ctx, tx, e.Place, e.Channel); err != nil {
		return err
	}
	return enqueuePurge(ctx, tx, Purge{Place: e.Place, Channel: e.Channel, By: e.Author, Since: now})
}

// recordDeletion audits the deletion of a channel with its name, and keeps its origin. Neither can be looked up later.
func recordDeletion(ctx context.Context, tx *txn, e Entry) error {
	rows, err := queryRows(ctx, tx, scanChannel, `SELECT `+channelColumns+` FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`,
		e.Place.Workspace, e.Place.Generation, e.Channel)
	if err != nil || len(rows) == 0 {
		return err
	}
	if err := recordDeletedImport(ctx, tx, e.Place, &rows[0]); err != nil {
		return err
	}
	entry := AuditEntry{Actor: e.Author, Action: "channel.delete", Target: string(e.Channel), Detail: "#" + rows[0].Name}
	if rows[0].IsDirect() {
		entry.Detail = "imported direct conversation"
	}
	if actorOf(ctx).user != e.Author { // another user's request is applying the outbox
		ctx = WithActor(ctx, "", "")
	}
	return insertAudit(ctx, tx, e.Place, entry)
}

// enqueuePurge records pending purges, which also notifies caches of the deletions.
func enqueuePurge(ctx context.Context, tx *txn, purges ...Purge) error {
	if len(purges) == 0 {
		return nil
	}
	entry, err := nextChangeIDs(ctx, tx, int64(len(purges)))
	if err != nil {
		return err
	}
	rows := make([][]any, len(purges))
	for i, p := range purges {
		rows[i] = []any{entry, p.Place.Workspace, p.Place.Generation, p.Channel, p.By, p.Since.UnixMicro()}
		entry++
	}
	const columns = `entry, workspace, generation, channel, author, since`
	return execSet(ctx, tx, columns, rows, `INSERT INTO purges (`+columns+`, due) SELECT *, since FROM input WHERE true
		ON CONFLICT (workspace, generation, channel) DO NOTHING`)
}

// DropMembers removes up to limit members from a deleted channel, increments their urevs and
// returns them. The result is empty when no members remain.
func (d *Directory) DropMembers(ctx context.Context, ch topology.ChannelRef, limit int) (us []topology.UserID, err error) {
	err = d.tx(ctx, func(tx *txn) error {
		us = nil
		if err := lockForWrite(ctx, tx, ch.Place); err != nil {
			return err
		}
		p, err := scanPurge(tx.QueryRowContext(ctx, `SELECT `+purgeColumns+` FROM purges WHERE workspace = $1 AND generation = $2 AND channel = $3`,
			ch.Workspace, ch.Generation, ch.Channel))
		if errors.Is(err, sql.ErrNoRows) {
			return problem.New(problem.NotFound, "no such deletion")
		}
		if err != nil {
			return err
		}
		scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
		us, err = queryRows(ctx, tx, scan, `DELETE FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3 AND member IN
			(SELECT member FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3 ORDER BY member LIMIT $4) RETURNING member`,
			ch.Workspace, ch.Generation, ch.Channel, ClampLimit(limit))
		if err != nil || len(us) == 0 {
			return err
		}
		e := Entry{Place: ch.Place, Channel: ch.Channel, Kind: change.Deleted, Author: p.By, Subjects: us, At: p.Since}
		if e.ID, err = nextChangeID(ctx, tx); err != nil {
			return err
		}
		return recordUserChanges(ctx, tx, e, Lost)
	})
	if err != nil {
		return nil, err
	}
	return us, nil
}

// IsDeleted reports whether a channel is deleted but not yet purged.
func (d *Directory) IsDeleted(ctx context.Context, ch topology.ChannelRef) (bool, error) {
	_, err := queryOne(ctx, d, scanPurge, "no such deletion", `SELECT `+purgeColumns+` FROM purges WHERE workspace = $1 AND generation = $2 AND channel = $3`,
		ch.Workspace, ch.Generation, ch.Channel)
	if problem.Is(err, problem.NotFound) {
		return false, nil
	}
	return err == nil, err
}

const purgeColumns = `entry, workspace, generation, channel, author, since, looks, due`

func scanPurge(s scanner) (p Purge, err error) {
	var since, due int64
	err = s.Scan(&p.Entry, &p.Place.Workspace, &p.Place.Generation, &p.Channel, &p.By, &since, &p.Looks, &due)
	p.Since, p.Due = time.UnixMicro(since), time.UnixMicro(due)
	return p, err
}

func hasPendingPurge(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM purges WHERE workspace = $1 AND generation = $2 AND channel = $3`, p.Workspace, p.Generation, ch)
}

func exists(ctx context.Context, tx *txn, query string, args ...any) (bool, error) {
	var n int
	err := tx.QueryRowContext(ctx, query, args...).Scan(&n)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// extraScanner scans additional columns that follow a row's own.
type extraScanner struct {
	scanner

	extra []any
}

func (a extraScanner) Scan(to ...any) error { return a.scanner.Scan(append(to, a.extra...)...) }

// isDeleting is a SQL expression that is true while the channel has a pending outbox entry of kind
// change.Deleted (6).
const isDeleting = `EXISTS (SELECT 1 FROM outbox o WHERE o.workspace = c.workspace AND o.generation = c.generation AND o.channel = c.id AND o.kind = 6)`

func scanDeleting(s scanner) (c Channel, err error) {
	var deleting bool
	c, err = scanChannel(extraScanner{s, []any{&deleting}})
	c.Deleting = deleting
	return c, err
}
