package gateway_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/chat/gateway"
	"parley/cell/chat/unread"
	"parley/cell/store/presence"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

func decode(tb testing.TB, raw []byte, into any) {
	tb.Helper()
	if err := json.Unmarshal(raw, into); err != nil {
		tb.Fatal(err)
	}
}

func (c *client) post(req uint64, ch topology.ChannelID, text string) {
	c.e.send(frame.LaneOf(string(ch)), frame.Post{Session: c.id, Req: req, Channel: ch, Key: fmt.Sprint("key", req), Text: text})
}

func (c *client) answer(req uint64) frame.AnswerBody {
	c.e.tb.Helper()
	var body frame.AnswerBody
	c.see(fmt.Sprint("response to request ", req), func() (ok bool) {
		body, ok = c.answers[req]
		return ok
	})
	return body
}

func TestGateway_PostsKeepTheirOrderAndAreBounded(t *testing.T) {
	c := newCell(t)
	us := c.people(2)
	ref := c.channel("C1", false, us[0])
	began := time.Now() // on a slow machine, the queue would time out
	e := c.edge(c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) { d.Now = func() time.Time { return began } }), 1)
	s := e.open(us[0], nil)
	s.live("C1")
	gate := make(chan struct{})
	c.servers.tap(func(t *tappedServers) {
		t.post = func(ctx context.Context, _ channel.Post) {
			select {
			case <-gate:
			case <-ctx.Done():
			}
		}
	})
	for i := range uint64(70) {
		s.post(i+1, "C1", fmt.Sprint("text", i))
	}
	if a := s.answer(70); a.Kind != problem.Exhausted || a.RetryMS == 0 {
		t.Fatalf("post over the limit: %+v", a)
	}
	close(gate)
	for i := range uint64(64) {
		a := s.answer(i + 1)
		if a.Kind != "" || a.Channel != "C1" || a.Message == "" || a.TS == 0 || uint64(a.Seq) != i+1 {
			t.Fatalf("response %d: %+v", i+1, a)
		}
	}
	s.post(1, "C1", "the same key with other words")
	s.see("a conflict", func() bool { return s.answers[1].Kind == problem.Conflict || len(e.faults) > 0 })
	e.mu.Lock()
	e.faults = nil // the second response to request 1 is expected
	e.mu.Unlock()
	s.reach("C1", c.head(ref))
	for i, ev := range s.got(chat.TypeMessage) {
		if !strings.Contains(string(ev.raw), fmt.Sprintf(`"text%d"`, i)) {
			t.Fatalf("message %d is %s", i, ev.raw)
		}
	}
	// A non-member cannot post in a public channel.
	out := e.open(us[1], nil)
	out.see("the session is open", func() bool { return out.opened })
	out.post(9, "C1", "hello?")
	if a := out.answer(9); a.Kind != problem.Denied {
		t.Fatalf("post by a non-member: %+v", a)
	}
}

// batchingServers is a tappedServers that can commit posts together.
type batchingServers struct {
	*tappedServers

	batches chan int // their sizes
}

func (s batchingServers) CanBatch(ch topology.ChannelRef) bool { return s.Servers.CanBatch(ch) }

func (s batchingServers) PostAll(ctx context.Context, ps []channel.Post) []channel.PostResult {
	s.batches <- len(ps)
	return s.tappedServers.PostAll(ctx, ps)
}

