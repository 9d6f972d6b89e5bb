package readstatetest

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/change"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func saved(item string, version uint64, value string) readstate.Record {
	return readstate.Record{User: ann(), Channel: "C1", Kind: readstate.KindSaved, Item: item, Version: version, Value: value}
}

func allSaved() readstate.Query { return readstate.Query{User: ann(), Kind: readstate.KindSaved} }

func putRecords(t *testing.T, s readstate.Store, rs ...readstate.Record) {
	t.Helper()
	if err := s.PutRecords(t.Context(), rs); err != nil {
		t.Errorf("PutRecords: %v", err)
	}
}

func wantRecords(t *testing.T, s readstate.Store, q readstate.Query, want ...readstate.Record) {
	t.Helper()
	got, err := s.Records(t.Context(), []readstate.Query{q})
	if d := cmp.Diff([][]readstate.Record{want}, got, cmpopts.EquateEmpty()); err != nil || d != "" {
		t.Errorf("Records(%+v): %v (-want +got):\n%s", q, err, d)
	}
}

func recordsMergeInAnyOrder(t *testing.T, in Instance) {
	t.Helper()
	ascending := []readstate.Record{saved("", 0, ""), saved("", 1, "z"), saved("", 256, ""), saved("", 256, "B"), saved("", 256, "a"), saved("", 256, "a\x00\xff"), saved("", 1<<63, "")}
	var want []readstate.Record
	for i, a := range ascending {
		for j, b := range ascending {
			winner := ascending[max(i, j)]
			for _, perCall := range []int{1, 2} {
				winner.Item = strconv.Itoa(1000 - 1 - len(want))
				a.Item, b.Item = winner.Item, winner.Item
				for rs := range slices.Chunk([]readstate.Record{a, b}, perCall) {
					putRecords(t, in.Store(), rs...)
				}
				want = append(want, winner)
			}
		}
	}
	wantRecords(t, in.Store(), allSaved(), want...)
	testutil.Must(t, in.Crash())
	wantRecords(t, in.Store(), allSaved(), want...)
}

func concurrentRecordsThenCrash(t *testing.T, in Instance) {
	t.Helper()
	var writers sync.WaitGroup
	for version := range uint64(32) {
		writers.Go(func() { putRecords(t, in.Store(), saved("a", version, "v")) })
	}
	writers.Wait()
	testutil.Must(t, in.Crash())
	wantRecords(t, in.Store(), allSaved(), saved("a", 31, "v"))
}

func invalidRecords(t *testing.T, in Instance) {
	t.Helper()
	largest := saved(strings.Repeat("~", readstate.ItemBytesMax), 1, strings.Repeat("v", readstate.ValueBytesMax))
	for i, r := range []readstate.Record{
		saved("", 1, ""), saved("a\x00", 1, ""), saved("é", 1, ""), saved(largest.Item+"a", 1, ""), saved("a", 1, largest.Value+"v"),
		{User: readstate.Everyone(ann().Place), Kind: readstate.KindMention, Item: "no channel"},
	} {
		if err := in.Store().PutRecords(t.Context(), []readstate.Record{saved("valid", 1, ""), r}); !problem.Is(err, problem.Invalid) {
			t.Errorf("record %d: got %v, want Invalid", i, err)
		}
	}
	putRecords(t, in.Store(), largest)
	wantRecords(t, in.Store(), allSaved(), largest)
}

func recordRanges(t *testing.T, in Instance) {
	t.Helper()
	a, ab, b, c := saved("a", 9, "1"), saved("ab", 1, "2"), saved("b", 1, ""), saved("c", 1, "4")
	b.Channel, c.Channel = "C2", ""
	putRecords(t, in.Store(), b, ab, c, a)
	q := allSaved()
	wantRecords(t, in.Store(), q, c, b, ab, a)
	wantRecords(t, in.Store(), q.WithPrefix("a"), ab, a)
	q.From, q.Before = "ab", "c"
	wantRecords(t, in.Store(), q, b, ab)
	q.Limit = 1
	wantRecords(t, in.Store(), q, b)
	q.From = "d"
	wantRecords(t, in.Store(), q)

	var qs []readstate.Query // a driver may read a large call in another way
	var want [][]readstate.Record
	for range 10 {
		q = allSaved()
		qs = append(qs, q.WithItem("d"), q.WithItem("c"), q.WithPrefix("a"), q.WithItem("a"), q.WithItem("aa"), q.WithPrefix("A"), q)
		want = append(want, [][]readstate.Record{nil, {c}, {ab, a}, {a}, nil, nil, {c, b, ab, a}}...)
	}
	if got, err := in.Store().Records(t.Context(), qs); err != nil || !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("a call with %d queries returned %v (%v), want %v", len(qs), got, err, want)
	}
}

