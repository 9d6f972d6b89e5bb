package directory

import (
	"context"
	"slices"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Purges returns a page of pending purges, sorted by Entry.
func (d *Directory) Purges(ctx context.Context, after uint64, limit int) ([]Purge, error) {
	return queryAll(ctx, d, scanPurge, `SELECT `+purgeColumns+` FROM purges WHERE entry > $1 ORDER BY entry LIMIT $2`, clampInt64(after), clampLimit(limit))
}

// PurgeLooked records the number of completed purge passes and when the next one is due.
func (d *Directory) PurgeLooked(ctx context.Context, p Purge, passes int, due time.Time) error {
	return d.tx(ctx, func(tx *txn) error {
		_, err := tx.ExecContext(ctx, `UPDATE purges SET looks = $2, due = $3 WHERE entry = $1`, p.Entry, passes, due.UnixMicro())
		return err
	})
}

// ChannelIDs returns a sorted page of a workspace generation's channel IDs, regardless of the
// workspace's state.
func (d *Directory) ChannelIDs(ctx context.Context, p topology.Place, after topology.ChannelID, limit int) ([]topology.ChannelID, error) {
	scan := func(s scanner) (ch topology.ChannelID, err error) { err = s.Scan(&ch); return ch, err }
	return queryAll(ctx, d, scan, `SELECT id FROM channels WHERE workspace = $1 AND generation = $2 AND id > $3 ORDER BY id LIMIT $4`,
		p.Workspace, p.Generation, after, clampLimit(limit))
}

// table describes a table keyed by workspace and generation. key lists the remaining primary key
// columns, and unique lists other columns that are unique within a generation.
type table struct {
	name, key string
	unique    []string
	ofChannel bool // the rows are purged with the channel that their channel column names
}

// workspaceTables returns the tables that hold a workspace generation's rows. A test checks the
// list against the migrations.
func workspaceTables() []table {
	changes := []table{{name: "row_changes", key: "name, row_key"}, {name: copiedOutbox, key: "id"}}
	return slices.Concat(changes, botEventTables(), botTables(), ssoTables(), accountTables(), roleTables(), []table{
		{name: "members", key: "channel, member", ofChannel: true},
		{name: "looks", key: "channel, since, person", ofChannel: true},
		{name: "settings", key: "name, channel", ofChannel: true},
		{name: "file_usage", key: "name"},
		{name: "file_chunks", key: "file, start"},
		{name: "files", key: "id"}, // package files deletes those of a deleted channel, with their blobs
		{name: "user_changes", key: "member, urev"},
		{name: "outbox", key: "id", ofChannel: true},
		{name: "channels", key: "id", unique: []string{"name", "number"}},
		{name: "origins", key: "origin"},
		{name: "addresses", key: "address, person"},
		{name: "links", key: "hash"},
		{name: "signin_keys", key: "signin, hash"},
		{name: "signins", key: "id"},
		{name: "user_prefixes", key: "prefix, name"},
		{name: "users", key: "id", unique: []string{"name"}},
	})
}

// ForgetRows performs the last step of a purge. It deletes up to limit of the purge's directory
// rows in one transaction, and deletes the purge entry with the last batch. It reports whether rows
// may remain. The ID of a purged channel stays in its former members' change lists.
func (d *Directory) ForgetRows(ctx context.Context, p Purge, limit int) (more bool, err error) {
	err = d.tx(ctx, func(tx *txn) error {
		more = false
		if p.Channel != "" { // the journal lists the deleted rows under a new position
			_, err := tx.ExecContext(ctx, `UPDATE workspaces SET writes = writes + 1 WHERE id = $1 AND generation = $2 AND journal = 1`, p.Place.Workspace, p.Place.Generation)
			if err != nil {
				return err
			}
		}
		// Do not trust the caller: delete only what a pending purge covers.
		found, err := exists(ctx, tx, `SELECT 1 FROM purges WHERE entry = $1 AND workspace = $2 AND generation = $3 AND channel = $4`+tx.forUpdate,
			p.Entry, p.Place.Workspace, p.Place.Generation, p.Channel)
		if err != nil || !found {
			return err
		}
		if more, err = dropRows(ctx, tx, p, clampLimit(limit)); err != nil || more {
			return err
		}
		_, err = tx.ExecContext(ctx, `DELETE FROM purges WHERE entry = $1`, p.Entry)
		return err
	})
	return more && err == nil, err
}

func dropRows(ctx context.Context, tx *txn, p Purge, limit int) (more bool, err error) {
	if limit <= 0 {
		return false, problem.New(problem.Internal, "cannot purge rows: the batch limit must be at least 1")
	}
	for _, t := range workspaceTables() {
		where, args := `workspace = $1 AND generation = $2`, []any{p.Place.Workspace, p.Place.Generation, limit}
		if p.Channel != "" {
			if !t.ofChannel {
				continue
			}
			where += ` AND channel = $4`
			args = append(args, p.Channel)
		}
		done, err := tx.ExecContext(ctx, `DELETE FROM `+t.name+` WHERE `+where+` AND (`+t.key+`) IN (SELECT `+t.key+` FROM `+t.name+` WHERE `+where+` LIMIT $3)`, args...)
		if err != nil {
			return false, err
		}
		n, err := done.RowsAffected()
		if err != nil || n == int64(limit) {
			return true, err
		}
		limit -= int(n)
	}
	return false, nil
}
