package directory

import (
	"context"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// When a large channel is archived, its members share one notice. That is safe because an archived channel gains no
// members. A small channel stores a notice for each member, so that readers have few shared notices to test.
const (
	// sharedNotice names the setting. It has noticePrefix, so that every release deletes it when it unarchives the channel.
	sharedNotice = noticePrefix
	// dismissedPrefix and a user name the setting that has the ID of a channel's shared notice, once the user has dismissed it.
	dismissedPrefix = "dismissed_notice."
	// personalNoticesMax is the most members who get their own notice of an archive.
	personalNoticesMax = 500
)

func addArchiveNotices(ctx context.Context, tx *txn, e Entry, row Channel) error {
	args := []any{e.Place.Workspace, e.Place.Generation, row.ID}
	var count int
	err := tx.QueryRowContext(ctx, `SELECT members FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, args...).Scan(&count)
	switch {
	case err != nil, count > personalNoticesMax && e.Author == "":
		return err
	case count > personalNoticesMax:
		return replaceSetting(ctx, tx, e.Place, SettingKey{sharedNotice, row.ID}, encodeNotice(e, row, chat.NoticeArchived))
	}
	members, err := queryRows(ctx, tx, scanUserID, `SELECT member FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3`, args...)
	if err != nil {
		return err
	}
	return replaceNotices(ctx, tx, e, row, chat.NoticeArchived, members)
}

func deleteArchiveNotices(ctx context.Context, tx *txn, e Entry) error {
	const notices = `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND channel = $3 AND name `
	shared, err := tx.execCount(ctx, notices+`= $4`, e.Place.Workspace, e.Place.Generation, e.Channel, sharedNotice)
	if err != nil || shared > 0 {
		return err
	}
	return tx.exec(ctx, notices+`IN (SELECT $4 || member FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3) AND value LIKE $5`,
		e.Place.Workspace, e.Place.Generation, e.Channel, noticePrefix, `%"kind":"`+chat.NoticeArchived+`"%`)
}

// sharedNotices returns the shared notices of a user's channels, and the set of the IDs that the user must not see.
func (d *Directory) sharedNotices(
	ctx context.Context, p topology.Place, u topology.UserID,
) (_ []chat.ChannelNotice, hidden map[string]bool, _ error) {
	hidden = map[string]bool{}
	scan := func(s scanner) (chat.ChannelNotice, error) {
		var dismissed string
		n, err := scanNotice(extraScanner{s, []any{&dismissed}})
		hidden[n.ID] = n.ID == dismissed || n.By == u
		return n, err
	}
	const ofChannel = `workspace = $1 AND generation = $2 AND channel = s.channel`
	all, err := queryAll(ctx, d, scan, `SELECT value, COALESCE((SELECT value FROM settings WHERE `+ofChannel+` AND name = $4), '')`+
		noticesNamed+` AND (SELECT 1 FROM members WHERE `+ofChannel+` AND member = $5) IS NOT NULL`,
		p.Workspace, p.Generation, sharedNotice, dismissedPrefix+string(u), u)
	return all, hidden, err
}
