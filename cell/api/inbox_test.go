package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/feature/inbox"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// inboxRoom is a private channel of ann, bob and cid. The tests observe bob's state.
type inboxRoom struct {
	*cell

	id   topology.ChannelID
	path string
}

func newInboxRoom(t *testing.T) inboxRoom {
	t.Helper()
	c := newCell(t)
	id := c.channel("room", true).ID
	r := inboxRoom{c, id, "/api/v1/channels/" + string(id)}
	r.do("Uann", "POST", r.path+"/members", `{"user_ids":["Ubob","Ucid"]}`)
	return r
}

func (r inboxRoom) do(user, method, path string, body any) {
	r.t.Helper()
	if a := r.as(user, method, path, body); a.status >= http.StatusMultipleChoices {
		r.t.Fatalf("%s: %d %s", a.what, a.status, a.body)
	}
}

func (r inboxRoom) at(id topology.MessageID) string { return r.path + "/messages/" + string(id) }

func (r inboxRoom) write(user string, root topology.MessageID, text string) topology.MessageID {
	r.t.Helper()
	q, p := chat.PostRequest{Text: text}, chat.Posted{}
	if root != "" {
		q.ThreadRoot = &root
	}
	r.as(user, "POST", r.path+"/messages", q).into(201, &p)
	return p.MessageID
}

func getAsBob[T any](r inboxRoom, path string) (v T) {
	r.t.Helper()
	r.as("Ubob", "GET", path, nil).into(200, &v)
	return v
}

// converges waits until get returns want, because counts are indexed in the background.
func converges[T any](r inboxRoom, want T, get func() T) {
	r.t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(10 * time.Millisecond) {
		d := cmp.Diff(want, get(), cmpopts.EquateEmpty())
		if d == "" {
			return
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("(-want +got):\n%s", d)
		}
	}
}

func (r inboxRoom) wantThread(root topology.MessageID, following bool, read topology.Seq, unread, mentions uint64) {
	r.t.Helper()
	want := chat.ThreadState{ChannelID: r.id, ThreadRoot: root, Following: following, LastReadSeq: read, UnreadCount: unread, MentionCount: mentions}
	converges(r, []any{want, unread > 0}, func() []any {
		return []any{getAsBob[chat.ThreadState](r, r.at(root)+"/follow"), slices.Contains(getAsBob[chat.Inbox](r, "/api/v1/inbox").UnreadThreads, want)}
	})
}

func (r inboxRoom) wantCounts(unread, mentions uint64) {
	r.t.Helper()
	converges(r, [2]uint64{unread, mentions}, func() (sum [2]uint64) {
		for _, s := range getAsBob[chat.UnreadResponse](r, "/api/v1/unread").Channels {
			sum = [2]uint64{sum[0] + s.UnreadCount, sum[1] + s.MentionCount}
		}
		return sum
	})
}

// wantList pages through a list, one entry at a time, and compares the texts.
func (r inboxRoom) wantList(list string, want ...string) {
	r.t.Helper()
	converges(r, want, func() (got []string) {
		for after := ""; ; {
			page := getAsBob[struct {
				Threads  []chat.Thread
				Mentions []chat.Mention
				Messages []chat.Message
				Next     string
				HasMore  bool `json:"has_more"`
			}](r, "/api/v1/"+list+"&limit=1&after="+after)
			for _, t := range page.Threads {
				got = append(got, t.Root.Text)
			}
			for _, m := range page.Mentions {
				got = append(got, m.Message.Text)
			}
			for _, m := range page.Messages {
				got = append(got, m.Text)
			}
			if after = page.Next; after == "" {
				return got
			}
		}
	})
}

// replayed returns a service whose store has only bob's authored records and the effects of the
// log, which it applies backward and one change at a time.
func (r inboxRoom) replayed(alter func(*change.Change)) *inbox.Service {
	r.t.Helper()
	ctx, s, ref := r.t.Context(), *r.inbox, topology.ChannelRef{Place: place, Channel: r.id}
	s.Store = celltest.OpenStore(r.t, time.Now).ReadState()
	for _, kind := range readstate.AuthoredKinds() {
		rs, err := readstate.AllRecords(ctx, r.inbox.Store, readstate.Query{User: inboxBob(), Kind: kind})
		r.check(err)
		r.check(s.Store.PutRecords(ctx, rs))
	}
	log, err := s.Channels.Changes(ctx, ref, 0, 1000)
	r.check(err)
	for _, e := range slices.Backward(log) {
		alter(&e.Change)
		r.check(inbox.Derive(ref, []*change.Change{&e.Change}).Apply(ctx, s.Store, nil))
	}
	return &s
}

