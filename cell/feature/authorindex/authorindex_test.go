package authorindex_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/cell/store/history"
	"parley/cell/store/msglog"
	"parley/cell/store/readstate"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

var (
	place   = topology.Place{Workspace: "W1", Generation: 1}
	general = topology.ChannelRef{Place: place, Channel: "general"}
)

// testLog counts the rows that it returns, and lacks those up to dropped.
type testLog struct {
	msglog.Store

	dropped topology.Rev
	rows    atomic.Int64
}

func (l *testLog) Tail(ctx context.Context, ch topology.ChannelRef, from topology.Rev, limit int) ([]msglog.Row, error) {
	if from <= l.dropped {
		return nil, nil
	}
	rows, err := l.Store.Tail(ctx, ch, from, limit)
	l.rows.Add(int64(len(rows)))
	return rows, err
}

// testRecords counts the records that it stores and the bytes that it returns. It fails writes once writesLeft is used up.
type testRecords struct {
	readstate.RecordStore

	writesLeft, written, bytesRead atomic.Int64
}

func (s *testRecords) PutRecords(ctx context.Context, rs []readstate.Record) error {
	if s.writesLeft.Add(-1) < 0 {
		return errors.New("injected failure")
	}
	s.written.Add(int64(len(rs)))
	return s.RecordStore.PutRecords(ctx, rs)
}

func (s *testRecords) Records(ctx context.Context, qs []readstate.Query) ([][]readstate.Record, error) {
	found, err := s.RecordStore.Records(ctx, qs)
	for _, r := range slices.Concat(found...) {
		s.bytesRead.Add(int64(len(r.Value)))
	}
	return found, err
}

type fixture struct {
	*celltest.Cell

	t       *testing.T
	index   *authorindex.Index
	log     *testLog
	records *testRecords
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Cell: celltest.New(t, celltest.Config{}), t: t}
	f.StartServer("cs")
	f.AddWorkspace(place, celltest.Users("ann", "bob")...)
	f.index, f.log, f.records = f.AuthorIndex(), &testLog{Store: f.DB.Log()}, &testRecords{RecordStore: f.DB.ReadState()}
	f.index.Messages, f.index.Records = f.log, f.records
	f.records.writesLeft.Store(1000)
	_, err := f.Roster.Create(t.Context(), place, directory.Channel{ID: general.Channel, Name: "general", CreatedBy: "bob"}, []topology.UserID{"ann", "bob"})
	f.Must(err)
	return f
}

func (f *fixture) post(p channel.Post) topology.MessageID {
	f.t.Helper()
	p.Channel = general
	c, err := f.Servers.Post(f.t.Context(), p)
	f.Must(err)
	return c.ID
}

func (f *fixture) amend(a channel.Amendment) {
	f.t.Helper()
	a.Channel = general
	_, err := f.Servers.Amend(f.t.Context(), a)
	f.Must(err)
}

// importMessages creates a channel with n messages of 500 users. The second half is one thread, and ann has written every 100th.
func (f *fixture) importMessages(n int) topology.ChannelRef {
	f.t.Helper()
	im := channel.Import{Channel: topology.ChannelRef{Place: place, Channel: "old"}}
	_, err := f.Roster.Create(f.t.Context(), place, directory.Channel{ID: "old", Name: "old", Importing: true, ImportDigest: "d"}, nil)
	f.Must(err)
	users := make([]topology.UserID, 500)
	for i := range users {
		users[i] = topology.UserID(fmt.Sprint("user", i))
	}
	_, err = f.Cache.PutUsers(f.t.Context(), place, celltest.Users(users...))
	f.Must(err)
	for i := 1; i <= n; i++ {
		m := channel.Imported{Author: users[i%len(users)], TS: int64(i), Text: "other"}
		if i%100 == 0 {
			m.Author, m.Text = "ann", "own"
		}
		if i > n/2 {
			m.Root = 100
		}
		if im.Messages = append(im.Messages, m); i%500 == 0 {
			_, err := f.Servers.Import(f.t.Context(), im)
			f.Must(err)
			im.From, im.Messages = uint64(i), nil
		}
	}
	return im.Channel
}

