package edge_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/edge"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// open connects a client, waits for the hello and returns the socket and its Open frame.
func (w *world) open(t *testing.T, e *edge.Edge, g *fake, user topology.UserID) (*socket, frame.Open) {
	t.Helper()
	before := len(all[frame.Open](g))
	s := w.connect(t, e, user, "")
	s.next(chat.TypeHello, nil)
	opens := await[frame.Open](g, before+1)
	return s, opens[len(opens)-1]
}

func TestSession_HelloThenLive(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, o := w.open(t, e, g, "U1")
	want := frame.Open{Session: o.Session, Workspace: "W1", User: "U1", Epoch: 1}
	if d := cmp.Diff(want, o); d != "" {
		t.Fatal(d)
	}
	g.join(o.Session)
	g.onC1(groupFrame(11), groupFrame(12), frame.GroupFrame{Group: 1, Payload: []byte(`{"type":"typing"}`)}, groupFrame(13))
	s.message(11)
	s.message(12)
	s.next(chat.TypeTyping, nil)
	s.message(13)
}

// E1: events that arrive before a session's hello are delivered after it.
func TestSession_E1_NothingBeforeHello(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	g.hello = func(frame.Open) []byte { return nil }
	e := w.edge(t)
	s := w.connect(t, e, "U1", "")
	o := await[frame.Open](g, 1)[0]
	g.join(o.Session)
	g.onC1(groupFrame(11))
	s.write(`{"type":"post","id":"p","channel_id":"C1","text":"early"}`)
	g.say(frame.Control, frame.Ping{N: 1}) // an extra flush before Opened
	g.say(frame.Control, frame.Opened{Session: o.Session, Payload: helloOf(o)})
	s.next(chat.TypeHello, nil)
	s.message(11)
	if p := await[frame.Post](g, 1)[0]; p.Text != "early" {
		t.Fatalf("post %+v", p)
	}
}

// E1: the edge drops duplicate frames. After a gap, it resumes from the last rev delivered to the
// client and ignores frames for the old session.
func TestSession_E1_DuplicatesAndGaps(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, o := w.open(t, e, g, "U1")
	g.join(o.Session)
	g.onC1(groupFrame(11), groupFrame(11), groupFrame(12), groupFrame(11), groupFrame(14), groupFrame(15))
	s.message(11)
	s.message(12)
	again := await[frame.Open](g, 2)[1]
	if !again.Rehomed || again.Session == o.Session {
		t.Fatalf("open %+v after %+v", again, o)
	}
	r := await[frame.Resume](g, 1)[0]
	if r.Session != again.Session || !r.Last || !slices.Contains(r.Cursors, frame.Cursor{Channel: "C1", Rev: 12}) ||
		!slices.Contains(r.Cursors, frame.Cursor{Channel: chat.UserCursor, Rev: 3}) {
		t.Fatalf("resume %+v", r)
	}
	await[frame.Close](g, 1)
	lane := frame.LaneOf("C1")
	g.say(lane, frame.SessionFrame{Session: o.Session, Channel: "C1", From: 16, To: 16, Payload: event(99)}) // addressed to the old session
	for rev := 13; rev <= 15; rev++ {
		g.say(lane, frame.SessionFrame{Session: again.Session, Channel: "C1", From: topology.Rev(rev), To: topology.Rev(rev), Payload: event(rev)})
	}
	g.onC1(frame.Join{Group: 1, Rev: 15, Sessions: []topology.SessionID{again.Session}}, groupFrame(16))
	for rev := 13; rev <= 16; rev++ {
		s.message(rev)
	}
	s.quiet()
}

// E1: a session receives no group frames after its Leave.
func TestSession_E1_LeaveIsFinal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	one, o1 := w.open(t, e, g, "U1")
	two, o2 := w.open(t, e, g, "U2")
	g.join(o1.Session, o2.Session)
	g.onC1(groupFrame(11), frame.Leave{Group: 1, Rev: 11, Sessions: []topology.SessionID{o1.Session}}, groupFrame(12))
	one.message(11)
	two.message(11)
	two.message(12)
	one.quiet()
}