func inboxBob() readstate.User { return readstate.User{Place: place, ID: "Ubob"} }

func (r inboxRoom) wantSameAfterReplay() {
	r.t.Helper()
	state := func(s *inbox.Service) []any {
		threads, err := s.Threads(r.t.Context(), inboxBob(), inbox.PageQuery{Limit: 50})
		r.check(err)
		mentions, err := readstate.CurrentMentions(r.t.Context(), s.Store, inboxBob(), map[topology.ChannelID]readstate.From{r.id: {}})
		r.check(err)
		return []any{threads, len(mentions[r.id])}
	}
	converges(r, state(r.replayed(func(*change.Change) {})), func() []any { return state(r.inbox) })
}

func TestInbox_MentionInReplyStaysUnread(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	root := r.write("Uann", "", "old")
	r.write("Ucid", root, "earlier")
	mention := r.write("Uann", root, "@bob urgent")
	r.wantCounts(1, 1)
	r.do("Ubob", "POST", r.path+"/mark_read", chat.MarkReadRequest{LastReadMessageID: r.write("Ucid", "", "unrelated")})
	r.wantCounts(0, 0)
	r.wantThread(root, true, 1, 1, 1)
	r.wantList("mentions?unread=true", "@bob urgent")
	r.wantList("threads?unread=true", "old")

	r.do("Ubob", "POST", r.at(root)+"/mark_read", chat.MarkReadRequest{LastReadMessageID: mention})
	r.wantThread(root, true, 2, 0, 0)
	r.wantList("mentions?unread=true")
	r.wantList("mentions?", "@bob urgent")
	r.do("Ubob", "POST", r.path+"/mark_unread", chat.MarkUnreadRequest{MessageID: mention})
	r.wantThread(root, true, 1, 1, 1)

	other := r.write("Uann", "", "other")
	r.write("Uann", other, "@channel look")
	r.wantThread(other, false, 0, 1, 1)
	r.wantList("threads?", "other", "old")
	r.as("Ubob", "POST", r.at(other)+"/mark_read", chat.MarkReadRequest{LastReadMessageID: mention}).fails(400, problem.Invalid, "last_read_message_id")
	r.as("Ubob", "PUT", r.at(mention)+"/follow", nil).fails(400, problem.Invalid, "message_id")
	r.do("Ubob", "POST", "/api/v1/mark_all_read", nil)
	r.wantCounts(0, 0)
	r.wantList("threads?unread=true")
	r.wantList("mentions?unread=true")
}

func TestInbox_Following(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	root := r.write("Ubob", "", "question")
	r.wantThread(root, true, 0, 0, 0)
	r.write("Uann", root, "@bob one")
	r.do("Uann", "DELETE", r.at(r.write("Uann", root, "@bob two")), nil)
	r.write("Uann", root, "three")
	r.wantThread(root, true, 0, 2, 1)
	r.wantSameAfterReplay()
	old, err := r.replayed(func(c *change.Change) {
		if c.Kind == change.Reply {
			c.Subjects = nil // as an import or an older release logs it
		}
	}).Inbox(t.Context(), inboxBob())
	if err != nil || len(old.UnreadThreads) > 0 {
		t.Errorf("replaying old replies made threads unread: %+v, %v", old.UnreadThreads, err)
	}

	r.do("Ubob", "DELETE", r.at(root)+"/follow", nil)
	r.write("Uann", root, "four")
	r.wantThread(root, false, 4, 0, 0)
	r.wantSameAfterReplay()
	r.write("Uann", root, "@bob five")
	r.do("Ubob", "PUT", r.at(root)+"/follow", nil)
	r.wantThread(root, true, 4, 1, 1)
	r.do("Ubob", "DELETE", r.at(root)+"/follow", nil)
	r.write("Ubob", root, "six")
	r.write("Uann", root, "seven")
	r.wantThread(root, true, 6, 1, 0)
}

