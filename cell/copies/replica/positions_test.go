package replica_test

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"sync"
	"testing"

	"parley/cell/celltest"
	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/store/readstate"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// addUsers adds n users to the workspace. Their IDs are as long as real ones.
func addUsers(tb testing.TB, c *celltest.Cell, n int) []topology.UserID {
	tb.Helper()
	ids := make([]topology.UserID, n)
	for i := range ids {
		ids[i] = topology.UserID(fmt.Sprintf("u%026d", i))
	}
	for part := range slices.Chunk(ids, 500) {
		_, err := c.Cache.PutUsers(tb.Context(), here, celltest.Users(part...))
		c.Must(err)
	}
	return ids
}

// markRead gives each user a read position in that many channels.
func markRead(tb testing.TB, s readstate.Store, users []topology.UserID, channels int, seq topology.Seq) {
	tb.Helper()
	var us []readstate.Update
	for _, u := range users {
		for i := range channels {
			us = append(us, readstate.Update{
				User: readstate.User{Place: here, ID: u}, Channel: topology.ChannelID(fmt.Sprintf("C%026d", i)),
				Position: readstate.Position{Seq: seq, Message: "01J8ZB5V3G000000010000000B"},
			})
		}
	}
	_, err := readstate.PutPositions(tb.Context(), s, us)
	testutil.Must(tb, err)
}

// wantRead checks that the copy at p has what markRead wrote.
func wantRead(tb testing.TB, s readstate.Store, p topology.Place, users []topology.UserID, channels int, seq topology.Seq) {
	tb.Helper()
	for _, u := range users {
		all, err := s.Marks(tb.Context(), readstate.User{Place: p, ID: u})
		n := 0
		for _, m := range all {
			if m.Seq == seq {
				n++
			}
		}
		if err != nil || n != channels {
			tb.Fatalf("user %s has %d positions at seq %d (%v), want %d", u, n, seq, err, channels)
		}
	}
}

// holdRequests delays the requests for one part of the workspace until release is called.
func (c *cell) holdRequests(part string) (release func()) {
	released := make(chan struct{})
	c.serveWith(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if path.Base(r.URL.Path) == part {
			<-released
		}
		next.ServeHTTP(w, r)
	})
	release = sync.OnceFunc(func() { close(released) })
	c.t.Cleanup(release)
	return release
}

// noDeadline ignores the deadline of an estimate's sample, which a slow machine would miss.
type noDeadline struct{ *replica.Readers }

func (s noDeadline) MarksOf(ctx context.Context, users []readstate.User) ([]map[topology.ChannelID]readstate.Position, error) {
	return s.Readers.MarksOf(context.WithoutCancel(ctx), users)
}

func (s noDeadline) Records(ctx context.Context, qs []readstate.Query) ([][]readstate.Record, error) {
	return s.Readers.Records(context.WithoutCancel(ctx), qs)
}

func TestEstimateAndProgress_CountRowsAndReadState(t *testing.T) {
	t.Parallel()
	const users, channels = 250, 110 // more than one page
	from, to, copyTo := pair(t)
	ids := addUsers(t, from.Cell, users)
	_, err := from.Roster.Create(t.Context(), here, directory.Channel{ID: "all", Name: "all", CreatedBy: ids[0]}, ids)
	from.Must(err)
	markRead(t, from.marks, ids, channels, 1)
	from.order("lend", 7)
	release := from.holdRequests(cellapi.CopyRows)
	var before cellapi.CopyProgress
	testutil.Eventually(t, "the progress has its totals", func() bool {
		before = copyTo(cellapi.CopyUnder)
		return before.RowsBehind > 0
	})
	release()
	after, size := copyTo(cellapi.CopyOnce), from.order(cellapi.StepSize, 0).Size
	wantRead(t, to.marks, there, ids, channels, 1)
	if after.ReadState != users*channels || after.Rows < 2*users || after.RowsBehind+after.ReadStateBehind != 0 {
		t.Errorf("progress after the first pass = %+v", after)
	}
	for what, n := range map[string]struct{ estimated, copied int64 }{
		"rows": {size.Rows, after.Rows}, "read state": {size.ReadState, after.ReadState}, "bytes": {size.Bytes, after.Bytes},
		"remaining rows": {before.RowsBehind, after.Rows}, "remaining read state": {before.ReadStateBehind, after.ReadState},
		"remaining changes": {before.Behind, after.Changes},
	} {
		if n.estimated < n.copied*8/10 || n.estimated > n.copied*12/10 {
			t.Errorf("%s: estimated %d, but copied %d", what, n.estimated, n.copied)
		}
	}
}
