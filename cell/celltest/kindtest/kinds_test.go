// Package kindtest_test takes every kind of change through history, a standby, a move, a backup
// and its restore, erasure and the consistency check.
package kindtest_test

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/copies/consistency"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/internal/ids"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

// secret is part of all message text that a case writes.
const secret = "swordfish"

// kindCase writes one kind of change to a channel of its own, in which ann has posted a message.
type kindCase struct {
	after change.Kind // a case that must run in the channel first
	write func(f fixture) error
	// effect reports whether the message in history shows the change. It is nil for a kind that does
	// not concern messages.
	effect func(m history.Message) bool
}

type fixture struct {
	*cell
	ref     topology.ChannelRef
	message change.Change
}

func cases() map[change.Kind]kindCase {
	amend := func(a channel.Amendment) func(fixture) error {
		return func(f fixture) error {
			a.Channel, a.Message, a.User = f.ref, f.message.ID, "ann"
			return errOf(f.Servers.Amend(f.t.Context(), a))
		}
	}
	setUp := func(fixture) error { return nil } // every channel begins with this kind
	return map[change.Kind]kindCase{
		change.Created: {write: setUp},
		change.Message: {write: setUp},
		change.Reply: {
			write: func(f fixture) error {
				ctx := f.t.Context()
				reply, err := f.Servers.Post(ctx, channel.Post{Channel: f.ref, Author: "bob", Root: f.message.ID, Text: secret + " <@ann>"})
				f.Must(err)
				f.Must(errOf(f.Servers.Post(ctx, channel.Post{Channel: f.ref, Author: "bob", Text: secret + " before a late broadcast"})))
				a := channel.Amendment{Channel: f.ref, Kind: change.Message, Message: reply.ID, User: "bob"}
				f.Must(errOf(f.Servers.Amend(ctx, a)))
				a.Kind, a.Text, a.Attach = change.Edited, reply.Text, &[]change.File{{ID: "F4", Name: secret + ".png"}}
				return errOf(f.Servers.Amend(ctx, a))
			},
			effect: func(m history.Message) bool { return m.ReplyCount == 1 },
		},
		change.Left: {write: func(f fixture) error {
			return errOf(f.Roster.Remove(f.t.Context(), f.ref.Place, f.ref.Channel, "bob", "ann"))
		}},
		change.Joined: {after: change.Left, write: func(f fixture) error {
			return errOf(f.Roster.Add(f.t.Context(), f.ref.Place, f.ref.Channel, []topology.UserID{"bob"}, "ann"))
		}},
		change.Updated: {write: func(f fixture) error {
			return errOf(f.Roster.Update(f.t.Context(), f.ref, "ann", func(ch directory.Channel) (directory.Channel, error) {
				ch.Topic = "another topic"
				return ch, nil
			}))
		}},
		change.Deleted:   {write: func(f fixture) error { return f.Roster.Delete(f.t.Context(), f.ref, 0, "ann") }},
		change.Forgotten: {}, // written only by a move from a trimmed log
		change.Edited: {
			write:  amend(channel.Amendment{Kind: change.Edited, Text: secret + ", edited", Remove: &[]string{"F1"}}),
			effect: func(m history.Message) bool { return strings.HasSuffix(m.Text, "edited") && m.Files[0].ID == "F2" },
		},
		change.MessageDeleted: {
			after: change.Edited, write: amend(channel.Amendment{Kind: change.MessageDeleted}),
			effect: func(m history.Message) bool { return m.DeletedRev != 0 && m.Text == "" },
		},
		change.Reacted: {
			write:  amend(channel.Amendment{Kind: change.Reacted, Emoji: "tada"}),
			effect: func(m history.Message) bool { return len(m.Reactions) == 1 },
		},
		change.Unreacted: {
			after: change.Reacted, write: amend(channel.Amendment{Kind: change.Unreacted, Emoji: "tada"}),
			effect: func(m history.Message) bool { return len(m.Reactions) == 0 },
		},
		change.Pinned: {
			write:  amend(channel.Amendment{Kind: change.Pinned}),
			effect: func(m history.Message) bool { return m.PinnedBy == "ann" },
		},
		change.Unpinned: {
			after: change.Pinned, write: amend(channel.Amendment{Kind: change.Unpinned}),
			effect: func(m history.Message) bool { return m.PinnedBy == "" },
		},
		change.PreviewRemoved: {
			write: amend(channel.Amendment{Kind: change.PreviewRemoved, Remove: &[]string{"0a1b2c3d"}}),
			effect: func(m history.Message) bool {
				return slices.Equal(m.RemovedPreviews, []string{"0a1b2c3d"}) && m.EditedRev == 0
			},
		},
		change.Expired: {
			after: change.Edited,
			write: func(f fixture) error {
				return errOf(f.Servers.Expire(f.t.Context(), channel.Expiration{Channel: f.ref, Before: f.message.TS + 1}))
			},
			effect: func(m history.Message) bool { return m.IsDeleted() && m.Text == "" },
		},
	}
}