func TestResume_ByTheClient(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s := w.connect(t, e, "U1", "&resume=1")
	s.next(chat.TypeHello, nil)
	o := await[frame.Open](g, 1)[0]
	if !o.ResumeExpected || o.Rehomed {
		t.Fatalf("open %+v", o)
	}
	s.write(`{"type":"resume","cursors":{"C1":7,"@user":2}}`)
	r := await[frame.Resume](g, 1)[0]
	slices.SortFunc(r.Cursors, func(a, b frame.Cursor) int { return strings.Compare(string(a.Channel), string(b.Channel)) })
	if d := cmp.Diff(frame.Resume{Session: o.Session, Cursors: []frame.Cursor{{Channel: "@user", Rev: 2}, {Channel: "C1", Rev: 7}}, Last: true}, r); d != "" {
		t.Fatal(d)
	}
	// The link fails during catch-up, while the client is still waiting for "resumed".
	g.onC1(frame.SessionFrame{Session: o.Session, Channel: "C1", From: 8, To: 8, Payload: event(8)})
	s.message(8)
	g.conn().Close(nil)
	again := await[frame.Open](g, 2)[1]
	if !again.ResumeExpected || again.Rehomed {
		t.Fatalf("open %+v", again)
	}
	rs := await[frame.Resume](g, 2)[1]
	if !slices.Contains(rs.Cursors, frame.Cursor{Channel: "C1", Rev: 8}) {
		t.Fatalf("resume %+v", rs)
	}
	s.quiet() // the edge does not forward the second hello
	s.write(`{"type":"resume","cursors":{}}`)
	if ee := s.errorEvent(); ee.Field != "type" {
		t.Fatalf("error %+v", ee)
	}
}

// A client sends its cursors as soon as it connects, possibly before the gateway knows the session.
// The edge must still send Open before Resume.
func TestResume_IsSentAfterOpen(t *testing.T) {
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	const clients, each = 32, 40
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for range each {
				w.connect(t, e, topology.UserID(fmt.Sprintf("U%d", i)), "&resume=1").write(`{"type":"resume","cursors":{"C1":7}}`)
			}
		})
	}
	all.Wait()
	await[frame.Resume](g, clients*each)
	opened := map[topology.SessionID]bool{}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, f := range g.frames {
		switch f := f.(type) {
		case frame.Open:
			opened[f.Session] = true
		case frame.Resume:
			if !opened[f.Session] {
				t.Fatalf("session %d: Resume arrived before Open", f.Session)
			}
		}
	}
}

func TestResume_MustBeFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s := w.connect(t, e, "U1", "&resume=1")
	s.next(chat.TypeHello, nil)
	s.write(`{"type":"ping","id":"x"}`)
	if ee := s.errorEvent(); ee.Field != "type" || ee.ID != "x" {
		t.Errorf("error %+v", ee)
	}
	if ce := s.closed(); ce.Code != 4002 {
		t.Errorf("closed with %v", ce)
	}
}

// C8: a cursor for a channel that the user is not a member of gets an error and does not keep the
// resume pending. A later link failure does not restart the client's resume.
func TestResume_C8_CursorOfANonMemberIsRejected(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s := w.connect(t, e, "U1", "&resume=1")
	s.next(chat.TypeHello, nil)
	s.write(`{"type":"resume","cursors":{"C1":10,"C99":7,"@user":3}}`)
	o := await[frame.Open](g, 1)[0]
	await[frame.Resume](g, 1)
	g.say(frame.LaneOf("C99"), frame.SessionFrame{Session: o.Session, Channel: "C99", Payload: chat.Encode(chat.ErrorEvent{Type: chat.TypeError, ChannelID: "C99", Kind: "not_found"})})
	if ee := s.errorEvent(); ee.ChannelID != "C99" {
		t.Errorf("error %+v", ee)
	}
	g.join(o.Session)
	g.onC1(groupFrame(11))
	s.message(11)
	g.conn().Close(nil)
	if again := await[frame.Open](g, 2)[1]; !again.Rehomed || again.ResumeExpected {
		t.Errorf("open %+v", again)
	}
	if r := await[frame.Resume](g, 2)[1]; slices.ContainsFunc(r.Cursors, func(c frame.Cursor) bool { return c.Channel == "C99" }) {
		t.Errorf("resume %+v", r)
	}
}

