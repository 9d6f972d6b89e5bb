package directory

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/internal/collect"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// departure removes one user from channels of a locked workspace. A user can be in thousands of channels, so each
// step handles a batch of them.
type departure struct {
	tx       *txn
	place    topology.Place
	user, by topology.UserID
	at       time.Time
}

// leave removes the user from the given channels, and returns an outbox entry for each that the user was in.
func (d departure) leave(ctx context.Context, channels []Channel) (entries []Entry, _ error) {
	for i := range channels {
		if err := channels[i].checkChangeable("members"); err != nil {
			return nil, err
		}
	}
	for batch := range slices.Chunk(channels, maxQueryValues) {
		left, err := d.deleteMemberships(ctx, batch)
		if err != nil {
			return nil, err
		}
		if len(left) == 0 {
			continue
		}
		added, err := d.appendOutbox(ctx, left)
		if err != nil {
			return nil, err
		}
		if err := recordFormerMember(ctx, d.tx, d.place, left, d.user); err != nil {
			return nil, err
		}
		if err := d.replaceNotices(ctx, left, added); err != nil {
			return nil, err
		}
		entries = append(entries, added...)
	}
	return entries, nil
}

func channelIDs(channels []Channel) []topology.ChannelID {
	return collect.Map(channels, func(ch Channel) topology.ChannelID { return ch.ID })
}

// deleteMemberships returns those of the channels that the user was in.
func (d departure) deleteMemberships(ctx context.Context, channels []Channel) ([]Channel, error) {
	args := []any{d.place.Workspace, d.place.Generation, d.user}
	ids, err := queryRows(ctx, d.tx, scanChannelID, `DELETE FROM members WHERE workspace = $1 AND generation = $2 AND member = $3
		AND channel IN (`+placeholders(&args, channelIDs(channels))+`) RETURNING channel`, args...)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	args = []any{d.place.Workspace, d.place.Generation}
	from, and := d.tx.inList("id", placeholders(&args, ids))
	err = d.tx.exec(ctx, `UPDATE channels SET members = members - 1`+from+` WHERE workspace = $1 AND generation = $2`+and, args...)
	left := collect.Set(ids)
	return slices.DeleteFunc(slices.Clone(channels), func(ch Channel) bool { return !left[ch.ID] }), err
}

// appendOutbox adds an entry for each channel, and records it under a urev of its own (D2).
func (d departure) appendOutbox(ctx context.Context, channels []Channel) ([]Entry, error) {
	id, err := nextChangeIDs(ctx, d.tx, int64(len(channels)))
	if err != nil {
		return nil, err
	}
	d.tx.listsChanged = append(d.tx.listsChanged, userKey{d.place, d.user})
	var urev topology.URev
	err = d.tx.QueryRowContext(ctx, `UPDATE users SET urev = urev + $4 WHERE workspace = $1 AND generation = $2 AND id = $3 RETURNING urev - $4`,
		d.place.Workspace, d.place.Generation, d.user, len(channels)).Scan(&urev)
	if err != nil {
		return nil, err
	}
	entries, changes := make([]Entry, len(channels)), make([][]any, len(channels))
	for i := range channels {
		e := Entry{ID: id, Place: d.place, Channel: channels[i].ID, Kind: change.Left, Author: d.by, Subjects: []topology.UserID{d.user}, At: d.at}
		e.LogKey = logKey(d.tx, e)
		id, urev = id+1, urev+1
		entries[i], changes[i] = e, []any{d.place.Workspace, d.place.Generation, d.user, urev, Lost, e.Channel, d.by, d.at.UnixMicro(), e.ID}
	}
	if err := storeEntries(ctx, d.tx, entries...); err != nil {
		return nil, err
	}
	const columns = `workspace, generation, member, urev, kind, channel, author, at, entry`
	return entries, execSet(ctx, d.tx, columns, changes, `INSERT INTO user_changes (`+columns+`) SELECT * FROM input`)
}

// replaceNotices is like the function of that name, for one user and many channels.
func (d departure) replaceNotices(ctx context.Context, channels []Channel, entries []Entry) error {
	name := noticePrefix + string(d.user)
	args := []any{d.place.Workspace, d.place.Generation, name}
	err := d.tx.exec(ctx, `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3
		AND channel IN (`+placeholders(&args, channelIDs(channels))+`)`, args...)
	if err != nil {
		return err
	}
	var rows [][]any
	notified := map[bool]bool{} // by whether the channel was imported, which is all that the recipients depend on
	for i, e := range entries {
		imported := channels[i].Origin != ""
		if _, known := notified[imported]; !known {
			recipients, err := noticeRecipients(ctx, d.tx, e, channels[i], e.Subjects)
			if err != nil {
				return err
			}
			notified[imported] = len(recipients) > 0
		}
		if notified[imported] {
			rows = append(rows, []any{d.place.Workspace, d.place.Generation, name, e.Channel, encodeNotice(e, channels[i], chat.NoticeRemoved)})
		}
	}
	return addSettings(ctx, d.tx, rows)
}
