package historytest

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// amendedLog returns a log in which message 1 and its reply are edited, reacted to and pinned.
// Message 2 is pinned and unpinned. The last two changes delete the reply and message 1.
func amendedLog() []change.Change {
	root := change.NewID(1, 7, 1, 0)
	cs := []change.Change{
		{Rev: 1, Kind: change.Message, Seq: 1, ID: root, Author: "ann", Text: "first", ClientMsgID: "k"},
		{Rev: 2, Kind: change.Reply, Seq: 1, ID: change.NewID(1, 7, 0, 2), Root: root, Author: "ann", Text: "first"},
		{Rev: 3, Kind: change.Message, Seq: 2, ID: change.NewID(1, 7, 2, 0), Author: "ann", Text: "other"},
	}
	add := func(target int, more ...change.Change) {
		for _, c := range more {
			c.Rev, c.Target = cs[len(cs)-1].Rev+1, cs[target].AsTarget()
			cs = append(cs, c)
		}
	}
	for target := range 2 {
		add(target, []change.Change{
			{Kind: change.Edited, Text: "second"},
			{Kind: change.Edited, Text: "final"},
			{Kind: change.Reacted, Emoji: "tada", Author: "cid"},
			{Kind: change.Reacted, Emoji: "tada", Author: "bob"},
			{Kind: change.Reacted, Emoji: "tada", Author: "ann"},
			{Kind: change.Unreacted, Emoji: "tada", Author: "bob"},
			{Kind: change.Pinned, Author: "bob"},
		}...)
	}
	add(2, change.Change{Kind: change.Pinned, Author: "bob"}, change.Change{Kind: change.Unpinned, Author: "ann"})
	add(1, change.Change{Kind: change.MessageDeleted, Flags: change.WasPinned})
	add(0, change.Change{Kind: change.MessageDeleted, Flags: change.WasPinned})
	return cs
}

func mustGetAt(t testutil.TB, s history.Store, at history.Position) history.Message {
	t.Helper()
	m, err := history.GetAt(context.Background(), s, general(), at)
	testutil.Mustf(t, err, "message at %+v", at)
	return m
}

func wantIndex(t testutil.TB, s history.Store, index history.Index, after uint64, limit int, want ...history.IndexEntry) {
	t.Helper()
	if got, err := s.Index(context.Background(), general(), index, after, limit); err != nil || !slices.Equal(got, want) {
		t.Errorf("index %d after %d: %v, %v; want %v", index, after, got, err, want)
	}
}

func amendments(t *testing.T, in Instance) {
	t.Helper()
	s, cs := in.Store(), amendedLog()
	message, reply := history.IndexEntry{Number: 1, Seq: 1}, history.IndexEntry{Number: 2, Root: 1, Seq: 1}
	apply(t, s, history.Batch{Channel: general(), Changes: cs[:8]}, history.Batch{Channel: general(), Changes: cs[:len(cs)-2]})
	for _, e := range []history.IndexEntry{message, reply} {
		m := mustGetAt(t, s, e.Position)
		if m.Text != "final" || m.PinnedBy != "bob" || !cmp.Equal(m.Reactions, []history.Reaction{{Emoji: "tada", Users: []topology.UserID{"cid", "ann"}}}) {
			t.Errorf("amended message: %+v", m)
		}
	}
	page, err := s.Page(t.Context(), general(), history.PageQuery{Forward: true, Limit: 2})
	if err != nil || len(page) != 2 || page[0].Text != "final" || page[1].Text != "other" || page[1].PinnedBy != "" {
		t.Errorf("Page: %+v, %v", page, err)
	}
	wantIndex(t, s, history.PinIndex, 0, 10, message, reply)
	wantIndex(t, s, history.PinIndex, 0, 1, message)
	wantIndex(t, s, history.PinIndex, 1, 10, reply)

	apply(t, s, history.Batch{Channel: general(), Changes: cs})
	testutil.Must(t, s.SetEmitted(t.Context(), general(), 1))
	testutil.Must(t, in.Crash())
	s = in.Store()
	apply(t, s, history.Batch{Channel: general(), Changes: cs})
	if m := mustGetAt(t, s, message.Position); !m.IsDeleted() || m.Text != "" || m.Reactions != nil || m.ReplyCount != 1 || m.DeletedReplies != 1 {
		t.Errorf("deleted message: %+v", m)
	}
	wantIndex(t, s, history.PinIndex, 0, 10)
	wantIndex(t, s, history.DeletedIndex, 0, 10, message)
	if n := checkpoint(t, s, general()).Deleted; n != 1 {
		t.Errorf("the checkpoint counts %d deleted messages, want 1", n)
	}
}

