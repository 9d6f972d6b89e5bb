package directory

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/internal/collect"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// A notice is a setting of its channel, named after its user. It is written in the transaction of the
// change that it reports, so a user who is offline cannot miss it.
const noticePrefix = "channel_notice."

// replaceNotices replaces the notices that the users have for the channel of e with one about e. The
// author of e gets none, and a change by a service token only deletes the earlier notices.
func replaceNotices(ctx context.Context, tx *txn, e Entry, row Channel, kind string, us []topology.UserID) error {
	notice := encodeNotice(e, row, kind)
	for part := range slices.Chunk(us, maxQueryValues) {
		args := []any{e.Place.Workspace, e.Place.Generation, row.ID}
		query := `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND channel = $3 AND name IN (` + placeholders(&args, noticeNames(part)) + `)`
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return err
		}
		recipients, err := noticeRecipients(ctx, tx, e, row, part)
		if err != nil {
			return err
		}
		if len(recipients) == 0 {
			continue
		}
		args = []any{e.Place.Workspace, e.Place.Generation, row.ID, notice}
		values := strings.ReplaceAll(placeholders(&args, noticeNames(recipients)), ", ", "), ($1, $2, $3, $4, ")
		if _, err := tx.ExecContext(ctx, `INSERT INTO settings (workspace, generation, channel, value, name) VALUES ($1, $2, $3, $4, `+values+`)`, args...); err != nil {
			return err
		}
	}
	return nil
}

func encodeNotice(e Entry, row Channel, kind string) string {
	return string(chat.Encode(chat.ChannelNotice{
		Kind: kind, ID: fmt.Sprintf("%016x-%s", e.At.UnixMicro(), row.ID), ChannelID: row.ID, ChannelName: row.Name,
		By: e.Author, TS: chat.Timestamp(e.At.UnixMicro()),
	}))
}

func noticeNames(us []topology.UserID) []string {
	names := make([]string, len(us))
	for i, u := range us {
		names[i] = noticePrefix + string(u)
	}
	return names
}

// noticeRecipients returns those of the users who get a notice about e. In an imported channel it omits
// the users who have never signed in, who would otherwise start with a notice for every channel.
func noticeRecipients(ctx context.Context, tx *txn, e Entry, row Channel, us []topology.UserID) ([]topology.UserID, error) {
	us = slices.DeleteFunc(slices.Clone(us), func(u topology.UserID) bool { return e.Author == "" || u == e.Author })
	if row.Origin == "" || len(us) == 0 {
		return us, nil
	}
	args := []any{e.Place.Workspace, e.Place.Generation}
	query := `SELECT id` + lookupClause(&args, us, `users`, `id`) + ` AND NOT (` + neverSignedIn + `)`
	return queryRows(ctx, tx, scanUserID, query, args...)
}

// noticesNamed selects the settings s with the name $3. The rows of a deleted channel remain until it is purged.
const noticesNamed = ` FROM settings s WHERE workspace = $1 AND generation = $2 AND name = $3
	AND (SELECT 1 FROM channels c WHERE c.workspace = $1 AND c.generation = $2 AND c.id = s.channel) IS NOT NULL`

func scanNotice(s scanner) (n chat.ChannelNotice, err error) {
	var value string
	if err := s.Scan(&value); err != nil {
		return n, err
	}
	err = json.Unmarshal([]byte(value), &n)
	return n, err
}

// ChannelNotices returns a user's notices, newest first. That is also the descending order of their IDs.
func (d *Directory) ChannelNotices(ctx context.Context, p topology.Place, u topology.UserID) ([]chat.ChannelNotice, error) {
	all, err := queryAll(ctx, d, scanNotice, `SELECT value`+noticesNamed, p.Workspace, p.Generation, noticePrefix+string(u))
	if err != nil {
		return nil, err
	}
	shared, hidden, err := d.sharedNotices(ctx, p, u)
	archived := collect.Set(collect.Map(shared, func(n chat.ChannelNotice) topology.ChannelID { return n.ChannelID }))
	all = slices.DeleteFunc(all, func(n chat.ChannelNotice) bool { return archived[n.ChannelID] })
	all = append(all, slices.DeleteFunc(shared, func(n chat.ChannelNotice) bool { return hidden[n.ID] })...)
	slices.SortFunc(all, func(a, b chat.ChannelNotice) int { return strings.Compare(b.ID, a.ID) })
	return all, err
}

// DismissNotices removes a user's notices with the given IDs. It keeps a newer notice for the same channel.
func (d *Directory) DismissNotices(ctx context.Context, p topology.Place, u topology.UserID, ids []string) error {
	own, dismissed := noticePrefix+string(u), dismissedPrefix+string(u)
	var keys []SettingKey
	for _, id := range filterStorable(ids) {
		if _, ch, _ := strings.Cut(id, "-"); ch != "" {
			for _, name := range []string{own, sharedNotice, dismissed} {
				keys = append(keys, SettingKey{name, topology.ChannelID(ch)})
			}
		}
	}
	return d.EditSettings(ctx, p, keys, func(values map[SettingKey]string) error {
		for k, value := range maps.Clone(values) {
			if k.Name == dismissed {
				continue
			}
			var n chat.ChannelNotice
			if err := json.Unmarshal([]byte(value), &n); err != nil {
				return err
			}
			if !slices.Contains(ids, n.ID) {
				continue
			}
			delete(values, SettingKey{own, k.Channel}) // a shared notice has hidden it
			if k.Name == sharedNotice {
				values[SettingKey{dismissed, k.Channel}] = n.ID
			}
		}
		return nil
	})
}