func TestInbox_CountsFollowAmendments(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	first, own, last := r.write("Uann", "", "@bob @channel"), r.write("Ubob", "", "@channel mine"), r.write("Uann", "", "plain")
	r.wantCounts(2, 1)
	r.wantList("mentions?", "@bob @channel")
	r.do("Uann", "PATCH", r.at(first), `{"text":"@channel"}`)
	r.do("Uann", "PATCH", r.at(last), `{"text":"@bob"}`)
	r.wantCounts(2, 2)
	r.wantList("mentions?unread=true", "@bob", "@channel")
	r.do("Uann", "PATCH", r.at(first), `{"text":"@cid"}`)
	r.do("Ubob", "DELETE", r.at(own), nil)
	r.wantCounts(2, 1)
	r.wantSameAfterReplay()

	for version, id := range []topology.MessageID{last, first} {
		r.do("Ubob", "POST", r.path+"/mark_read", chat.MarkReadRequest{LastReadMessageID: last})
		r.wantCounts(0, 0)
		var s chat.ReadState
		r.as("Ubob", "POST", r.path+"/mark_unread", chat.MarkUnreadRequest{MessageID: id}).into(200, &s)
		if want := uint64(version + 1); s.ReadVersion != want || s.UnreadCount != want || s.MentionCount != 1 {
			t.Errorf("after mark_unread %d: %+v", want, s)
		}
	}
	r.do("Uann", "DELETE", r.at(last), nil)
	r.wantList("mentions?")
	r.wantCounts(1, 0)
}

func TestInbox_ListsMentionsOfOlderRelease(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	r.write("Uann", r.write("Uann", "", "@bob top"), "@bob reply")
	var indexed []readstate.Mention
	s := r.replayed(func(c *change.Change) {
		if c.Kind.IsPost() {
			indexed = append(indexed, readstate.Mention{User: inboxBob(), Channel: r.id, Seq: c.HeadSeq, Rev: c.Rev, Reply: c.Root != "", Author: c.Author})
		}
		c.Mentions, c.Subjects = nil, nil
	})
	r.check(s.Store.AddMentions(t.Context(), indexed))
	if page, err := s.Mentions(t.Context(), inboxBob(), inbox.PageQuery{Limit: 50, Unread: true}); err != nil || len(page.Mentions) != 2 {
		t.Errorf("Mentions = %+v, %v; want both", page, err)
	}
}

func TestInbox_HidesLostChannel(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	root := r.write("Uann", "", "secret")
	reply := r.write("Uann", root, "@bob")
	for _, path := range []string{r.at(reply) + "/save", r.at(root) + "/save", r.at(reply) + "/save", r.path + "/mute"} {
		r.do("Ubob", "PUT", path, nil)
	}
	r.wantList("saved?", "secret", "@bob")
	r.do("Ubob", "DELETE", r.at(reply)+"/save", nil)
	get := func() chat.Inbox { return getAsBob[chat.Inbox](r, "/api/v1/inbox") }
	converges(r, chat.Inbox{
		UnreadThreads:   []chat.ThreadState{{ChannelID: r.id, ThreadRoot: root, Following: true, UnreadCount: 1, MentionCount: 1}},
		MutedChannelIDs: []topology.ChannelID{r.id}, SavedMessageIDs: []topology.MessageID{root},
	}, get)
	r.do("Uann", "DELETE", r.path+"/members/Ubob", nil)
	converges(r, chat.Inbox{}, get)
	for _, list := range []string{"threads?", "mentions?", "saved?"} {
		r.wantList(list)
	}
}

func TestInbox_ClosedConversation(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	r.id = r.conversation("Uann", "Ubob").ID
	r.path = "/api/v1/channels/" + string(r.id)
	root := r.write("Uann", "", "hello")
	r.write("Uann", root, "@bob")
	r.do("Ubob", "POST", r.path+"/close", nil)
	r.wantCounts(1, 1)
	r.wantThread(root, true, 0, 1, 1)
	for _, closed := range []bool{true, false} {
		if got := getAsBob[chat.UnreadResponse](r, fmt.Sprint("/api/v1/unread?closed=", closed)).Channels; len(got) != 1 || (got[0].ChannelID == r.id) != closed {
			t.Errorf("closed=%v: %+v", closed, got)
		}
	}
	r.do("Ubob", "POST", "/api/v1/mark_all_read", nil)
	r.wantCounts(0, 0)
	r.wantThread(root, true, 1, 0, 0)
}