// read returns the texts of the messages that a reader of ann's selection gets, one per request.
func (f *fixture) read(ch topology.ChannelRef, within time.Duration) (texts []string) {
	f.t.Helper()
	ctx := f.t.Context()
	_, selected, err := f.index.First(ctx, place, "ann", []topology.ChannelID{ch.Channel}, time.Now().Add(within))
	f.Must(err)
	for q, ok := selected.Roots(0, 1); ok; q, ok = selected.Roots(q.After+1, 1) {
		roots, err := f.Servers.Page(ctx, ch, q)
		if f.Must(err); len(roots) == 0 {
			break
		}
		texts = append(texts, roots[0].Text)
		for after, n := selected.Replies(roots[0].Seq, 0, 1); n > 0 && uint64(after) < roots[0].ReplyCount; after, n = selected.Replies(roots[0].Seq, after+1, 1) {
			replies, err := f.Servers.Thread(ctx, ch, roots[0].ID, after, n)
			f.Must(err)
			texts = append(texts, replies[0].Text)
		}
	}
	return texts
}

func (f *fixture) want(ch topology.ChannelRef, want ...string) {
	f.t.Helper()
	if got := f.read(ch, time.Hour); !slices.Equal(got, want) {
		f.t.Errorf("the selection has %d messages, want %d: %.200q", len(got), len(want), got[:min(len(got), 20)])
	}
}

func (f *fixture) head(ch topology.ChannelRef) topology.Rev {
	f.t.Helper()
	heads, err := f.Servers.Heads(f.t.Context(), []topology.ChannelRef{ch})
	f.Must(err)
	return heads[0].Rev
}

func TestFirst_SelectsWhatConcernsTheUser(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"log", "history"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			old := f.post(channel.Post{Author: "bob", Text: "old"})
			f.post(channel.Post{Author: "bob", Text: "other <@ann> | <@bob|Bob>"})
			f.post(channel.Post{Author: "ann", Text: "own"})
			f.want(general, "own")

			root := f.post(channel.Post{Author: "bob", Text: "root"})
			f.post(channel.Post{Author: "bob", Text: "other reply", Root: root})
			f.post(channel.Post{Author: "ann", Text: "own reply", Root: root})
			f.post(channel.Post{Author: "bob", Text: "broadcast", Root: root, Broadcast: true})
			copies, err := f.Servers.Page(t.Context(), general, history.PageQuery{Limit: 1})
			f.Must(err)
			f.amend(channel.Amendment{Kind: change.Reacted, User: "ann", Message: copies[0].ID, Emoji: "tada"})
			f.amend(channel.Amendment{Kind: change.Reacted, User: "ann", Message: old, Emoji: "tada"})
			f.post(channel.Post{Author: "bob", Text: "rich", Rich: `{"text":"\u003c@ann|Ann\u003e"}`})
			f.amend(channel.Amendment{Kind: change.Edited, User: "bob", Message: f.post(channel.Post{Author: "bob", Text: "x"}), Text: "<@ann|Ann>"})
			if source == "history" {
				f.log.dropped = f.head(general) - 1
			}
			all := []string{"old", "own", "root", "own reply", "broadcast", "rich", "<@ann|Ann>"}
			f.want(general, all...)

			f.post(channel.Post{Author: "ann", Text: "later"})
			f.want(general, append(all, "later")...)
		})
	}
}

func TestFirst_ReadsAndWritesLittleInALargeChannel(t *testing.T) {
	t.Parallel()
	const n = 10_000
	f := newFixture(t)
	ch := f.importMessages(n)
	f.want(ch, slices.Repeat([]string{"own"}, n/100)...)
	if written := f.records.written.Load(); written > n/100 {
		t.Errorf("indexing %d messages wrote %d records", n, written)
	}
	f.log.rows.Store(0)
	f.records.bytesRead.Store(0)
	f.want(ch, slices.Repeat([]string{"own"}, n/100)...)
	if rows, bytes := f.log.rows.Load(), f.records.bytesRead.Load(); rows > 0 || bytes > n {
		t.Errorf("a repeated lookup read %d changes and %d bytes of the index", rows, bytes)
	}
}