func TestGateway_QueuedPostsShareACommitWithinTheRateLimit(t *testing.T) {
	c := newCell(t)
	us := c.people(1)
	c.channel("C1", false, us[0])
	const limit = 64
	var perS atomic.Int64
	began, controller := time.Now(), admission.New(func(topology.WorkspaceID) admission.Limits {
		return admission.Limits{PostsPerS: float64(perS.Load())}
	})
	servers := batchingServers{c.servers, make(chan int, limit)}
	s := c.edge(c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) {
		d.Servers, d.Admission, d.Now = servers, controller, func() time.Time { return began }
	}), 1).open(us[0], nil)
	s.live("C1")
	entered, gate := make(chan struct{}), make(chan struct{})
	unblock := sync.OnceFunc(func() { close(gate) })
	defer unblock()
	c.servers.tap(func(t *tappedServers) {
		t.post = func(_ context.Context, p channel.Post) {
			if p.Key == "key1" {
				close(entered)
				<-gate
			}
		}
	})
	s.post(1, "C1", "first")
	<-entered
	for i := range uint64(limit) {
		s.post(i+2, "C1", "queued")
	}
	s.answer(limit + 1) // its refusal shows that the others are queued
	perS.Store(5)       // with a burst of 10
	unblock()
	var accepted topology.Seq
	for req := uint64(1); req <= limit; req++ {
		if a := s.answer(req); a.Seq == accepted+1 {
			accepted++
		} else if a.Kind != problem.Exhausted || req <= 11 {
			t.Fatalf("response %d: %+v", req, a)
		}
	}
	if allowed := 1 + 10 + 5*time.Since(began).Seconds(); float64(accepted) > allowed {
		t.Errorf("%d posts were accepted, but the limit allows %.0f", accepted, allowed)
	}
	if len(servers.batches) == 0 || <-servers.batches < 10 {
		t.Error("the ten posts of the burst did not share a commit")
	}
	if u := controller.TakeUsage()[place.Workspace]; u.Requests != int64(accepted) || u.Refused != limit-int64(accepted) {
		t.Errorf("usage with %d accepted posts: %+v", accepted, u)
	}
}

// A post that ran after the edge's timeout would use the stores although its sender gets no acknowledgement.
func TestGateway_RefusesAPostBehindALongQueueOfOldPosts(t *testing.T) {
	c := newCell(t)
	us := c.people(1)
	c.channel("C1", false, us[0])
	var elapsed atomic.Int64
	began, controller := time.Now(), admission.New(nil)
	e := c.edge(c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) {
		d.Admission, d.Now = controller, func() time.Time { return began.Add(time.Duration(elapsed.Load())) }
	}), 1)
	s := e.open(us[0], nil)
	s.live("C1")
	gate := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(gate) })
	defer unblock()
	c.servers.tap(func(t *tappedServers) { t.post = func(context.Context, channel.Post) { <-gate } })
	const shortQueue = 16
	// queue sends posts, and waits for the response to a later request on their lane.
	queue := func(from, to uint64) {
		for req := from; req <= to; req++ {
			s.post(req, "C1", "queued")
		}
		e.send(frame.LaneOf("C1"), frame.MarkRead{Session: s.id, Req: 1000 + to, Channel: "C1", Message: "unknown"})
		s.answer(1000 + to)
	}
	queue(1, 1)
	elapsed.Store(int64(5 * time.Second))
	queue(2, shortQueue+1)
	if a := s.answer(shortQueue + 1); a.Kind != problem.Exhausted || a.RetryMS == 0 {
		t.Errorf("the post behind the short queue: %+v", a)
	}
	unblock()
	for req := uint64(1); req <= shortQueue; req++ {
		if a := s.answer(req); a.Kind != "" || uint64(a.Seq) != req {
			t.Fatalf("response %d: %+v", req, a)
		}
	}
	if u := controller.TakeUsage()[place.Workspace]; u.Refused != 1 {
		t.Errorf("usage: %+v", u)
	}
}