func errOf[T any](_ T, err error) error { return err }

// declaredKinds returns the names of the constants in package change.
func declaredKinds(t *testing.T) map[change.Kind]string {
	t.Helper()
	source, err := os.ReadFile("../../change/kinds.go")
	testutil.Must(t, err)
	names := map[change.Kind]string{}
	for _, m := range regexp.MustCompile(`(?m)^\t(\w+) +(?:Kind +)?= (\d+)`).FindAllStringSubmatch(string(source), -1) {
		n, err := strconv.ParseUint(m[2], 10, 8)
		testutil.Must(t, err)
		if other := names[change.Kind(n)]; other != "" {
			t.Errorf("%s and %s have the same number", other, m[1])
		}
		names[change.Kind(n)] = m[1]
	}
	return names
}

func TestKinds_HaveARowAndACase(t *testing.T) {
	t.Parallel()
	names, all := declaredKinds(t), cases()
	for n := range 256 {
		k := change.Kind(n)
		c, hasCase := all[k]
		if declared, hasRow := names[k] != "", k.Event() != ""; declared != hasRow || declared != hasCase {
			t.Errorf("kind %d has the constant %q, a row in change/kinds.go: %t, and a case: %t; it needs all three", k, names[k], hasRow, hasCase)
		}
		if !hasCase {
			continue
		}
		if k.Amends() && c.effect == nil {
			t.Errorf("%s amends a message, but its case checks no effect", names[k])
		}
	}
}

// TestKinds_SurviveCopiesAndAreErased passes one workspace from cell to cell. The first standby
// receives each change as it is committed, and the second copies them, including the placeholders
// that the move from a trimmed log has written.
func TestKinds_SurviveCopiesAndAreErased(t *testing.T) {
	t.Parallel()
	c := newCell(t, celltest.NewCA(t), "eu-1")
	c.at = cellapi.Assignment{Workspace: topology.WorkspaceID(ids.New(ids.Workspace)), Slug: "acme", Name: "Acme", Primary: c.id, Epoch: 1, Generation: 1}
	c.AddWorkspace(c.place(), celltest.Users("ann", "bob")...)
	var want workspace
	copied := func(how string, to *cell, options ...cmp.Option) {
		t.Helper()
		got := to.verify("after " + how)
		// Whether a store has recorded the erasure of an earlier version depends on how it batched the edits. So does
		// whether an edit was superseded before its message was deleted.
		options = append(options, cmp.Comparer(func(a, b change.Flags) bool {
			if a&b&change.Redacted != 0 {
				a, b = a&^change.Superseded, b&^change.Superseded
			}
			return (a^b)&^change.ErasedEarlier == 0
		}))
		if diff := cmp.Diff(want, got, append(options, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(change.Change{}, "Confirmed"))...); diff != "" {
			t.Fatalf("the workspace differs after %s (-want +got):\n%s", how, diff)
		}
		c, want = to, got
	}
	copied("a failover", c.failOver(func() {
		c.writeCases()
		want = c.verify("in the first cell")
	}))
	copied("a move", c.move())
	backedUp := c
	copied("a restore", c.backUpAndRestore())
	backedUp.eraseAll(want)
	c.trimmed.Store(true)
	copied("a move from a trimmed log", c.move(), cmpopts.IgnoreFields(contents{}, "Log"), cmpopts.IgnoreFields(history.Message{}, "Amendments"))
	if want["Created"].Log[0].Kind != change.Forgotten {
		t.Error("the move from a trimmed log wrote no placeholder")
	}
	copied("a failover with placeholders", c.failOver(func() {}))
	copied("a restore with placeholders", c.backUpAndRestore())
	copied("a move with placeholders", c.move())
	c.eraseAll(want)
}

