package edge_test

import (
	"fmt"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Delayed reactions keep their order relative to messages, and arrive even if nothing follows them.
func TestSession_ReactionBurstArrivesInOrder(t *testing.T) {
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	var sockets []*socket
	var sessions []topology.SessionID
	for i := range 60 {
		s, o := w.open(t, e, g, topology.UserID(fmt.Sprint("U", i)))
		sockets, sessions = append(sockets, s), append(sessions, o.Session)
	}
	g.join(sessions...)
	const first, message, last = 11, 100, 400
	for rev := first; rev <= last; rev++ {
		f := groupFrame(rev)
		if rev != message {
			f.Payload = chat.Encode(chat.AmendmentEvent{Type: chat.TypeReactionAdded, ChannelID: "C1", Rev: topology.Rev(rev), Name: "tada"})
		}
		g.onC1(f)
	}
	for _, s := range sockets {
		for rev := first; rev <= last; rev++ {
			var got chat.Envelope
			if rev == message {
				s.message(rev)
			} else if s.next(chat.TypeReactionAdded, &got); got.Rev != topology.Rev(rev) {
				t.Fatalf("received rev %d, want %d", got.Rev, rev)
			}
		}
	}
}
