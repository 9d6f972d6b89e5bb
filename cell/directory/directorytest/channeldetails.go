//nolint:thelper // these are test bodies, so failures should report their own lines
package directorytest

import (
	"fmt"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// bookmarksAndConversion checks that bookmarks, a conversion and the workspace's name reach another cell.
func bookmarksAndConversion(t *testing.T, w *fixture) {
	c := newTwoCells(t, w)
	w.channel(t, c.src, "Cplans", "U1")
	ref, list := topology.ChannelRef{Place: c.src, Channel: "Cplans"}, []chat.Bookmark{{ID: "1", Title: "Plan", URL: "https://example.com"}}
	_, err := directory.NewCache(c.d, directory.CacheConfig{}).EditBookmarks(bg(), ref, "U1", func(directory.Channel, []chat.Bookmark) ([]chat.Bookmark, error) { return list, nil })
	want(t, "EditBookmarks", nil, err)
	row, _, err := c.d.UpdateChannel(bg(), ref, "U1", func(row directory.Channel) (directory.Channel, error) {
		row.Private = true
		return row, nil
	})
	want(t, "UpdateChannel", []any{true, nil}, []any{row.BookmarksVersion > 0, err})
	want(t, "SetWorkspaceName", nil, c.d.SetWorkspaceName(bg(), c.src, "Renamed"))
	copyAll(t, c.d, c.src, c.other, c.dst, c.claim)

	ref.Place = c.dst
	copied, err := c.other.Channel(bg(), c.dst, "Cplans")
	want(t, "copied row", []any{row, nil}, []any{copied, err})
	got, err := c.other.Bookmarks(bg(), ref)
	want(t, "copied bookmarks", []any{list, nil}, []any{got, err})
	converted, err := c.other.ConvertedChannels(bg(), c.dst)
	want(t, "converted channels", []any{[]topology.ChannelID{"Cplans"}, nil}, []any{converted, err})
	public, err := c.other.PublicChannels(bg(), c.dst, 10)
	want(t, "PublicChannels", nil, err)
	for _, ch := range public {
		other, err := c.other.Channel(bg(), c.dst, ch)
		want(t, "a public channel", []any{false, nil}, []any{other.Private, err})
	}
	name, err := c.other.WorkspaceName(bg(), directory.Workspace{ID: c.dst.Workspace, Generation: c.dst.Generation, Name: "Original"})
	want(t, "copied name", []any{"Renamed", nil}, []any{name, err})
}

// wantNotices checks the kinds of a user's notices, and returns their IDs.
func (w *fixture) wantNotices(t *testing.T, u topology.UserID, kinds ...string) (ids []string) {
	t.Helper()
	notices, err := w.Directory().ChannelNotices(bg(), w.place, u)
	var got []string
	for _, n := range notices {
		got, ids = append(got, n.Kind), append(ids, n.ID)
	}
	want(t, "notices of "+string(u), []any{kinds, nil}, []any{got, err})
	return ids
}

// archive makes U1 archive or unarchive C1.
func (w *fixture) archive(t *testing.T, archived bool) {
	t.Helper()
	_, _, err := w.Directory().UpdateChannel(bg(), topology.ChannelRef{Place: w.place, Channel: "C1"}, "U1", func(row directory.Channel) (directory.Channel, error) {
		row.Archived = archived
		return row, nil
	})
	want(t, "UpdateChannel", nil, err)
}

func channelNotices(t *testing.T, w *fixture) {
	d := w.Directory()
	w.addUsers(t, w.place, "U1", "U2", "U3")
	w.channel(t, w.place, "C1", "U1")
	_, err := d.AddMembers(bg(), w.place, "C1", []topology.UserID{"U2", "U3"}, "U1", time.Unix(1, 0))
	want(t, "AddMembers", nil, err)
	added := w.wantNotices(t, "U2", chat.NoticeAdded)
	_, err = d.RemoveMember(bg(), w.place, "C1", "U2", "U1", time.Unix(2, 0))
	want(t, "RemoveMember", nil, err)
	want(t, "dismissing a replaced notice", nil, d.DismissNotices(bg(), w.place, "U2", added))
	w.archive(t, true)
	w.wantNotices(t, "U1")
	w.wantNotices(t, "U3", chat.NoticeArchived)
	w.archive(t, false)
	w.wantNotices(t, "U3")
	want(t, "DismissNotices", nil, d.DismissNotices(bg(), w.place, "U2", w.wantNotices(t, "U2", chat.NoticeRemoved)))
	w.wantNotices(t, "U2")

	_, _, err = d.CreateChannel(bg(), w.place, directory.Channel{ID: "C2", Name: "imported", Origin: "slack:T/C"}, nil)
	want(t, "CreateChannel", nil, err)
	_, err = d.AddMembers(bg(), w.place, "C2", []topology.UserID{"U2"}, "U1", time.Unix(3, 0))
	want(t, "AddMembers", nil, err)
	w.wantNotices(t, "U2") // has never signed in
}

// sharedArchiveNotices archives a channel whose members are too many to get a notice each.
func sharedArchiveNotices(t *testing.T, w *fixture) {
	d, users := w.Directory(), make([]topology.UserID, 510)
	for i := range users {
		users[i] = topology.UserID(fmt.Sprint("U", i))
	}
	w.addUsers(t, w.place, users...)
	w.addUsers(t, w.place, "Uother")
	w.channel(t, w.place, "C1", "U1")
	_, err := d.AddMembers(bg(), w.place, "C1", users, "U1", time.Unix(1, 0))
	want(t, "AddMembers", nil, err)
	w.archive(t, true)
	for _, u := range users[2:] {
		w.wantNotices(t, u, chat.NoticeArchived)
	}
	w.wantNotices(t, "U1")
	w.wantNotices(t, "Uother")
	want(t, "DismissNotices", nil, d.DismissNotices(bg(), w.place, "U4", w.wantNotices(t, "U4", chat.NoticeArchived)))
	w.wantNotices(t, "U4")
	w.wantNotices(t, "U2", chat.NoticeArchived)
	_, err = d.RemoveMember(bg(), w.place, "C1", "U2", "U1", time.Unix(2, 0))
	want(t, "RemoveMember", nil, err)
	w.wantNotices(t, "U2", chat.NoticeRemoved)
	w.archive(t, false)
	w.wantNotices(t, "U4")
	w.wantNotices(t, "U3", chat.NoticeAdded)
	w.archive(t, true)
	w.wantNotices(t, "U3", chat.NoticeArchived)
}

// leavingManyChannels checks that each channel that a new guest leaves gets its own entry, urev and notice.
func leavingManyChannels(t *testing.T, w *fixture) {
	d, channels := w.Directory(), []topology.ChannelID{"C1", "C2", "C3", "C4"}
	w.addUsers(t, w.place, "U1", "U2")
	for _, ch := range channels {
		want(t, "OutboxDone", nil, d.OutboxDone(bg(), w.channel(t, w.place, ch, "U1", "U2"), 1, 0))
	}
	_, changed, err := d.SetRole(bg(), w.place, directory.RoleChange{User: "U2", Role: chat.RoleGuest, Channels: channels[:1], By: "U1"})
	want(t, "SetRole", []any{channels[1:], nil}, []any{changed, err})
	changes, err := d.UserChanges(bg(), w.place, "U2", 4, 10)
	want(t, "UserChanges", []any{3, nil}, []any{len(changes), err})
	pending, err := d.OutboxPending(bg(), 0, 10)
	want(t, "OutboxPending", []any{3, nil}, []any{len(pending), err})
	for i, ch := range changed {
		members, err := d.MemberCount(bg(), w.place, ch)
		want(t, "changes of "+string(ch), []any{topology.URev(5 + i), ch, ch, 1, nil},
			[]any{changes[i].URev, changes[i].Channel, pending[i].Channel, members, err})
	}
	w.checkUser(t, w.place, "U2", "C1")
	w.wantNotices(t, "U2", chat.NoticeRemoved, chat.NoticeRemoved, chat.NoticeRemoved)
}

func sortedUsers(t *testing.T, w *fixture) {
	d := w.Directory()
	_, err := d.PutUsers(bg(), w.place, []directory.User{
		{ID: "U1", Name: "a", DisplayName: "Zoe"},
		{ID: "U2", Name: "z", DisplayName: "Émile Roy"},
		{ID: "U3", Name: "fay", Guest: true},
		{ID: "U4", Name: "dan", Inactive: true},
		{ID: "U5", Name: "y", DisplayName: "ann", Profile: directory.Profile{Title: "Designer"}},
	})
	want(t, "PutUsers", nil, err)
	w.channel(t, w.place, "C1", "U1", "U3", "U4")
	for q, expected := range map[directory.UserQuery]string{
		{}:                "U5U2U3U1",
		{Channel: "C1"}:   "U4U3U1",
		{Guest: "U3"}:     "U3U1",
		{Text: "roy EMI"}: "U2",
		{Text: "design"}:  "U5",
		{Text: "nobody"}:  "",
	} {
		var got string
		for q.Limit = 2; ; {
			page, err := d.SortedUsers(bg(), w.place, q)
			if want(t, "SortedUsers", nil, err); len(page) == 0 {
				break
			}
			for _, u := range page {
				got, q.After = got+string(u.ID), u.SortKey()
			}
		}
		want(t, "users", expected, got)
	}
}