func lateBroadcast(t *testing.T, in Instance) {
	t.Helper()
	cs := amendedLog()[:3]
	cs = append(cs, change.Change{
		Rev: 4, Kind: change.Message, Seq: 3, ID: change.NewID(1, 7, 3, 0), Author: "ann", Text: "first",
		Flags: change.Broadcast, Target: cs[1].AsTarget(), CopiedVersion: 2,
	})
	s := in.Store()
	apply(t, s, history.Batch{Channel: general(), Changes: cs})
	if reply := mustGetAt(t, s, history.Position{Root: 1, Seq: 1}); reply.LateCopySeq != 3 || reply.Text != "first" {
		t.Errorf("the reply: %+v", reply)
	}
	if m := mustGetAt(t, s, history.Position{Seq: 3}); !m.IsLateBroadcast() || m.Target.ID != cs[1].ID {
		t.Errorf("its broadcast: %+v", m)
	}
}

func tombstones(t *testing.T, in Instance) {
	t.Helper()
	s, cs := in.Store(), amendedLog()
	apply(t, s, history.Batch{Channel: general(), Changes: cs[:4]})
	b := history.Batch{Channel: general(), Changes: cs[4:]}
	for range 2 { // the plan is the same after the batch was applied
		e, err := history.PlanErasure(t.Context(), s, b)
		if err != nil || !slices.Equal(e.Revs, []topology.Rev{2, 11, 12, 1, 4, 5}) || len(e.Tombstones) != 2 {
			t.Fatalf("PlanErasure: %+v, %v", e, err)
		}
		for i := range e.Tombstones { // reads hide deleted text anyway, so mark the new bodies
			body := cs[1-i].WithoutText()
			body.Author = "replaced"
			e.Tombstones[i].Value = body.Append(nil)
		}
		b.Tombstones = e.Tombstones
		apply(t, s, b)
	}
	for _, p := range b.Tombstones {
		if m := mustGetAt(t, s, history.Position{Root: p.Root, Seq: p.Seq}); m.Author != "replaced" {
			t.Errorf("the body was not replaced: %+v", m)
		}
	}
}

func tombstonesWithoutChanges(t *testing.T, in Instance) {
	t.Helper()
	s, cs := in.Store(), amendedLog()
	apply(t, s, history.Batch{Channel: general(), Changes: cs[:5]})
	early, err := history.PlanEarlierEdits(t.Context(), s, general(), []change.Revision{{Edit: cs[3]}, {Edit: cs[4]}})
	if err != nil || len(early.Tombstones) != 1 || !bytes.Contains(early.Tombstones[0].Value, []byte(cs[4].Text)) {
		t.Fatalf("PlanEarlierEdits: %+v, %v", early, err)
	}
	body := cs[0]
	body.Author = "replaced" // reads hide the text of an edited body anyway
	early.Tombstones[0].Value = body.Append(nil)
	apply(t, s, early)
	if m := mustGetAt(t, s, history.Position{Seq: body.Seq}); m.Author != "replaced" {
		t.Errorf("the body was not replaced: %+v", m)
	}

	rest := history.Batch{Channel: general(), Changes: cs[5:]}
	body.Author = "deleted"
	rest.Tombstones = []history.Part{{Seq: body.Seq, Name: history.Body, Rev: cs[len(cs)-1].Rev, Value: body.Append(nil)}}
	apply(t, s, rest)
	err = s.Apply(t.Context(), []history.Batch{early})
	if m := mustGetAt(t, s, history.Position{Seq: body.Seq}); m.Author != "deleted" || err != nil && !problem.Is(err, problem.Conflict) {
		t.Errorf("an outdated plan: got %+v, %v", m, err)
	}
}
