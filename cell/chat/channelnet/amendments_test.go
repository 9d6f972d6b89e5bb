package channelnet_test

import (
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func TestAmendments_CrossProcessesIntact(t *testing.T) {
	t.Parallel()
	c, ctx := newCell(t), t.Context()
	owner, gateway := c.start("owner", "cs-1"), c.start("gateway")
	ref := gateway.channels(1)[0]
	root, err := gateway.cluster.Post(ctx, channel.Post{Channel: ref, Author: "U1", Text: "root"})
	testutil.Must(t, err)
	reply, err := gateway.cluster.Post(ctx, channel.Post{Channel: ref, Author: "U1", Text: "reply", Root: root.ID, Broadcast: true})
	testutil.Must(t, err)
	for kind, id := range map[change.Kind]topology.MessageID{change.Edited: root.ID, change.Reacted: root.ID, change.Pinned: root.ID, change.MessageDeleted: reply.ID} {
		out, err := gateway.cluster.Amend(ctx, channel.Amendment{Channel: ref, Kind: kind, Message: id, User: "U1", Text: "new", Emoji: "tada"})
		if err != nil || !out.Changed || out.Rev <= reply.Rev {
			t.Fatalf("kind %d: %+v, %v", kind, out, err)
		}
	}
	read := func(p *process) []any {
		page, err1 := p.cluster.Page(ctx, ref, history.PageQuery{Limit: 10})
		pins, err2 := p.cluster.Pins(ctx, ref)
		seqs, err3 := p.cluster.DeletedSeqs(ctx, ref, 0, 10)
		heads, err4 := p.cluster.Heads(ctx, []topology.ChannelRef{ref})
		testutil.Must(t, errors.Join(err1, err2, err3, err4))
		if len(pins) != 1 || pins[0].Text != "new" || pins[0].DeletedReplies != 1 || !slices.Equal(seqs, []topology.Seq{2}) {
			t.Errorf("%s: pins %+v, deleted %v", p.name, pins, seqs)
		}
		return []any{page, pins, heads}
	}
	if remote, local := read(gateway), read(owner); !reflect.DeepEqual(remote, local) {
		t.Errorf("remote: %+v\nlocal: %+v", remote, local)
	}
}

func TestNewAmendments_WaitForTheLastUpgrade(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string][]topology.ServerID{"old gateway": nil, "old channel server": {"cs-2"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, ctx := newCell(t), t.Context()
			c.outdated, c.outdatedLevel = "old", channel.LevelOldest
			owner, gateway, old := c.start("owner", "cs-1"), c.start("gateway"), c.start("old", servers...)
			testutil.Eventually(t, "the old process is detected", func() bool {
				const level = channel.LevelImportEdits
				return owner.cluster.CheckLevel(level) != nil && (servers == nil || gateway.cluster.CheckLevel(level) != nil)
			})
			post := channel.Post{Channel: gateway.channels(1)[0], Author: "U1", Text: "text", Key: "k"}
			m, err := gateway.cluster.Post(ctx, post)
			testutil.Must(t, err)
			edit := channel.Amendment{Channel: post.Channel, Kind: change.Edited, Message: m.ID, User: "U1", Text: "edited"}
			_, err = gateway.cluster.Amend(ctx, edit)
			testutil.Must(t, err)
			edit.Text, edit.ImportedTS, edit.Admin, edit.Erasure = "imported", m.TS+1, true, true
			_, err = gateway.cluster.Amend(ctx, edit)
			wantKind(t, err, problem.Unavailable)
			reply, err := gateway.cluster.Post(ctx, channel.Post{Channel: post.Channel, Author: "U1", Root: m.ID, Text: "reply", Key: "r"})
			testutil.Must(t, err)
			broadcast := channel.Amendment{Channel: post.Channel, Kind: change.Message, Message: reply.ID, User: "U1"}
			attach := broadcast
			attach.Kind, attach.Attach = change.Edited, &[]change.File{{ID: "F1"}}
			for _, a := range []channel.Amendment{broadcast, attach} {
				_, err = gateway.cluster.Amend(ctx, a)
				wantKind(t, err, problem.Unavailable)
			}
			old.stop()
			for _, a := range []channel.Amendment{edit, broadcast, attach} {
				testutil.Eventually(t, "the amendment is accepted", func() bool {
					_, err := gateway.cluster.Amend(ctx, a)
					return err == nil
				})
			}
			if got, err := gateway.cluster.Get(ctx, post.Channel, reply.ID); err != nil || got.CopySeq() == 0 || len(got.Files) != 1 {
				t.Errorf("the reply is %+v, %v", got, err)
			}
		})
	}
}

func TestNet_N5_PeersBefore030AreRefused(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string][2][]topology.ServerID{"old gateway": {{"cs-1"}, nil}, "old channel server": {nil, {"cs-1"}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCell(t)
			var log testutil.Buffer
			c.Log = slog.New(slog.NewTextHandler(&log, nil))
			c.outdated, c.outdatedLevel = "old", channel.LevelOldest-1
			c.start("current", servers[0]...)
			c.start("old", servers[1]...)
			testutil.Eventually(t, "the log gives the remedy", func() bool {
				return strings.Contains(log.String(), "process old runs a release that is no longer supported; upgrade to 0.3.0 first")
			})
		})
	}
}
