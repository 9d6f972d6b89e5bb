package directory

import (
	"context"
	"encoding/json"
	"slices"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// settingBookmarks holds a channel's bookmarks as JSON. The channel's row and log have only their
// version, which keeps channel lists small and leaves no removed link in the log.
const settingBookmarks = "bookmarks"

// BookmarksEdit returns a channel's new bookmarks, or an error that rejects the change. It runs inside
// the transaction, possibly more than once, and may modify current.
type BookmarksEdit func(row Channel, current []chat.Bookmark) ([]chat.Bookmark, error)

// Bookmarks returns a channel's bookmarks, oldest first.
func (d *Directory) Bookmarks(ctx context.Context, ref topology.ChannelRef) ([]chat.Bookmark, error) {
	value, err := d.Setting(ctx, ref.Place, SettingKey{settingBookmarks, ref.Channel})
	if err != nil {
		return nil, err
	}
	return decodeBookmarks(value)
}

func decodeBookmarks(value string) ([]chat.Bookmark, error) {
	list := []chat.Bookmark{}
	if value == "" {
		return list, nil
	}
	err := json.Unmarshal([]byte(value), &list)
	return list, err
}

// EditBookmarks changes a channel's bookmarks and returns them. If they differ, it adds an update of the
// channel to the outbox, which the caller should apply.
func (c *Cache) EditBookmarks(ctx context.Context, ref topology.ChannelRef, by topology.UserID, edit BookmarksEdit) (list []chat.Bookmark, err error) {
	err = c.tx(ctx, func(tx *txn) (err error) {
		list, err = editBookmarks(ctx, tx, ref, by, edit)
		return err
	})
	c.invalidateAfter(err, channelChanged(ref.Place, ref.Channel))
	return list, err
}

func editBookmarks(ctx context.Context, tx *txn, ref topology.ChannelRef, by topology.UserID, edit BookmarksEdit) ([]chat.Bookmark, error) {
	old, err := lockChannel(ctx, tx, ref.Place, ref.Channel, "bookmarks")
	if err != nil {
		return nil, err
	}
	if old.Archived {
		return nil, problem.New(problem.Conflict, "cannot change the bookmarks of an archived channel; unarchive it first")
	}
	key := SettingKey{settingBookmarks, ref.Channel}
	stored, err := queryRows(ctx, tx, scanSetting, `SELECT name, channel, value FROM settings`+whereSetting, ref.Workspace, ref.Generation, key.Name, key.Channel)
	if err != nil {
		return nil, err
	}
	current, err := decodeBookmarks(settingsOf(stored)[key])
	if err != nil {
		return nil, err
	}
	list, err := edit(old, slices.Clone(current))
	if err != nil || slices.Equal(list, current) {
		return list, err
	}
	row, value := old, ""
	if row.BookmarksVersion = 0; len(list) > 0 { // the clock keeps a version from repeating after 0
		row.BookmarksVersion, value = max(old.BookmarksVersion+1, tx.now().UnixMicro()), string(chat.Encode(list))
	}
	if err := replaceSetting(ctx, tx, ref.Place, key, value); err != nil {
		return nil, err
	}
	_, err = storeSettings(ctx, tx, ref, by, old, row)
	return list, err
}