func TestGateway_RefusesOnlyTheSessionThatOutrunsItsLink(t *testing.T) {
	c := newCell(t)
	us := c.people(2)
	c.channel("C1", false, us...)
	controller := admission.New(nil)
	e := c.edge(c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) { d.Admission = controller }), 1)
	flooder, neighbour := e.open(us[0], nil), e.open(us[1], nil)
	flooder.live("C1")
	neighbour.live("C1")
	var submitted atomic.Uint64
	c.servers.tap(func(t *tappedServers) { t.post = func(context.Context, channel.Post) { submitted.Add(1) } })
	// post waits until the gateway has submitted or refused a post.
	post := func(s *client, req uint64, text string) (refused bool) {
		before := submitted.Load()
		s.post(req, "C1", text)
		testutil.Eventually(t, "the gateway handles the post", func() bool {
			refused = controller.TakeUsage()[place.Workspace].Refused > 0
			return refused || submitted.Load() > before
		})
		return refused
	}

	e.reading.Lock()
	resume := sync.OnceFunc(e.reading.Unlock)
	defer resume()
	req := uint64(1)
	for text := strings.Repeat("long ", 4000); !post(flooder, req, text); req++ {
		if req == 300 { // below the size at which the link closes
			t.Fatal("the gateway keeps committing posts that it cannot deliver")
		}
		testutil.Must(t, sleep.For(t.Context(), 10*time.Millisecond))
	}
	if post(neighbour, 1, "hello") {
		t.Error("the gateway refused another session's post")
	}
	resume()
	if a := flooder.answer(req); a.Kind != problem.Exhausted || a.RetryMS == 0 {
		t.Errorf("the refusal is %+v", a)
	}
	testutil.Eventually(t, "the session can post again", func() bool { req++; return !post(flooder, req, "later") })
}

func TestGateway_BlockedPostDelaysOnlyItsChannel(t *testing.T) {
	c := newCell(t)
	us := c.people(1)
	c.channel("C1", false, us[0])
	c.channel("C2", false, us[0])
	s := c.edge(c.gateway("gw"), 1).open(us[0], nil)
	s.live("C1")
	gate := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(gate) })
	defer unblock()
	c.servers.tap(func(t *tappedServers) {
		t.post = func(_ context.Context, p channel.Post) {
			if p.Channel.Channel == "C1" {
				<-gate
			}
		}
	})
	const posts = 3
	for i := range uint64(posts) {
		s.post(10+i, "C1", "blocked")
		s.post(20+i, "C2", "not blocked")
	}
	inOrder := func(ch topology.ChannelID, first uint64) {
		t.Helper()
		var last topology.Seq
		for i := range uint64(posts) {
			a := s.answer(first + i)
			if a.Channel != ch || a.Kind == "" && a.Seq <= last { // a post may time out on a slow machine
				t.Fatalf("response to post %d in %s, after seq %d: %+v", i+1, ch, last, a)
			}
			last = max(last, a.Seq)
		}
	}
	inOrder("C2", 20)
	unblock()
	inOrder("C1", 10)
}

func TestGateway_ReadStateReachesAllSessions(t *testing.T) {
	c := newCell(t)
	us := c.people(2)
	ref := c.channel("C1", false, us...)
	e, other := c.edge(c.gateway("gw"), 1), c.edge(c.gateway("gw2"), 1)
	a, b := e.open(us[1], nil), other.open(us[1], nil)
	a.live("C1")
	b.live("C1")
	m := c.say(ref, us[0], "one")
	a.reach("C1", c.say(ref, us[0], "two").Rev) // a read state counts only the messages that the gateway has received
	e.send(frame.LaneOf("C1"), frame.MarkRead{Session: a.id, Req: 5, Channel: "C1", Message: m.ID})
	if got := a.answer(5); got.Kind != "" {
		t.Fatalf("unexpected response %+v", got)
	}
	for _, s := range []*client{a, b} {
		s.see("read state", func() bool { return slices.ContainsFunc(s.events, isReadState) })
		var st chat.ReadStateEvent
		decode(t, s.got(chat.TypeReadState)[0].raw, &st)
		if st.ChannelID != "C1" || st.UnreadCount != 1 || st.LastReadMessageID == nil || *st.LastReadMessageID != m.ID {
			t.Fatalf("read state %+v", st)
		}
	}
	back := e.open(us[1], b.close())
	back.see("the full read state arrives on resume", func() bool { return slices.ContainsFunc(back.events, isReadState) })
}