func recordOwnersAreIsolated(t *testing.T, in Instance) {
	t.Helper()
	rs := slices.Repeat([]readstate.Record{saved("a", 1, "")}, 7)
	rs[1].User.ID = "C1"
	rs[2].User.Generation++
	rs[3].User.Workspace += "2"
	rs[4].Kind = readstate.KindThreadRead
	rs[5].User.ID = change.MentionAll
	rs[6].User.ID, rs[6].Channel = change.MentionAll, "C2"
	qs, want := make([]readstate.Query, len(rs)), make([][]readstate.Record, len(rs))
	for i, r := range rs {
		rs[i].Value = strconv.Itoa(i)
		qs[i], want[i] = readstate.Query{User: r.User, Channel: r.Channel, Kind: r.Kind}, rs[i:i+1]
	}
	putRecords(t, in.Store(), rs...)
	testutil.Must(t, in.Crash())
	const copies = 100 // more queries than a driver sends in one command
	got, err := in.Store().Records(t.Context(), slices.Repeat(qs, copies))
	if d := cmp.Diff(slices.Repeat(want, copies), got); err != nil || d != "" {
		t.Errorf("Records: %v (-want +got):\n%s", err, d)
	}
}

func listAndAmendMentions(t *testing.T, in Instance) {
	t.Helper()
	s, ref := in.Store(), topology.ChannelRef{Place: ann().Place, Channel: "C1"}
	amend := func(rev, target topology.Rev, mentions ...topology.UserID) readstate.Record {
		return readstate.AmendedMentions(ref, &change.Change{Rev: rev, Target: &change.Target{Rev: target}, Mentions: mentions})
	}
	putRecords(t, s, amend(9, 3, "other"), amend(8, 3, ann().ID), amend(10, 4), amend(11, 4, change.MentionAll))
	mention(t, s,
		readstate.Mention{User: ann(), Channel: "C1", Seq: 2, Rev: 3, Author: "bob"},
		readstate.Mention{User: ann(), Channel: "C1", Seq: 2, Rev: 4, Reply: true, Author: "bob"})
	got, err := readstate.CurrentMentions(t.Context(), s, ann(), froms{"C1": {}, "C2": {}})
	if d := cmp.Diff(map[topology.ChannelID][]readstate.MentionAt{"C1": {{Seq: 2, Rev: 4, Reply: true}}}, got); err != nil || d != "" {
		t.Errorf("CurrentMentions: %v (-want +got):\n%s", err, d)
	}
}

// RunFeed tests the contract of readstate.Feed. s is an empty store whose writes f reports.
func RunFeed(t *testing.T, s readstate.Store, f readstate.Feed) {
	t.Helper()
	since := func(token string, wantKnown bool, want ...readstate.Record) string {
		t.Helper()
		got, known, next, err := f.RecordsSince(t.Context(), ann().Place, token)
		if err != nil || known != wantKnown || !slices.Equal(got, want) {
			t.Fatalf("RecordsSince = %d records, %v, %v; want %v, %v", len(got), known, err, want, wantKnown)
		}
		return next
	}
	putRecords(t, s, saved("before", 1, "v"))
	first := since("", false)
	written, derived, elsewhere := saved("a", 1, "v"), saved("b", 1, "v"), saved("c", 1, "v")
	derived.Kind = readstate.KindMention
	elsewhere.User.Generation++
	putRecords(t, s, written, derived, elsewhere)
	since(first, true, written)
	token := since(since(first, true, written), true)

	overflow := make([]readstate.Record, 10_001)
	for i := range overflow {
		overflow[i] = saved(strconv.Itoa(i), 1, "v")
	}
	putRecords(t, s, overflow...)
	since(since(token, false), true)
	since("unknown", false)
}
