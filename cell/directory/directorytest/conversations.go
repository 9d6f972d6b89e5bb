package directorytest

import (
	"slices"
	"strconv"
	"sync"
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

func conversationsAreUnique(t *testing.T, w *fixture) {
	t.Helper()
	us := []topology.UserID{"U1", "U2", "U3", "U4", "U5", "U6", "U7", "U8", "U9", "U10"}
	w.addUsers(t, w.place, us...)
	rows := make([]directory.Channel, 9)
	var all sync.WaitGroup
	for i := range rows {
		all.Go(func() {
			var err error
			rows[i], err = w.Directory().CreateConversation(bg(), w.place, topology.ChannelID("D"+strconv.Itoa(i)), us[i], us[:9])
			want(t, "CreateConversation", nil, err)
		})
	}
	all.Wait()
	want(t, "distinct conversations", 1, len(slices.Compact(rows)))
	_, err := w.Directory().CreateConversation(bg(), w.place, "D10", "U1", us)
	wantKind(t, "ten members", err, problem.Invalid)
	listed, err := w.Directory().ListChannels(bg(), w.place, "U1", true, "", 10)
	want(t, "listed channels", []any{0, nil}, []any{len(listed), err})
}

func conversationsOpenAndClose(t *testing.T, w *fixture) {
	t.Helper()
	w.addUsers(t, w.place, "U1", "U2")
	_, err := w.Directory().CreateConversation(bg(), w.place, "D1", "U1", []topology.UserID{"U2"})
	want(t, "CreateConversation", nil, err)
	open := func(u topology.UserID, changed ...topology.UserID) {
		got, err := w.Directory().OpenConversation(bg(), topology.ChannelRef{Place: w.place, Channel: "D1"}, u, "U1")
		want(t, "opened for", []any{changed, nil}, []any{got, err})
	}
	begin := func() []directory.Closing {
		begun, err := w.Directory().BeginClose(bg(), w.place, "U2", []topology.ChannelID{"D1", "D2"})
		if err != nil || len(begun) != 1 {
			t.Fatalf("BeginClose: %v, %v", begun, err)
		}
		return []directory.Closing{{Conversation: begun[0], Rev: 5, Seq: 3}}
	}
	finish := func(cs []directory.Closing, stillOpen int) {
		want(t, "FinishClose", nil, w.Directory().FinishClose(bg(), w.place, "U2", "U2", cs))
		ms, err := w.Directory().ChannelsOf(bg(), w.place, "U2")
		want(t, "open memberships", []any{stillOpen, nil}, []any{len(ms), err})
		ms, err = w.Directory().AllChannelsOf(bg(), w.place, "U2")
		want(t, "all memberships", []any{1, nil}, []any{len(ms), err})
		page, err := w.Directory().Conversations(bg(), w.place, "U2", false, "", 10)
		want(t, "conversations", []any{1, nil}, []any{len(page), err})
	}
	open("U1", "U1")
	open("", "U2")
	canceled := begin()
	open("")
	current := begin()
	finish(canceled, 1)
	finish(current, 0)
	finish(current, 0)
	open("", "U2")
	changes, err := w.Directory().UserChanges(bg(), w.place, "U2", 1, 10)
	want(t, "UserChanges", nil, err)
	want(t, "changes", []directory.UserChange{
		{URev: 2, Kind: directory.Lost, Channel: "D1", By: "U2", At: start.UnixMicro(), Direct: true, ClosedRev: 5},
		{URev: 3, Kind: directory.Gained, Channel: "D1", By: "U1", At: start.UnixMicro(), Direct: true, OpenRev: 5},
	}, changes)
}

func channelSettings(t *testing.T, w *fixture) {
	t.Helper()
	w.addUsers(t, w.place, "U1")
	w.channel(t, w.place, "C1", "U1")
	w.channel(t, w.place, "C2", "U1")
	update := func(ch topology.ChannelID, name string) (directory.Channel, directory.Entry, error) {
		return w.Directory().UpdateChannel(bg(), topology.ChannelRef{Place: w.place, Channel: ch}, "U1", func(c directory.Channel) (directory.Channel, error) {
			c.Name, c.Default, c.Announcement, c.Posters = name, true, true, "U1"
			return c, nil
		})
	}
	row, e, err := update("C1", "cafe\u0301")
	want(t, "UpdateChannel", nil, err)
	got, err := w.Directory().Channel(bg(), w.place, "C1")
	want(t, "blocked while the entry is pending", []any{true, nil}, []any{got.Blocked, err})
	want(t, "OutboxDone", nil, w.Directory().OutboxDone(bg(), e, 2, 0))
	got, err = w.Directory().Channel(bg(), w.place, "C1")
	want(t, "row", []any{row, nil}, []any{got, err})
	got, err = w.Directory().ChannelByName(bg(), w.place, "caf\u00e9")
	want(t, "row by its composed name", []any{row, nil}, []any{got, err})
	if none, err := w.Directory().FindChannels(bg(), w.place, "U1", directory.ChannelFilter{Name: "f", Member: "Unone"}, "", 10); err != nil || len(none) > 0 {
		t.Errorf("the channels of an unknown user are %+v, %v", none, err)
	}
	found, err := w.Directory().FindChannels(bg(), w.place, "U1", directory.ChannelFilter{Name: "f\u00e9"}, "", 10)
	want(t, "rows by a part of the name", []any{1, nil}, []any{len(found), err})
	_, e, err = update("C1", "cafe\u0301")
	want(t, "entry of a repeated update", []any{uint64(0), nil}, []any{e.ID, err})
	_, _, err = update("C2", "caf\u00e9")
	wantKind(t, "an equivalent name", err, problem.Conflict)
	w.addUsers(t, w.place, "U2")
	ms, err := w.Directory().ChannelsOf(bg(), w.place, "U2")
	want(t, "default channels of a new user", []any{1, nil}, []any{len(ms), err})
}
