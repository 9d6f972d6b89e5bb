package directory

import (
	"context"
	"math"
	"slices"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// A change of a user or a channel has effects on the tables of features, which must commit with it. This file has those
// statements, and the methods of Tx through which a feature causes the same effects.

// These are the stored values of files.State that the statements below need.
const (
	fileUploading = "uploading"
	fileReady     = "ready"
	fileAvatar    = "avatar"
	fileDeleted   = "deleted"
)

// cancelUploads deletes a user's unfinished uploads and frees their quota. The sweeper of package files
// deletes the blobs. The number of statements is fixed, so that many uploads cannot delay a deactivation.
func cancelUploads(ctx context.Context, tx *txn, p topology.Place, u topology.UserID) error {
	const where = ` WHERE workspace = $1 AND generation = $2 AND channel = '' AND state = $3 AND owner = $4`
	args := []any{p.Workspace, p.Generation, fileUploading, u}
	var added int64
	if err := tx.QueryRowContext(ctx, `SELECT CAST(-COALESCE(SUM(size), 0) AS BIGINT) FROM files`+where, args...).Scan(&added); err != nil {
		return err
	}
	err := tx.exec(ctx, `DELETE FROM file_chunks WHERE workspace = $1 AND generation = $2 AND file IN (SELECT id FROM files`+where+`)`,
		args...)
	if err != nil {
		return err
	}
	err = tx.exec(ctx, `UPDATE files SET state = $5, due = $6, name = '', size = 0, size_known = 0, received = 0, chunks = 0`+where,
		append(args, fileDeleted, tx.now().UnixMicro())...)
	if err != nil {
		return err
	}
	return addFileUsage(ctx, tx, p, added)
}

// deleteUnpostedFiles deletes a user's picture and the files that no message has, by canceling them as uploads.
func (tx *Tx) deleteUnpostedFiles(ctx context.Context, id topology.UserID) error {
	_, err := tx.Exec(ctx, `UPDATE files SET state = $4, media_type = '', width = 0, height = 0, thumbnail = ''
		WHERE workspace = $1 AND generation = $2 AND channel = '' AND state IN ($5, $6) AND owner = $3`,
		id, fileUploading, fileReady, fileAvatar)
	if err != nil {
		return err
	}
	return cancelUploads(ctx, tx.txn, tx.place, id)
}

// AddFileUsage adds bytes, which may be negative, to the total size of the workspace's files.
func (tx *Tx) AddFileUsage(ctx context.Context, bytes int64) error {
	return addFileUsage(ctx, tx.txn, tx.place, bytes)
}

func addFileUsage(ctx context.Context, tx *txn, p topology.Place, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	return tx.exec(ctx, `INSERT INTO file_usage (workspace, generation, name, bytes) VALUES ($1, $2, 'files', $3)
		ON CONFLICT (workspace, generation, name) DO UPDATE SET bytes = file_usage.bytes + excluded.bytes`,
		p.Workspace, p.Generation, bytes)
}

// HoldScheduled marks a user's scheduled items as failed for the given reason.
func (tx *Tx) HoldScheduled(ctx context.Context, u topology.UserID, reason string) error {
	return holdScheduled(ctx, tx.txn, tx.place, u, reason)
}

// holdScheduled marks a user's items as failed, because the holder of a leaked token may have written them.
// They keep their wake time, at which the scheduler reports the failure. An earlier one would make a process
// of an older release post them early.
func holdScheduled(ctx context.Context, tx *txn, p topology.Place, u topology.UserID, reason string) error {
	return tx.exec(ctx, `UPDATE scheduled_items SET failure = $4 WHERE workspace = $1 AND generation = $2 AND person = $3 AND failure = ''`,
		p.Workspace, p.Generation, u, reason)
}

// failScheduledIn marks the items of a deleted channel as failed and wakes them, so that the scheduler tells
// their authors before the purge deletes them.
func failScheduledIn(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID, now time.Time) error {
	const reason = "its channel was deleted, so its text is erased after about 20 minutes"
	n, err := tx.execCount(ctx, `UPDATE scheduled_items SET failure = $4, wake = $5 WHERE workspace = $1 AND generation = $2 AND target = $3`,
		p.Workspace, p.Generation, ch, reason, now.UnixMicro())
	if err != nil || n == 0 {
		return err
	}
	return recordEarliestWake(ctx, tx, p)
}

// workspaceEventsMax limits a workspace's stored events. They also expire after cellapi.BotReplayMax.
const workspaceEventsMax = 10_000

// recordChannelEvents records the creation of a channel if old is the zero value, and otherwise a new name
// and a change of its archived state. Imports and the creation of private channels cause no events.
func recordChannelEvents(ctx context.Context, tx *txn, p topology.Place, by topology.UserID, old, row Channel) error {
	var kinds []cellapi.WorkspaceEventKind
	switch {
	case row.Importing || row.IsDirect() || old.ID == "" && row.Private:
	case old.ID == "":
		kinds = append(kinds, cellapi.ChannelCreated)
	case row.Archived && !old.Archived:
		kinds = append(kinds, cellapi.ChannelArchived)
	case old.Archived && !row.Archived:
		kinds = append(kinds, cellapi.ChannelUnarchived)
	}
	if old.ID != "" && !row.Importing && row.Name != old.Name {
		kinds = append(kinds, cellapi.ChannelRenamed)
	}
	for _, kind := range kinds {
		if err := recordWorkspaceEvents(ctx, tx, p, kind, row, by); err != nil {
			return err
		}
	}
	return nil
}

// recordNewUsers records the users that the matcher has added, except imported and deactivated ones.
func (c *userMatcher) recordNewUsers(ctx context.Context) error {
	imported := map[topology.UserID]bool{}
	for _, o := range c.newOrigins {
		imported[o.user] = true
	}
	var users []topology.UserID
	for _, u := range c.added {
		if !u.Inactive && !imported[u.ID] {
			users = append(users, u.ID)
		}
	}
	return recordWorkspaceEvents(ctx, c.tx, c.p, cellapi.UserJoined, Channel{}, users...)
}

// recordUserChange records a change to a user's profile, role or account status, unless other members cannot see it.
func recordUserChange(ctx context.Context, tx *txn, p topology.Place, old, u User) error {
	before, after := old.Wire(p.Workspace, tx.now()), u.Wire(p.Workspace, tx.now())
	if before.ProfileVersion = after.ProfileVersion; slices.Equal(chat.Encode(before), chat.Encode(after)) {
		return nil
	}
	return recordWorkspaceEvents(ctx, tx, p, cellapi.UserChanged, Channel{}, u.ID)
}

// recordWorkspaceEvents stores one event for each user, if an app subscribes to the kind. The caller must
// have called lockForWrite, which orders the events. Because seq is a time, it also rises after all rows have expired.
func recordWorkspaceEvents(ctx context.Context, tx *txn, p topology.Place, kind cellapi.WorkspaceEventKind, ch Channel, users ...topology.UserID) error {
	if len(users) == 0 {
		return nil
	}
	subscribed, err := exists(ctx, tx, `SELECT 1 FROM app_deliveries WHERE workspace = $1 AND generation = $2 AND kinds LIKE $3 LIMIT 1`,
		p.Workspace, p.Generation, "% "+string(kind)+" %")
	if err != nil || !subscribed {
		return err
	}
	last, err := LastWorkspaceEvent(ctx, &Reader{tx, p})
	if err != nil {
		return err
	}
	first := max(int64(last)+1, tx.now().UnixMicro())
	for i, u := range users {
		_, err := tx.ExecContext(ctx, `INSERT INTO app_events (workspace, generation, seq, kind, channel, name, person, until) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)`,
			p.Workspace, p.Generation, first+int64(i), string(kind), ch.ID, ch.Name, u, first+cellapi.BotReplayMax.Microseconds())
		if err != nil {
			return err
		}
	}
	return tx.exec(ctx, `DELETE FROM app_events WHERE workspace = $1 AND generation = $2 AND seq <=
		(SELECT seq FROM app_events WHERE workspace = $1 AND generation = $2 ORDER BY seq DESC LIMIT 1 OFFSET $3)`, p.Workspace, p.Generation, workspaceEventsMax)
}

// LastWorkspaceEvent returns the seq of the latest stored event for apps, or 0.
func LastWorkspaceEvent(ctx context.Context, r *Reader) (chat.Timestamp, error) {
	const latest = `SELECT COALESCE(MAX(seq), 0) FROM app_events WHERE workspace = $1 AND generation = $2`
	rows, err := Select(ctx, r, ScanValue[chat.Timestamp], latest)
	return FirstRow(rows, err, nil)
}

// signOutRestrictedBots closes the sockets of the bots that a change of their holder has restricted. They would
// otherwise receive events until their edge next renews its lease.
func signOutRestrictedBots(ctx context.Context, tx *txn, p topology.Place, holder topology.UserID) error {
	scan := func(s scanner) (u User, err error) { err = s.Scan(&u.ID, &u.Inactive); return u, err }
	bots, err := queryRows(ctx, tx, scan, `SELECT u.id, u.inactive
		FROM bots b JOIN users u ON u.workspace = b.workspace AND u.generation = b.generation AND u.id = b.id`+JoinBotHolder+`
		WHERE b.workspace = $1 AND b.generation = $2 AND b.revoked = 0 AND (h.value = $3 OR `+FormerURLHolder+` = $3)
		AND `+BotHolderLeft,
		p.Workspace, p.Generation, holder)
	for i := 0; i < len(bots) && err == nil; i++ {
		tx.botsChanged = append(tx.botsChanged, UserRef{p, bots[i].ID})
		err = signOutBot(ctx, tx, p, bots[i].ID, bots[i].Inactive)
	}
	return err
}

// DeleteBotRows deletes the rows that go with a revoked bot, such as its webhooks and scheduled messages.
func (tx *Tx) DeleteBotRows(ctx context.Context, bot topology.UserID) error {
	for _, t := range tablesDeleted(withBot) {
		err := tx.Run(ctx, `DELETE FROM `+t.name+` WHERE workspace = $1 AND generation = $2 AND `+t.botColumn()+` = $3`, bot)
		if err != nil {
			return err
		}
	}
	return nil
}

// SignOutBot revokes the claims of a bot's user, which closes its sockets, and sets its status.
func (tx *Tx) SignOutBot(ctx context.Context, id topology.UserID, inactive bool) error {
	tx.InvalidateUser(id)
	return signOutBot(ctx, tx.txn, tx.place, id, inactive)
}

func signOutBot(ctx context.Context, tx *txn, p topology.Place, id topology.UserID, inactive bool) error {
	entry, err := nextChangeID(ctx, tx)
	if err != nil {
		return err
	}
	// A bot's claims are issued at signed_out + 1, so the value must rise even if the clock does not.
	return tx.exec(ctx, `UPDATE users SET entry = $4, inactive = $5, signed_out = CASE WHEN signed_out < $6 THEN $6 ELSE signed_out + 1 END,
		profile_version = CASE WHEN inactive = $5 THEN profile_version ELSE profile_version + 1 END
		WHERE workspace = $1 AND generation = $2 AND id = $3`,
		p.Workspace, p.Generation, id, ClampInt64(entry), BoolToInt(inactive), tx.now().UnixMicro())
}

// NeverWake is the wake time of a scheduled item whose failure has been reported.
const NeverWake = int64(math.MaxInt64)

// RecordEarliestWake stores when the scheduler must next read the workspace's items. It must follow each change of a wake time.
func (tx *Tx) RecordEarliestWake(ctx context.Context) error {
	return recordEarliestWake(ctx, tx.txn, tx.place)
}

func recordEarliestWake(ctx context.Context, tx *txn, p topology.Place) error {
	var wake int64
	const earliest = `SELECT COALESCE(MIN(wake), $3) FROM scheduled_items WHERE workspace = $1 AND generation = $2`
	if err := tx.QueryRowContext(ctx, earliest, p.Workspace, p.Generation, NeverWake).Scan(&wake); err != nil {
		return err
	}
	return tx.exec(ctx, `INSERT INTO scheduled_queues (workspace, generation, name, wake) VALUES ($1, $2, 'items', $3)
		ON CONFLICT (workspace, generation, name) DO UPDATE SET wake = excluded.wake WHERE scheduled_queues.wake <> excluded.wake`,
		p.Workspace, p.Generation, wake)
}

// SettingReminderSender holds the ID of the bot user that sends the workspace's personal reminders.
const SettingReminderSender = "reminder_sender"
