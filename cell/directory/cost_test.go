package directory_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/celltest/migrated"
	"parley/cell/directory"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// skewedRows returns statements that fill the workspace W1 with n users, channels and audit entries. C0 has every user.
// U1 is also in the last four channels, and the oldest entries of the audit log are the only ones of their kind.
func skewedRows(n int) []string {
	numbers := fmt.Sprintf(`WITH RECURSIVE numbers (i) AS (SELECT CAST(0 AS BIGINT) UNION ALL SELECT i + 1 FROM numbers WHERE i < %d) `, n-1)
	const members = `INSERT INTO members (workspace, generation, channel, member, joined_seq, joined_rev) `
	return []string{
		numbers + `INSERT INTO users (workspace, generation, id, name, display_name, admin, folded, indexed_generation)
			SELECT 'W1', 1, 'U' || i, 'user' || i, 'Zoë ' || (i * 7919 % 10007), 0, 'user' || i, 1 FROM numbers`,
		numbers + fmt.Sprintf(`INSERT INTO channels (workspace, generation, id, number, name, normalized, topic, private, importing, import_digest, created_by, created_ts, members)
			SELECT 'W1', 1, 'C' || i, i + 1, 'c' || i, 'c' || i, '', 0, 0, '', 'U0', 7, CASE WHEN i = 0 THEN %d ELSE 1 END FROM numbers`, n),
		numbers + members + `SELECT 'W1', 1, 'C0', 'U' || i, 0, 1 FROM numbers`,
		numbers + members + fmt.Sprintf(`SELECT 'W1', 1, 'C' || i, CASE WHEN i >= %d THEN 'U1' ELSE 'U2' END, 0, 1 FROM numbers WHERE i > 0`, n-4),
		numbers + fmt.Sprintf(`INSERT INTO audit_log (workspace, generation, id, ts, actor, action, target, detail, address)
			SELECT 'W1', 1, i + 1, %d, 'U' || i, CASE i WHEN 0 THEN 'bot.create' WHEN 1 THEN 'bot.revoke' WHEN 2 THEN 'user.erase' ELSE 'user.create' END,
			'U' || i, '', '' FROM numbers`, time.Now().UnixMicro()),
	}
}

// pageOperations returns operations on skewedRows whose cost must not depend on n. Each returns its number of results.
func pageOperations(ctx context.Context, d *directory.Directory) map[string]func() (int, error) {
	users := func(q directory.UserQuery) func() (int, error) {
		q.Limit = 10
		return func() (int, error) { page, err := d.SortedUsers(ctx, place, q); return len(page), err }
	}
	channels := func(u topology.UserID, f directory.ChannelFilter) func() (int, error) {
		return func() (int, error) { page, err := d.FindChannels(ctx, place, u, f, "", 10); return len(page), err }
	}
	audit := func(f directory.AuditFilter) func() (int, error) {
		return func() (int, error) { page, err := d.AuditLog(ctx, place, f, 0, 10); return len(page), err }
	}
	archive := func(archived bool) error {
		_, _, err := d.UpdateChannel(ctx, topology.ChannelRef{Place: place, Channel: "C0"}, "U0", func(row directory.Channel) (directory.Channel, error) {
			row.Archived = archived
			return row, nil
		})
		return err
	}
	return map[string]func() (int, error){
		"users":                      users(directory.UserQuery{}),
		"users after a cursor":       users(directory.UserQuery{After: "zoe 8"}),
		"users with a common word":   users(directory.UserQuery{Text: "zoe"}),
		"members of a large channel": users(directory.UserQuery{Channel: "C0"}),
		"members of a small channel": users(directory.UserQuery{Channel: "C1"}),
		"users whom a guest sees":    users(directory.UserQuery{Guest: "U1"}),
		"own channels":               channels("U1", directory.ChannelFilter{Mine: true}),
		"another user's channels":    channels("U0", directory.ChannelFilter{Member: "U1"}),
		"audit by actor":             audit(directory.AuditFilter{Actor: "U3"}),
		"audit by target":            audit(directory.AuditFilter{Target: "U3"}),
		"audit by action":            audit(directory.AuditFilter{Action: "user.erase"}),
		"audit by a rare noun":       audit(directory.AuditFilter{Action: "bot"}),
		"audit by a common noun":     audit(directory.AuditFilter{Action: "user"}),
		"archive and unarchive": func() (int, error) {
			if err := archive(true); err != nil {
				return 0, err
			}
			notices, err := d.ChannelNotices(ctx, place, "U1")
			return len(notices), cmp.Or(err, archive(false))
		},
	}
}