// The edge distinguishes a malformed resume frame from a missing one, and the error describes the
// problem.
func TestResume_MalformedFramesAreExplained(t *testing.T) {
	w := newWorld(t)
	w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	for send, want := range map[string]struct{ field, says string }{
		`{"type":"resume","cursors":"C1"}`:                                   {"cursors", "non-negative integer"},
		`{"type":"resume","cursors":[1]}`:                                    {"cursors", "non-negative integer"},
		`{"type":"resume","cursors":{"C1":-1}}`:                              {"cursors", "-1"},
		`{"type":"resume","cursors":{"C1":1.5}}`:                             {"cursors", "1.5"},
		`{"type":"resume","cursors":{"C1":"7"}}`:                             {"cursors", "string"},
		`{"type":"resume","cursors":{"C1":1e300}}`:                           {"cursors", "1e300"},
		`{"type":"resume","cursors":{"":1}}`:                                 {"cursors", "1 to 64 bytes"},
		`{"type":"resume","cursors":{"` + strings.Repeat("x", 65) + `":1}}`:  {"cursors", "has 65"},
		`{"type":"resume","cursors":` + manyCursors(chat.CursorsMax+1) + `}`: {"cursors", "10000"},
		`["resume"]`: {"", "JSON object"},
		`resume`:     {"", "JSON object"},
	} {
		t.Run(send[:min(len(send), 50)], func(t *testing.T) {
			s := w.connect(t, e, "U1", "&resume=1")
			s.next(chat.TypeHello, nil)
			s.write(send)
			if ee := s.errorEvent(); ee.Kind != "invalid" || ee.Field != want.field || !strings.Contains(ee.Detail, want.says) {
				t.Errorf("error %+v, want field %q and %q", ee, want.field, want.says)
			}
			if ce := s.closed(); ce.Code != 4002 || ce.Text != "no valid resume frame" {
				t.Errorf("closed with %v", ce)
			}
		})
	}
}

func manyCursors(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `,"C%d":1`, i)
	}
	return "{" + b.String()[1:] + "}"
}

func TestResume_TimesOut(t *testing.T) {
	t.Parallel()
	t.Run("TCP", func(t *testing.T) { // the edge reads from a TCP socket through its poller
		t.Parallel()
		awaitResumeTimeout(t, newWorld(t))
	})
	t.Run("simulated", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			if took := awaitResumeTimeout(t, newSimulatedWorld(t)); took > chat.ResumeWait+2*time.Second {
				t.Errorf("the edge waited %s for the resume frame, want about %s", took, chat.ResumeWait)
			}
		})
	})
}

// awaitResumeTimeout connects without sending the announced resume frame, and returns the time from
// the hello to the error.
func awaitResumeTimeout(t *testing.T, w *world) time.Duration {
	t.Helper()
	w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	dialed := time.Now()
	s := w.connect(t, e, "U1", "&resume=1")
	s.next(chat.TypeHello, nil)
	start := time.Now()
	if ee := s.errorEvent(); ee.Field != "type" {
		t.Errorf("error %+v", ee)
	}
	took := time.Since(start)
	if d := time.Since(dialed); d < chat.ResumeWait-time.Second {
		t.Errorf("the edge waited only %s for the resume frame, want about %s", d, chat.ResumeWait)
	}
	if ce := s.closed(); ce.Code != 4002 {
		t.Errorf("closed with %v", ce)
	}
	return took
}