// slowUnread runs a hook right after it loads a resumed session's read states.
type slowUnread struct {
	*unread.Counter
	read func()
}

func (u *slowUnread) All(ctx context.Context, p topology.Place, id topology.UserID) ([]chat.ReadState, error) {
	states, err := u.Counter.All(ctx, p, id)
	u.read()
	return states, err
}

func TestGateway_ReadStateNeverGoesBack(t *testing.T) {
	c := newCell(t)
	us := c.people(2)
	ref := c.channel("C1", false, us...)
	first, second := c.say(ref, us[0], "one"), c.say(ref, us[0], "two")
	mark := func(m topology.MessageID) {
		_, err := c.unread.MarkRead(c.ctx(), place, us[1], "C1", m)
		c.Must(err)
	}
	mark(first.ID)
	slow := &slowUnread{Counter: c.unread, read: sync.OnceFunc(func() {
		mark(second.ID)
		<-time.After(100 * time.Millisecond) // enough for the notice to be acted on
	})}
	g := c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) { d.Unread = slow })
	s := c.edge(g, 1).open(us[1], map[topology.ChannelID]topology.Rev{"C1": 0})
	s.see("both read positions arrive", func() bool {
		return len(slices.DeleteFunc(slices.Clone(s.events), func(ev event) bool { return !isReadState(ev) })) > 1
	})
	var last topology.MessageID
	for _, ev := range s.got(chat.TypeReadState) {
		var st chat.ReadStateEvent
		decode(t, ev.raw, &st)
		if *st.LastReadMessageID < last {
			t.Fatalf("the read position moved back from %s to %s", last, *st.LastReadMessageID)
		}
		last = *st.LastReadMessageID
	}
}

func isReadState(ev event) bool { return ev.Type == chat.TypeReadState }

func TestGateway_TypingReachesMembersOnly(t *testing.T) {
	c := newCell(t)
	us := c.people(3)
	ref := c.channel("C1", false, us[0], us[1])
	c.channel("C2", false, us[2])
	e, other := c.edge(c.gateway("gw"), 1), c.edge(c.gateway("gw2"), 1)
	a, b, out := e.open(us[0], nil), other.open(us[1], nil), e.open(us[2], nil)
	a.live("C1")
	b.live("C1")
	out.live("C2")
	typing := func(s *client) {
		e.send(frame.LaneOf("C1"), frame.Typing{Session: s.id, Channel: "C1", ThreadRoot: "M1"})
	}
	typing(out) // not in the channel
	for range 5 {
		typing(a)
	}
	c.say(ref, us[0], "the end") // on the same lane, but not on the same topic
	b.see("typing", func() bool { return slices.ContainsFunc(b.events, isTyping) })
	var ev chat.TypingEvent
	decode(t, b.got(chat.TypeTyping)[0].raw, &ev)
	if want := (chat.TypingEvent{Type: chat.TypeTyping, ChannelID: "C1", UserID: us[0], ThreadRoot: "M1"}); ev != want {
		t.Fatalf("typing %+v", ev)
	}
	b.reach("C1", c.head(ref))
	c.say(ref, us[0], "later")
	b.reach("C1", c.head(ref))
	if n := len(b.got(chat.TypeTyping)); n != 1 {
		t.Fatalf("got %d typing events, want one per 3 s", n)
	}
	if n := len(out.got(chat.TypeTyping)); n != 0 {
		t.Fatal("a non-member received a typing event")
	}
	if at := b.at("C1"); at != c.head(ref) {
		t.Fatalf("typing moved the rev: %d", at)
	}
}

func isTyping(ev event) bool { return ev.Type == chat.TypeTyping }