func TestSQLite_PagesDoNotCostMoreInALargeWorkspace(t *testing.T) {
	pagesRead := func(n int) map[string]uint64 {
		d, _ := openFrom(t, releasedSchema, time.Now, skewedRows(n)...)
		read := func() uint64 { _, pages := d.SQLiteStats(); return pages.Hits + pages.Misses }
		out := map[string]uint64{}
		for name, run := range pageOperations(t.Context(), d) {
			for range 2 { // the first run also loads the schema
				before := read()
				if results, err := run(); results == 0 || err != nil {
					t.Fatalf("%s with %d users: %d results, %v", name, n, results, err)
				}
				out[name] = read() - before
			}
		}
		return out
	}
	small, large := pagesRead(150), pagesRead(6000)
	for name := range small {
		if t.Logf("%s: %d and %d pages", name, small[name], large[name]); large[name] > 3*small[name] {
			t.Errorf("%s reads %d pages in the large workspace, and %d in the small one", name, large[name], small[name])
		}
	}
}

func TestSQLite_AUserLeavesManyChannelsInBatches(t *testing.T) {
	const channels = 1200 // U2 is in all but four
	d, _ := openFrom(t, releasedSchema, time.Now, skewedRows(channels)...)
	before, _ := d.SQLiteStats()
	_, changed, err := d.SetRole(t.Context(), place, directory.RoleChange{User: "U2", Role: chat.RoleGuest, Channels: []topology.ChannelID{"C0"}, By: "U0"})
	testutil.Must(t, err)
	// SQLite inserts one outbox entry, one change of the user's list and one notice per channel.
	if after, _ := d.SQLiteStats(); len(changed) != channels-5 || after-before > 3*channels+50 {
		t.Errorf("leaving %d channels took %d statements", len(changed), after-before)
	}
}

func TestCache_ConcurrentCompletionsShareATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, d := t.Context(), migrated.Open(t, time.Now)
		testutil.Must(t, d.Exec(ctx, `INSERT INTO workspaces (id, epoch, generation, state, slug, name) VALUES ('W1', 1, 1, 'open', 'one', 'One')`))
		_, err := d.PutUsers(ctx, place, []directory.User{{ID: "U1", Name: "ann"}})
		testutil.Must(t, err)
		entries := make([]directory.Entry, 20)
		for i := range entries {
			row := directory.Channel{ID: topology.ChannelID(fmt.Sprint("C", i)), Name: fmt.Sprint("c", i)}
			_, entries[i], err = d.CreateChannel(ctx, place, row, []topology.UserID{"U1"})
			testutil.Must(t, err)
		}
		c, release := directory.NewCache(d, directory.CacheConfig{}), make(chan struct{})
		before, err := d.Writes(ctx, place.Workspace)
		testutil.Must(t, err)
		var all sync.WaitGroup
		all.Go(func() {
			testutil.Must(t, directory.Update(ctx, c, place, func(*directory.Tx) error { <-release; return nil }))
		})
		synctest.Wait()
		for _, e := range entries {
			all.Go(func() { testutil.Must(t, c.OutboxDone(ctx, e, 3, 2)) })
		}
		synctest.Wait()
		close(release)
		all.Wait()
		if after, err := d.Writes(ctx, place.Workspace); after-before != 3 || err != nil {
			t.Errorf("%d transactions, %v; want the one that blocked, the first caller's, and one for the others", after-before, err)
		}
		memberships, err := d.ChannelsOf(ctx, place, "U1")
		pending, pendingErr := d.OutboxOfPlace(ctx, place)
		if cmp.Or(err, pendingErr) != nil || pending || slices.ContainsFunc(memberships, func(m directory.Membership) bool { return m.JoinedRev != 3 }) {
			t.Errorf("memberships %v, %v; pending entries: %t, %v", memberships, err, pending, pendingErr)
		}
	})
}
