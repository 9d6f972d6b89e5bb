package directory_test

import (
	"slices"
	"testing"

	"parley/cell/directory"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func TestSessionLists_SaveQueriesAndAreNeverStale(t *testing.T) {
	cache, _, clock := cached(t, directory.CacheConfig{})
	ctx, rows := t.Context(), cache.Directory // its writes bypass the cache's invalidation
	// read opens a session, and returns the user's channels and the statements that later reads needed.
	read := func() ([]directory.Membership, uint64) {
		t.Helper()
		urev, _, err := cache.ListOf(ctx, place, "U1")
		testutil.Must(t, err)
		before, _ := rows.SQLiteStats()
		ms, err := cache.ChannelsOf(ctx, place, "U1")
		testutil.Must(t, err)
		if changes, err := cache.UserChanges(ctx, place, "U1", urev, 10); err != nil || len(changes) > 0 {
			t.Fatalf("changes after urev %d: %v, %v", urev, changes, err)
		}
		after, _ := rows.SQLiteStats()
		return ms, after - before
	}
	if ms, statements := read(); len(ms) != 0 || statements != 0 {
		t.Fatalf("channels %v, with %d statements", ms, statements)
	}
	joined, err := rows.AddMembers(ctx, place, "C1", []topology.UserID{"U1"}, "U1", clock.now())
	testutil.Must(t, err)
	if ms, _ := read(); len(ms) != 1 {
		t.Fatalf("channels after joining: %v", ms)
	}
	testutil.Must(t, rows.OutboxDone(ctx, joined, 2, 7))
	if ms, statements := read(); len(ms) != 1 || ms[0].JoinedSeq != 7 || statements != 0 {
		t.Fatalf("channels after the join was logged: %v, with %d statements", ms, statements)
	}
	_, err = rows.RemoveMember(ctx, place, "C1", "U1", "U1", clock.now())
	testutil.Must(t, err)
	if ms, err := cache.ChannelsOf(ctx, place, "U1"); err != nil || len(ms) != 0 {
		t.Errorf("channels after leaving: %v, %v", ms, err)
	}
}

func TestSessionLists_EqualTheRows(t *testing.T) {
	cache, _, clock := cached(t, directory.CacheConfig{})
	ctx := t.Context()
	joined, err := cache.AddMembers(ctx, place, "C1", []topology.UserID{"U1"}, "U1", clock.now())
	testutil.Must(t, err)
	for _, step := range []func() error{func() error { return nil }, func() error { return cache.OutboxDone(ctx, joined, 2, 7) }} {
		testutil.Must(t, step())
		want, err := cache.Directory.ChannelsOf(ctx, place, "U1")
		testutil.Must(t, err)
		users, channels, err := cache.PreloadSessions(ctx, place, []topology.UserID{"U1", "nobody"})
		if err != nil || len(users) != 1 || len(channels) != len(want) {
			t.Errorf("preloaded %v and %v: %v", users, channels, err)
		}
		if got, err := cache.ChannelsOf(ctx, place, "U1"); err != nil || !slices.Equal(got, want) {
			t.Errorf("list %v, want %v: %v", got, want, err)
		}
	}
}

func TestSessionLists_AllChannelsOfAddsClosedConversations(t *testing.T) {
	cache, _, clock := cached(t, directory.CacheConfig{})
	ctx, dm := t.Context(), topology.ChannelRef{Place: place, Channel: "A1"}
	check := func(channels int) {
		t.Helper()
		want, err := cache.Directory.AllChannelsOf(ctx, place, "U1")
		testutil.Must(t, err)
		if got, err := cache.AllChannelsOf(ctx, place, "U1"); err != nil || len(got) != channels || !slices.Equal(got, want) {
			t.Errorf("memberships %v, want the %d of %v: %v", got, channels, want, err)
		}
	}
	joined, err := cache.AddMembers(ctx, place, "C1", []topology.UserID{"U1"}, "U1", clock.now())
	testutil.Must(t, err)
	check(1)
	testutil.Must(t, cache.OutboxDone(ctx, joined, 2, 7))
	check(1)
	_, err = cache.CreateConversation(ctx, place, dm.Channel, "U1", nil)
	testutil.Must(t, err)
	check(2)
	_, err = cache.OpenConversation(ctx, dm, "U1", "U1")
	testutil.Must(t, err)
	check(2)
}