func TestClientFrames_InvalidFramesAreExplained(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, _ := w.open(t, e, g, "U1")
	long := strings.Repeat("x", 200)
	for _, c := range []struct{ send, kind, field string }{
		{`garbage`, "invalid", ""},
		{`[]`, "invalid", ""},
		{`null`, "invalid", ""},
		{` "x"`, "invalid", ""},
		{"{\"type\":\"post\",\"text\":\"\xff\"}", "invalid", ""},
		{`{"id":"1"}`, "invalid", "type"},
		{`{"type":"dance"}`, "invalid", "type"},
		{`{"type":7}`, "invalid", "type"},
		{`{"type":"post","text":"x"}`, "invalid", "channel_id"},
		{`{"type":"post","channel_id":"C1"}`, "invalid", "text"},
		{`{"type":"post","channel_id":"C1","text":5}`, "invalid", "text"},
		{`{"type":"post","channel_id":"C1","text":"` + strings.Repeat("ü", 40_001) + `"}`, "invalid", "text"},
		{`{"type":"post","channel_id":"` + long + `","text":"x"}`, "invalid", "channel_id"},
		{`{"type":"post","channel_id":"C1","text":"x","client_msg_id":"` + long + `"}`, "invalid", "client_msg_id"},
		{`{"type":"post","channel_id":"C1","text":"x","thread_root":"` + long + `"}`, "invalid", "thread_root"},
		{`{"type":"post","channel_id":"C1","text":"x","file_ids":["F1"]}`, "invalid", "file_ids"},
		{`{"type":"mark_read","channel_id":"C1"}`, "invalid", "last_read_message_id"},
		{`{"type":"typing_start"}`, "invalid", "channel_id"},
		{`{"type":"resume","cursors":{}}`, "invalid", "type"},
		{`{"type":"resume","cursors":{"C1":-1}}`, "invalid", "cursors"},
		{`{"type":"ping","id":"` + long + `"}`, "invalid", "id"},
	} {
		s.write(c.send)
		if ee := s.errorEvent(); ee.Kind != c.kind || ee.Field != c.field || ee.Detail == "" || strings.HasPrefix(ee.Detail, ":") {
			t.Errorf("%.60s: %+v, want kind %s, field %q", c.send, ee, c.kind, c.field)
		}
	}
	s.quiet()
	if n := len(all[frame.Post](g)); n > 0 {
		t.Errorf("%d bad posts reached the gateway", n)
	}
}

func TestClientFrames_ReachTheGateway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, o := w.open(t, e, g, "U1")
	s.write(`{"type":"post","channel_id":"C1","text":"` + strings.Repeat("ü", 40_000) + `","thread_root":"M1"}`)
	s.write(`{"type":"typing_start","channel_id":"C1"}`)
	s.write(`{"type":"mark_read","id":"m","channel_id":"C1","last_read_message_id":"M9"}`)
	s.write(`{"type":"ping","id":"q","active":false}`)
	p := await[frame.Post](g, 1)[0]
	if p.Key == "" || p.ThreadRoot != "M1" || len(p.Text) != 80_000 || p.Session != o.Session {
		t.Errorf("post with key %q, root %s, %d bytes", p.Key, p.ThreadRoot, len(p.Text))
	}
	if f := await[frame.Typing](g, 1)[0]; f.Channel != "C1" {
		t.Errorf("typing %+v", f)
	}
	if f := await[frame.Activity](g, 1)[0]; f.Active {
		t.Errorf("activity %+v", f)
	}
	m := await[frame.MarkRead](g, 1)[0]
	if m.Message != "M9" || m.Req <= p.Req {
		t.Errorf("mark_read %+v after post %d", m, p.Req)
	}
	var pong chat.PongEvent
	s.next(chat.TypePong, &pong)
	if pong.ID != "q" {
		t.Errorf("pong %+v", pong)
	}
	g.onC1(frame.Answer{Session: o.Session, Req: m.Req, Body: frame.AnswerBody{Channel: "C1"}})
	b := s.read()
	if string(b) != `{"type":"ack","id":"m","channel_id":"C1"}` {
		t.Errorf("ack %s", b)
	}
	_ = s.ws.Close()
	if c := await[frame.Close](g, 1)[0]; c.Session != o.Session {
		t.Errorf("close %+v", c)
	}
}

// E3: if the gateway never responds to a post, the edge reports an unknown outcome.
func TestPost_E3_NoResponseMeansUnknownOutcome(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t, func(c *edge.Config) { c.HoldMax = 300 * time.Millisecond })
	s, _ := w.open(t, e, g, "U1")
	s.write(`{"type":"post","id":"a","channel_id":"C1","text":"x"}`)
	if ee := s.errorEvent(); ee.ID != "a" || ee.Kind != "unknown" || ee.Outcome != "unknown" {
		t.Errorf("error %+v", ee)
	}
	w.unlist("gw-1")
	g.stop()
	s.write(`{"type":"post","id":"b","channel_id":"C1","text":"x"}`)
	for {
		ee := s.errorEvent()
		if ee.ID == "b" {
			if ee.Outcome == "" {
				t.Errorf("error %+v", ee)
			}
			return
		}
	}
}