func TestGateway_PresenceReachesUsersWhoShareAChannel(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	us := c.people(3)
	c.channel("C1", false, us[0], us[1])
	c.channel("C2", false, us[2])
	e, other := c.edge(c.gateway("gw"), 1), c.edge(c.gateway("gw2"), 1)
	a, stranger := e.open(us[0], nil), e.open(us[2], nil)
	a.live("C1")
	stranger.live("C2")
	status := func(s *client, u topology.UserID) (last string) {
		for _, ev := range s.got(chat.TypePresence) {
			var p chat.PresenceEvent
			decode(t, ev.raw, &p)
			if p.UserID == u {
				last = p.Status
			}
		}
		return last
	}
	testutil.Eventually(t, "the first user's presence is stored", func() bool { return statusOf(c, us[0]) == presence.Online })
	b := other.open(us[1], nil)
	testutil.Eventually(t, "the online status arrives", func() bool { return status(a, us[1]) == "online" })
	testutil.Eventually(t, "a new session receives current presence", func() bool { return status(b, us[0]) == "online" })
	other.send(frame.Control, frame.Activity{Session: b.id, Active: false})
	testutil.Eventually(t, "the away status arrives", func() bool { return status(a, us[1]) == "away" })
	b.close()
	testutil.Eventually(t, "the offline status arrives", func() bool { return status(a, us[1]) == "offline" })
	if statusOf(c, us[1]) != presence.Offline {
		t.Fatal("the offline status was not stored")
	}
	if got := status(stranger, us[1]); got != "" {
		t.Fatalf("a user with no shared channel received status %s", got)
	}
}

// Users who connect at the same time receive each other's presence once, when their sessions open.
// The later broadcast goes only to sessions that were already open.
func TestGateway_NewSessionsReceivePresenceOnce(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	us := c.people(4)
	c.channel("C1", false, us...)
	e := c.edge(c.gateway("gw"), 1)
	a, b := e.open(us[0], nil), e.open(us[1], nil)
	told := func(s *client, u topology.UserID) (statuses []string) {
		for _, ev := range s.got(chat.TypePresence) {
			var p chat.PresenceEvent
			decode(t, ev.raw, &p)
			if p.UserID == u {
				statuses = append(statuses, p.Status)
			}
		}
		return statuses
	}
	testutil.Eventually(t, "both users receive each other's presence", func() bool { return len(told(a, us[1])) > 0 && len(told(b, us[0])) > 0 })
	for _, later := range us[2:] { // each is announced in a later broadcast than the previous user
		e.open(later, nil)
		testutil.Eventually(t, "the later user's presence arrives", func() bool { return len(told(a, later)) > 0 && len(told(b, later)) > 0 })
	}
	for _, got := range [][]string{told(a, us[1]), told(b, us[0])} {
		if !slices.Equal(got, []string{"online"}) {
			t.Errorf("received %v for a user who connected at the same time", got)
		}
	}
	e.send(frame.Control, frame.Activity{Session: b.id, Active: false})
	testutil.Eventually(t, "the status change arrives", func() bool { return slices.Equal(told(a, us[1]), []string{"online", "away"}) })
}

func statusOf(c *cell, u topology.UserID) presence.Status {
	st, err := c.there.Read(c.ctx(), place, []topology.UserID{u})
	c.Must(err)
	return st[u]
}

func TestGateway_PresenceEndsWithTheGateway(t *testing.T) {
	t.Parallel()
	c, frozen := newCell(t), time.Now()
	c.there = presence.NewMemory(func() time.Time { return frozen }) // the lease cannot expire, so the gateway must release it
	us := c.people(1)
	c.channel("C1", false, us...)
	g := c.gateway("gw")
	s := c.edge(g, 1).open(us[0], nil)
	s.live("C1")
	testutil.Eventually(t, "presence is stored", func() bool { return statusOf(c, us[0]) == presence.Online })
	g.stop()
	if statusOf(c, us[0]) != presence.Offline {
		t.Fatal("the lease outlives the gateway")
	}
}

// CanBatch returns false, so that the hooks of Post see every post.
func (*tappedServers) CanBatch(topology.ChannelRef) bool { return false }