// writeCases runs each case in a channel that is named after its kind. It completes each step for
// all channels before the next, because history applies changes after a delay.
func (c *cell) writeCases() {
	c.t.Helper()
	ctx, all, names := c.t.Context(), cases(), declaredKinds(c.t)
	maps.DeleteFunc(all, func(_ change.Kind, kc kindCase) bool { return kc.write == nil })
	fixtures, before := map[change.Kind]fixture{}, map[change.Kind]contents{}
	for k, kc := range all {
		ref := topology.ChannelRef{Place: c.place(), Channel: topology.ChannelID(names[k])}
		row := directory.Channel{ID: ref.Channel, Name: strings.ToLower(names[k]), CreatedBy: "ann"}
		c.Must(errOf(c.Roster.Create(ctx, ref.Place, row, []topology.UserID{"ann", "bob"})))
		files := []change.File{{ID: "F1", Name: secret + ".txt"}, {ID: "F2", Name: secret + ".csv"}}
		m, err := c.Servers.Post(ctx, channel.Post{Channel: ref, Author: "ann", Text: secret + " <@bob>", Files: files})
		c.Must(err)
		if k == change.Edited || kc.after == change.Edited { // an import attaches a file, which must survive the edit that follows
			c.Must(errOf(c.Servers.Amend(ctx, channel.Amendment{
				Channel: ref, Kind: change.Edited, Message: m.ID, User: "ann", Text: m.Text, Admin: true, Erasure: true,
				ImportedTS: change.NotEdited, Attach: &[]change.File{{ID: "F3", Name: secret + ".pdf"}},
			})))
		}
		if fixtures[k] = (fixture{c, ref, m}); kc.after != 0 {
			c.Must(all[kc.after].write(fixtures[k]))
		}
	}
	for k, f := range fixtures {
		before[k] = c.read(f.ref.Channel)
		if err := all[k].write(f); err != nil {
			c.t.Fatalf("writing %s: %v", names[k], err)
		}
	}
	for k, f := range fixtures {
		after := c.read(f.ref.Channel)
		if effect := all[k].effect; effect != nil && (effect(before[k].Messages[0]) || !effect(after.Messages[0])) {
			c.t.Errorf("history does not show the effect of %s: %+v", names[k], after.Messages[0])
		}
		i := slices.IndexFunc(after.Log, func(e change.Change) bool { return e.Kind == k && e.Flags&change.Superseded == 0 })
		if i < 0 {
			c.t.Fatalf("the case for %s did not write that kind", names[k])
		}
		f.checkRow(after.Log[i])
	}
}

// checkRow compares the properties of a kind with a real change, and checks its client event.
func (f fixture) checkRow(e change.Change) {
	f.t.Helper()
	name := f.ref.Channel
	if hasText := strings.Contains(string(e.Append(nil)), secret); hasText != (e.TextOf() != 0) {
		f.t.Errorf("%s has message text: %t, but TextOf returns %d", name, hasText, e.TextOf())
	}
	if hasTarget := e.Target != nil && e.Expiry == nil; hasTarget != e.Kind.Amends() {
		f.t.Errorf("%s has a target: %t, but Amends returns %t", name, hasTarget, e.Kind.Amends())
	}
	if hasMembers := len(e.Subjects) > 0 && !e.Kind.ChangesText(); hasMembers != e.Kind.ChangesMembers() {
		f.t.Errorf("%s has members: %t, but ChangesMembers returns %t", name, hasMembers, e.Kind.ChangesMembers())
	}
	if e.Kind == change.Deleted { // the channel can no longer be read
		return
	}
	events, err := f.Servers.Changes(f.t.Context(), f.ref, e.Rev-1, 1)
	if f.Must(err); strings.Contains(string(events[0].Payload), `"unknown"`) {
		f.t.Errorf("%s has no client event: %s", name, events[0].Payload)
	}
}