func TestFlood_IsBounded(t *testing.T) {
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t, func(c *edge.Config) { c.FramesPerS, c.FramesBurst = 1, 10 })
	s, _ := w.open(t, e, g, "U1")
	for range 20 {
		s.write(`{"type":"ping"}`)
	}
	refused := 0
	for range 20 {
		b := s.read()
		if strings.Contains(string(b), `"exhausted"`) {
			refused++
			if !strings.Contains(string(b), "retry_ms") {
				t.Errorf("%s does not say when to retry", b)
			}
		}
	}
	if refused < 9 || refused > 10 {
		t.Errorf("%d refused, want 10", refused)
	}
}

func TestSession_RejectedByTheGateway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	g.hello = func(frame.Open) []byte { return nil }
	e := w.edge(t)
	s := w.connect(t, e, "U1", "")
	o := await[frame.Open](g, 1)[0]
	g.say(frame.Control, frame.Refused{Session: o.Session, Kind: problem.Unavailable, Detail: "busy"})
	o = await[frame.Open](g, 2)[1]
	g.say(frame.Control, frame.Refused{Session: o.Session, Kind: problem.Unauthentic, Detail: "no such user"})
	if ee := s.errorEvent(); ee.Kind != "unauthentic" {
		t.Errorf("error %+v", ee)
	}
	if ce := s.closed(); ce.Code != 4003 {
		t.Errorf("closed with %v", ce)
	}
}

// An address that now belongs to a gateway of another cell is not used.
func TestLink_GatewayOfAnotherCell(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-2")
	wrong := g.info
	wrong.Cell = "eu-1"
	w.list(wrong)
	e := w.edge(t, func(c *edge.Config) { c.HomelessMax = time.Second })
	s := w.connect(t, e, "U1", "")
	if ee := s.errorEvent(); ee.Kind != "unavailable" {
		t.Errorf("error %+v", ee)
	}
	if n := len(all[frame.Open](g)); n > 0 {
		t.Errorf("%d sessions were opened on the wrong cell", n)
	}
}

// E1: if a gateway joins a session at the wrong rev, the edge resumes the session from its actual
// cursor.
func TestSession_E1_JoinAtAnotherRev(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, o := w.open(t, e, g, "U1") // the hello reported rev 10
	g.onC1(frame.GroupOpen{Group: 1, Workspace: "W1", Channel: "C1", Rev: 12}, frame.Join{Group: 1, Rev: 12, Sessions: []topology.SessionID{o.Session}}, groupFrame(13))
	again := await[frame.Open](g, 2)[1]
	r := await[frame.Resume](g, 1)[0]
	if r.Session != again.Session || !slices.Contains(r.Cursors, frame.Cursor{Channel: "C1", Rev: 10}) {
		t.Fatalf("resume %+v", r)
	}
	s.quiet()
}

// Pending requests are limited by count and by total size.
func TestPost_PendingRequestsAreBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t, func(c *edge.Config) { c.HoldPostsMax = 40 })
	s, o := w.open(t, e, g, "U1")
	text := strings.Repeat("ü", 40_000)
	for range 20 { // 13 posts fit in 1 MiB
		s.write(`{"type":"post","id":"big","channel_id":"C1","text":"` + text + `"}`)
	}
	for range 7 {
		if ee := s.errorEvent(); ee.Kind != "exhausted" || ee.RetryMS == 0 {
			t.Fatalf("error %+v", ee)
		}
	}
	for _, p := range await[frame.Post](g, 13) {
		g.onC1(frame.Answer{Session: o.Session, Req: p.Req, Body: frame.AnswerBody{Channel: "C1", Message: "M", Rev: 1, Seq: 1}})
		s.next(chat.TypeAck, nil)
	}
	for range 41 {
		s.write(`{"type":"mark_read","id":"m","channel_id":"C1","last_read_message_id":"M"}`)
	}
	if ee := s.errorEvent(); ee.Kind != "exhausted" {
		t.Fatalf("error %+v", ee)
	}
}