func TestFirst_IsCompleteAfterAnInterruption(t *testing.T) {
	t.Parallel()
	const n = 10_000
	for _, source := range []string{"log", "history"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			ch := f.importMessages(n)
			if source == "history" {
				f.log.dropped = n / 2
			}
			for _, writes := range []int64{0, 1, 3} {
				f.records.writesLeft.Store(writes)
				_, selected, err := f.index.First(t.Context(), place, "ann", []topology.ChannelID{ch.Channel}, time.Now().Add(time.Hour))
				if q, _ := selected.Roots(0, 50); err != nil || q.After != 0 || q.Limit != 50 {
					t.Errorf("after %d writes, the selection starts with %+v (%v), want all messages", writes, q, err)
				}
			}
			f.records.writesLeft.Store(1000)
			f.want(ch, slices.Repeat([]string{"own"}, n/100)...)
		})
	}
}

// forgetfulRecords has lost everything but the states, as after a loss of its data in the middle of an update.
type forgetfulRecords struct{ readstate.RecordStore }

func (s forgetfulRecords) PutRecords(ctx context.Context, rs []readstate.Record) error {
	return s.RecordStore.PutRecords(ctx, slices.DeleteFunc(rs, func(r readstate.Record) bool { return r.Item != "state" }))
}

func TestFirst_SelectsAllIfEntriesWereLost(t *testing.T) {
	t.Parallel()
	const n = 1000
	f := newFixture(t)
	f.index.Records = forgetfulRecords{f.records}
	if got := f.read(f.importMessages(n), time.Hour); len(got) != n {
		t.Errorf("the selection has %d of %d messages", len(got), n)
	}
}

func TestFirst_SelectsAllAfterTheDeadline(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(channel.Post{Author: "bob", Text: "other"})
	f.post(channel.Post{Author: "ann", Text: "own"})
	if got := f.read(general, -time.Second); !slices.Equal(got, []string{"other", "own"}) {
		t.Errorf("the selection has %q", got)
	}
}

func TestFirst_IndexesANewTimelineAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(channel.Post{Author: "ann", Text: "own"})
	f.want(general, "own")
	results, err := f.Cache.Assign(t.Context(), "eu-1", []cellapi.AssignmentOrder{
		{Workspace: place.Workspace, Version: 1, Primary: "eu-1", Epoch: 1, Generation: place.Generation, Timeline: 1},
	})
	f.Must(err)
	f.Must(results[0].Err)
	f.log.rows.Store(0)
	f.want(general, "own")
	f.want(general, "own")
	if rows := f.log.rows.Load(); rows != int64(f.head(general)) {
		t.Errorf("two lookups read %d changes, want each of %d once", rows, f.head(general))
	}
}

func TestJob_LeavesLookupsNothingToIndex(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(channel.Post{Author: "bob", Text: "other"})
	f.post(channel.Post{Author: "ann", Text: "own"})
	testutil.Eventually(t, "history has the posts", func() bool {
		checkpoint, err := f.DB.History().Mark(t.Context(), general)
		return err == nil && checkpoint.Applied == f.head(general)
	})
	job := authorindex.Job{Index: f.index, History: f.DB.History(), Log: f.Log}
	f.Must(job.Pass(t.Context()))
	f.log.rows.Store(0)
	f.records.written.Store(0)
	f.Must(job.Pass(t.Context()))
	if f.want(general, "own"); f.log.rows.Load() > 0 || f.records.written.Load() > 0 {
		t.Errorf("another pass and a lookup read %d changes and wrote %d records", f.log.rows.Load(), f.records.written.Load())
	}
}
