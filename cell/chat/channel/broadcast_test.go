package channel_test

import (
	"slices"
	"sync"
	"testing"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

func (c *cell) newestMessage(ref topology.ChannelRef) history.Message {
	c.t.Helper()
	page, err := c.Servers.Page(c.ctx(), ref, history.PageQuery{Limit: 1})
	c.Must(err)
	return page[0]
}

func TestLateBroadcast_CopiesTheCurrentStateAndFollowsTheReplyAfterATakeover(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	s := c.start("cs-1", noAmendLimit)
	ref := c.channel(1, "U1", "U2")
	root := c.post(ref, "U1", "root", "")
	reply := c.reply(ref, root.ID, "typo")
	c.post(ref, "U1", "between", "")
	file := change.File{ID: "F1", Name: "secret.txt", Size: 1}
	edited := c.amend(ref, reply.ID, channel.Amendment{Kind: change.Edited, Text: "secret", Attach: &[]change.File{file}})
	c.amend(ref, reply.ID, channel.Amendment{Kind: change.PreviewRemoved, Remove: &[]string{"0a1b"}})

	broadcast := channel.Amendment{Kind: change.Message}
	if _, err := c.tryAmend(ref, root.ID, broadcast); !problem.Is(err, problem.Invalid) {
		t.Errorf("broadcasting a top-level message: %v", err)
	}
	if _, err := c.tryAmend(ref, reply.ID, channel.Amendment{Kind: change.Message, User: "U2"}); !problem.Is(err, problem.Denied) {
		t.Errorf("broadcasting another user's reply: %v", err)
	}
	c.amend(ref, reply.ID, broadcast)
	shown, got := c.newestMessage(ref), c.current(ref, reply.ID)
	if !shown.IsLateBroadcast() || shown.Text != "secret" || !slices.Equal(shown.Files, []change.File{file}) || len(shown.RemovedPreviews) != 1 {
		t.Fatalf("the copy is %+v", shown)
	}
	if got.CopySeq() != shown.Seq || got.Version() != edited.Rev {
		t.Fatalf("the reply is %+v", got)
	}
	c.derived(ref)
	s.kill()

	c.start("cs-2", noAmendLimit)
	if c.amend(ref, reply.ID, broadcast).Changed || c.amend(ref, shown.ID, broadcast).Changed {
		t.Error("a repeated broadcast added a copy")
	}
	c.amend(ref, reply.ID, channel.Amendment{Kind: change.Edited, Text: "secret 2"})
	c.wantVisible(ref, "root", ">secret 2", "between", "secret 2")
	c.amend(ref, reply.ID, channel.Amendment{Kind: change.MessageDeleted})
	if c.derived(ref); c.logContains(ref, "secret") || c.historyContains(ref, "secret") {
		t.Error("the deletion of the reply left its text or its file")
	}
}

func TestLateBroadcast_RacesWithItselfAndADeletion(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.start("cs-1", noAmendLimit)
	ref := c.channel(1, "U1")
	root := c.post(ref, "U1", "root", "")
	for range 30 {
		reply, before := c.reply(ref, root.ID, "secret"), c.head(ref).Seq
		var work sync.WaitGroup
		for _, kind := range []change.Kind{change.MessageDeleted, change.Message, change.Message, change.Message} {
			work.Go(func() {
				if _, err := c.tryAmend(ref, reply.ID, channel.Amendment{Kind: kind}); err != nil && !problem.Is(err, problem.NotFound) {
					t.Error(err)
				}
			})
		}
		work.Wait()
		if newest := c.newestMessage(ref); newest.Seq > before+1 || newest.Text == "secret" {
			t.Fatalf("after seq %d, the newest message is %+v", before, newest)
		}
	}
}

func TestLateBroadcast_IsDeletedWhenItsReplyExpires(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.start("cs-1")
	ref := c.channel(1, "U1")
	reply := c.reply(ref, c.post(ref, "U1", "root", "").ID, "secret")
	between := c.post(ref, "U1", "between", "")
	c.amend(ref, reply.ID, channel.Amendment{Kind: change.Message})
	c.derived(ref)
	if got := c.expire(ref, between.TS); got.Messages != 2 {
		t.Errorf("expired %+v, want the root and the reply", got)
	}
	c.wantVisible(ref, "between", "tombstone(0)")
	if c.derived(ref); c.logContains(ref, "secret") || c.historyContains(ref, "secret") {
		t.Error("the expired text remains")
	}
}

func TestEdit_LimitsReplacedFilesButAllowsTheLastRemoval(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.start("cs-1", noAmendLimit)
	ref := c.channel(1, "U1")
	m := c.post(ref, "U1", "graphs", "")
	edit := channel.Amendment{Kind: change.Edited, Text: "graphs"}
	for round := range change.RemovedMax/10 + 1 {
		var files []change.File
		var ids []string
		for i := range 10 {
			id := string([]rune{'F', rune('a' + round), rune('a' + i)})
			files, ids = append(files, change.File{ID: topology.FileID(id)}), append(ids, id)
		}
		edit.Attach = &files
		if _, err := c.tryAmend(ref, m.ID, edit); (round == change.RemovedMax/10) != problem.Is(err, problem.Conflict) {
			t.Fatalf("round %d: %v", round, err)
		} else if err == nil {
			edit.Remove = &ids
		}
	}
	edit.Attach = nil
	if c.amend(ref, m.ID, edit); len(c.current(ref, m.ID).Files) > 0 {
		t.Error("the last files were not removed")
	}
}
