package kindtest_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/copies/consistency"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// A restore appends its own change for each later one that has removed content. The stores must agree with that log.
func TestRestore_RepeatsWhatHasRemovedContent(t *testing.T) {
	t.Parallel()
	c, ctx := newErasureCell(t), t.Context()
	c.Must(errOf(c.Cache.PutUsers(ctx, c.place(), []directory.User{{ID: "ann", Name: "ann"}})))
	fixtures, names := map[change.Kind]fixture{}, declaredKinds(t)
	for _, k := range []change.Kind{change.Edited, change.MessageDeleted, change.PreviewRemoved, change.Expired} {
		ref := topology.ChannelRef{Place: c.place(), Channel: topology.ChannelID(names[k])}
		row := directory.Channel{ID: ref.Channel, Name: strings.ToLower(names[k]), CreatedBy: "ann"}
		c.Must(errOf(c.Roster.Create(ctx, ref.Place, row, []topology.UserID{"ann", "bob"})))
		files := []change.File{{ID: "F1", Name: "one.txt"}, {ID: "F2", Name: "two.csv"}}
		m, err := c.Servers.Post(ctx, channel.Post{Channel: ref, Author: "ann", Text: "first <@bob>", Files: files})
		c.Must(err)
		fixtures[k] = fixture{c, ref, m}
	}
	before := c.backUp()
	for _, k := range slices.Sorted(maps.Keys(fixtures)) {
		c.Must(cases()[k].write(fixtures[k]))
	}

	to := c.restore(before, c.backUp())
	describe := func(m history.Message) string {
		return fmt.Sprint(m.IsDeleted(), m.Text, m.Rich, m.Mentions, change.FileIDs(m.Files), m.RemovedPreviews)
	}
	for k, f := range fixtures {
		got, want := to.read(f.ref.Channel).Messages[0], c.read(f.ref.Channel).Messages[0]
		if !cases()[k].effect(got) || describe(got) != describe(want) {
			t.Errorf("after %s, the restored message is %s, want %s", names[k], describe(got), describe(want))
		}
	}
	testutil.Retry(t, func() error {
		report, err := consistency.Compare(ctx, to.stores, nil)
		if c.Must(err); report.Differ > 0 {
			return fmt.Errorf("the restored stores differ: %+v", report.Differences)
		}
		return nil
	})
}

func TestRestore_RepeatsEditsWithoutTheirLaterFiles(t *testing.T) {
	t.Parallel()
	c, ctx := newErasureCell(t), t.Context()
	ref := topology.ChannelRef{Place: c.place(), Channel: "files"}
	c.Must(errOf(c.Roster.Create(ctx, ref.Place, directory.Channel{ID: ref.Channel, Name: "files", CreatedBy: "bob"}, []topology.UserID{"bob"})))
	edit := func(m change.Change, text string, attach topology.FileID, remove ...string) {
		c.Must(errOf(c.Servers.Amend(ctx, channel.Amendment{
			Channel: ref, Kind: change.Edited, Message: m.ID, User: "bob", Text: text, Attach: &[]change.File{{ID: attach}}, Remove: &remove,
		})))
	}
	kept, err := c.Servers.Post(ctx, channel.Post{Channel: ref, Author: "bob", Text: secret})
	c.Must(err)
	replaced, err := c.Servers.Post(ctx, channel.Post{Channel: ref, Author: "bob", Files: []change.File{{ID: "F1"}}})
	c.Must(err)
	edit(kept, secret, "F2")
	before := c.backUp()
	edit(kept, "edited", "F3")
	edit(kept, "edited", "F4", "F3")
	edit(replaced, "", "F5", "F1")

	got := c.restore(before, c.backUp()).read(ref.Channel).Messages
	if got[0].Text != "edited" || fmt.Sprint(change.FileIDs(got[0].Files)) != "[F2]" || !got[1].IsDeleted() {
		t.Errorf("the restored messages are %+v", got)
	}
}