func TestInbox_PreferencesAndLimits(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	const path = "/api/v1/preferences"
	r.do("Ubob", "PATCH", path, `{"preferences":{"theme":"light","sound":false,"gone":1}}`)
	r.do("Ubob", "PATCH", path, `{"preferences":{"theme":"dark","gone":null}}`)
	r.do("Uann", "PATCH", path, `{"preferences":{"theme":"hers"}}`)
	for _, invalid := range []string{`"a b":1`, `"":1`, `"long":"` + strings.Repeat("x", chat.PreferenceValueMax) + `"`} {
		r.as("Ubob", "PATCH", path, `{"preferences":{"theme":"no",`+invalid+`}}`).fails(400, problem.Invalid, "preferences")
	}
	many := map[string]any{}
	for i := range chat.PreferencesMax {
		many[fmt.Sprint("p", i)] = i
	}
	r.as("Ubob", "PATCH", path, chat.Preferences{Preferences: many}).fails(409, problem.Conflict, "")
	converges(r, map[string]any{"theme": "dark", "sound": false}, func() map[string]any { return getAsBob[chat.Preferences](r, path).Preferences })

	saved := make([]readstate.Record, chat.SavedMax-1)
	for i := range saved {
		saved[i] = readstate.Record{User: inboxBob(), Channel: r.id, Kind: readstate.KindSaved, Item: fmt.Sprint("m", i), Value: "1"}
	}
	r.check(r.inbox.Store.PutRecords(t.Context(), saved))
	r.do("Ubob", "PUT", r.at(r.write("Uann", "", "fits"))+"/save", nil)
	r.as("Ubob", "PUT", r.at(r.write("Uann", "", "too many"))+"/save", nil).fails(409, problem.Conflict, "")
}

// movingStore moves the workspace away just before it stores records.
type movingStore struct {
	readstate.Store

	directory *directory.Cache
}

func (s movingStore) PutRecords(ctx context.Context, rs []readstate.Record) error {
	for _, step := range []directory.Step{directory.StepClosing, directory.StepFence, directory.StepMoved} {
		if _, err := s.directory.Move(ctx, directory.Order{Workspace: "W1", Move: 7, Step: step, Epoch: 4, Owner: "eu-2"}); err != nil {
			return err
		}
	}
	return s.Store.PutRecords(ctx, rs)
}

func TestInbox_WriteAfterCutoverIsRedirected(t *testing.T) {
	t.Parallel()
	for _, request := range []string{
		"PUT CHANNEL/mute ", "PUT ROOT/save ", "PUT ROOT/follow ", "POST /api/v1/mark_all_read ",
		`POST CHANNEL/mark_unread {"message_id":"REPLY"}`, `PATCH /api/v1/preferences {"preferences":{"a":1}}`,
	} {
		r := newInboxRoom(t)
		r.inbox.Store = movingStore{r.inbox.Store, r.cached}
		root := r.write("Uann", "", "root")
		f := strings.Split(strings.NewReplacer("CHANNEL", r.path, "ROOT", r.at(root), "REPLY", string(r.write("Uann", root, "reply"))).Replace(request), " ")
		r.as("Ubob", f[0], f[1], f[2]).fails(http.StatusMisdirectedRequest, problem.Moved, "")
	}
}

// countingReadState counts the queries for each kind of record, and the records that they return.
type countingReadState struct {
	readstate.Store

	queries, records map[readstate.Kind]int
}

func (s countingReadState) Records(ctx context.Context, qs []readstate.Query) ([][]readstate.Record, error) {
	found, err := s.Store.Records(ctx, qs)
	for i := range found {
		s.queries[qs[i].Kind]++
		s.records[qs[i].Kind] += len(found[i])
	}
	return found, err
}

func TestInbox_APageDoesNotLoadTheWholeList(t *testing.T) {
	const items, limit = 30, 2
	r := newInboxRoom(t)
	for range items {
		r.write("Uann", r.write("Ubob", "", "root"), "reply")
		r.write("Uann", "", "<@Ubob>")
	}
	left := r.channel("left", false).ID
	r.addMembers(left, "Ubob")
	for range 2 * limit {
		r.post(left, "<@Ubob>")
	}
	newest := func() int { return len(getAsBob[chat.MentionPage](r, "/api/v1/mentions").Mentions) }
	converges(r, items+2*limit, newest)
	r.do("Ubob", "POST", "/api/v1/channels/"+string(left)+"/leave", nil)

	s, counted := *r.inbox, countingReadState{r.inbox.Store, map[readstate.Kind]int{}, map[readstate.Kind]int{}}
	s.Store = counted
	mentions, err := s.Mentions(t.Context(), inboxBob(), inbox.PageQuery{Limit: limit})
	if r.check(err); len(mentions.Mentions) != limit || !mentions.HasMore || counted.records[readstate.KindMention] > items/2 {
		t.Errorf("got %+v after reading %d mentions", mentions, counted.records[readstate.KindMention])
	}
	threads, err := s.Threads(t.Context(), inboxBob(), inbox.PageQuery{Limit: limit})
	if r.check(err); len(threads.Threads) != limit || !threads.HasMore || counted.queries[readstate.KindDeletedReply] != limit+1 {
		t.Errorf("got %+v after reading the deleted replies of %d threads", threads, counted.queries[readstate.KindDeletedReply])
	}
}