// contents is what a cell stores for one channel.
type contents struct {
	Topic    string
	Members  []topology.UserID
	Log      []change.Change
	Messages []history.Message // each is followed by its replies
	Indexes  [history.LastIndex + 1][]history.IndexEntry
	Bound    change.Bound
}

type workspace map[topology.ChannelID]contents

// read waits until history has applied a channel's log, and reads both from the stores.
func (c *cell) read(id topology.ChannelID) (out contents) {
	c.t.Helper()
	ctx, ref, store := c.t.Context(), topology.ChannelRef{Place: c.place(), Channel: id}, c.DB.History()
	rows, err := c.DB.Log().Tail(ctx, ref, 1, 100)
	c.Must(err)
	testutil.Eventually(c.t, fmt.Sprint("history has applied the log of ", id), func() bool {
		mark, err := store.Mark(ctx, ref)
		c.Must(err)
		out.Bound = mark.Expired
		return int(mark.Applied) >= len(rows)
	})
	rows, err = c.DB.Log().Tail(ctx, ref, 1, 100) // now with deleted text erased
	c.Must(err)
	for _, row := range rows {
		e, err := change.Decode(row.Blob)
		c.Must(err)
		out.Log = append(out.Log, e)
	}
	page, err := store.Page(ctx, ref, history.PageQuery{Forward: true, Limit: 100})
	c.Must(err)
	for _, m := range page {
		replies, err := store.Thread(ctx, ref, m.Seq, 0, 100)
		c.Must(err)
		out.Messages = append(append(out.Messages, m), replies...)
	}
	for i := history.Index(1); i <= history.LastIndex; i++ {
		out.Indexes[i], err = store.Index(ctx, ref, i, 0, 100)
		c.Must(err)
	}
	return out
}

// verify waits until the consistency check passes, and returns the workspace's contents.
func (c *cell) verify(when string) workspace {
	c.t.Helper()
	ctx, out := c.t.Context(), workspace{}
	channels, err := c.Rows.AllChannels(ctx, c.place(), "", 1000)
	c.Must(err)
	for _, ch := range channels {
		read := c.read(ch.ID)
		read.Topic = ch.Topic
		read.Members, err = c.Rows.Members(ctx, c.place(), ch.ID, "", 100)
		c.Must(err)
		out[ch.ID] = read
	}
	var report consistency.Report
	testutil.Retry(c.t, func() error {
		report, err = consistency.Compare(ctx, c.stores, nil)
		if c.Must(err); report.Differ == 0 && report.Channels == len(channels) {
			return nil
		}
		err := fmt.Errorf("the consistency check fails %s: %+v", when, report)
		if slices.ContainsFunc(report.Differences, func(d consistency.Difference) bool {
			return d.Store == consistency.InLog || d.Store == consistency.InHistory
		}) {
			c.t.Fatal(err)
		}
		return err // the event log and the workers may lag
	})
	if _, exists := out["Deleted"]; exists || !slices.ContainsFunc(report.Waiting, func(w consistency.Waiting) bool { return w.Channel == "Deleted" }) {
		c.t.Fatalf("%s, the deleted channel exists or has no pending purge: %+v", when, report.Waiting)
	}
	return out
}

// eraseAll deletes every message, a copy only through its reply, and checks that no store retains its text.
func (c *cell) eraseAll(w workspace) {
	c.t.Helper()
	for id, ch := range w {
		for _, m := range slices.Backward(ch.Messages) {
			if ref := (topology.ChannelRef{Place: c.place(), Channel: id}); !m.IsDeleted() && m.Target == nil {
				c.Must(errOf(c.Servers.Amend(c.t.Context(), channel.Amendment{Channel: ref, Kind: change.MessageDeleted, Message: m.ID, User: "ann", Admin: true})))
			}
		}
	}
	for id, ch := range c.verify("after the deletion of all messages") {
		if stored := fmt.Sprintf("%+v", ch); strings.Contains(stored, secret) {
			c.t.Errorf("channel %s retains deleted text: %s", id, stored)
		}
	}
}
