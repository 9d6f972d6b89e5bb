package edge_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// stalledFailover connects users who each have a channel of their own, and moves them to a gateway that accepts no
// session. It returns that gateway, and the users whose sessions are still queued at the edge.
func stalledFailover(t *testing.T, users int) (next *fake, queued []topology.UserID, sockets map[topology.UserID]*socket) {
	t.Helper()
	w := newSimulatedWorld(t)
	first := w.gateway(t, "gw-1", "eu-1")
	first.hello = func(o frame.Open) []byte {
		return chat.Encode(chat.Hello{Type: chat.TypeHello, UserID: o.User, Channels: []chat.HelloChannel{{ID: topology.ChannelID("C" + o.User), Rev: 1}}})
	}
	e := w.edge(t)
	sockets = map[topology.UserID]*socket{}
	for i := range users {
		u := topology.UserID(fmt.Sprint("U", i))
		sockets[u] = w.connect(t, e, u, "")
		sockets[u].next(chat.TypeHello, &chat.Hello{})
	}
	next = w.gateway(t, "gw-2", "eu-1")
	next.hello = func(frame.Open) []byte { return nil }
	w.unlist("gw-1")
	first.stop()
	await[frame.Open](next, 100)
	<-time.After(50 * time.Millisecond)
	for u := range sockets {
		if !hasOpened(next, u) {
			queued = append(queued, u)
		}
	}
	if len(queued) < 10 {
		t.Fatalf("the edge holds back only %d of %d sessions from a gateway that does not respond", len(queued), users)
	}
	return next, queued, sockets
}

func hasOpened(g *fake, u topology.UserID) bool {
	return slices.ContainsFunc(all[frame.Open](g), func(o frame.Open) bool { return o.User == u })
}

func TestRehome_SessionsWithAPostOrAChangeOvertakeIdleOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, queued, sockets := stalledFailover(t, 200)
		before := len(all[frame.Open](g))
		author, reader := queued[0], queued[1]
		sockets[author].write(`{"type":"post","id":"a","channel_id":"C1","text":"hello"}`)
		g.say(frame.Control, frame.Changed{Workspace: "W1", Channel: topology.ChannelID("C" + reader)})
		<-time.After(50 * time.Millisecond)
		if n := len(all[frame.Open](g)) - before; n != 2 || !hasOpened(g, author) || !hasOpened(g, reader) {
			t.Errorf("%d more sessions were opened, want only the author's and the reader's", n)
		}
		await[frame.Open](g, 200) // a gateway that never responds does not hold the others forever
	})
}

func TestRehome_PostGetsAFullTimeoutOnTheNewGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, queued, sockets := stalledFailover(t, 150)
		author := sockets[queued[0]]
		author.write(`{"type":"post","id":"a","channel_id":"C1","text":"hello"}`)
		<-time.After(8 * time.Second)
		for _, o := range all[frame.Open](g) {
			if o.User == queued[0] {
				g.say(frame.Control, frame.Opened{Session: o.Session, Payload: helloOf(o)})
			}
		}
		p := await[frame.Post](g, 1)[0]
		<-time.After(8 * time.Second)
		g.onC1(frame.Answer{Session: p.Session, Req: p.Req, Body: frame.AnswerBody{Channel: "C1", Message: "M1", TS: 1, Seq: 1, Rev: 1}})
		author.next(chat.TypeAck, &chat.AckEvent{})
	})
}

func TestHeartbeat_CausesNoWorkInTheCell(t *testing.T) {
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	s, _ := w.open(t, w.edge(t), g, "U1")
	for range 100 {
		s.write(`{"type":"ping"}`)
		s.next(chat.TypePong, &chat.PongEvent{})
	}
	s.write(`{"type":"post","id":"a","channel_id":"C1","text":"after the pings"}`)
	await[frame.Post](g, 1)
	if frames := all[frame.Frame](g); len(frames) != 2 {
		t.Errorf("the gateway received %v, want only the Open and the Post", frames)
	}
}

func TestShed_AsksClientsOneAfterAnotherAndClosesNoSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimulatedWorld(t)
		w.gateway(t, "gw-1", "eu-1")
		e := w.edge(t)
		var sockets []*socket
		for i := range 250 {
			s := w.connect(t, e, topology.UserID(fmt.Sprint("U", i)), "")
			s.next(chat.TypeHello, &chat.Hello{})
			sockets = append(sockets, s)
		}
		began := time.Now()
		e.Shed(t.Context())
		if took := time.Since(began); took != 500*time.Millisecond {
			t.Errorf("asking 50 clients took %s", took)
		}
		<-time.After(5 * time.Second)
		asked := 0
		for _, s := range sockets {
			s.write(`{"type":"ping"}`)
			if string(s.read()) != `{"type":"pong"}` {
				asked++
				s.next(chat.TypePong, &chat.PongEvent{})
			}
		}
		if asked != 50 {
			t.Errorf("%d of 250 clients were asked to leave, want 50", asked)
		}
	})
}
