// Edge models what a client observes while its workspace moves from cell X to cell Y and back. It
// covers WebSocket posts, which the edge buffers until they are acked, the event stream with its
// cursor, and HTTP posts and reads. Each can go through either of two edges whose routes may be
// stale: the etcd update can arrive at any time after the commit, or never.
//
// The model assumes what ../cells verifies: there is one owner, and the target opens with the
// complete log.
//
// Run: go run ./migration/model/edge
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	moves    = 3
	messages = 3 // 1 and 2 over the socket, in this order; 3 over HTTP
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name       string
	refuse     bool // a fenced cell rejects individual posts and continues with the next
	sentOnce   bool // the edge does not resend posts that it sent to the previous owner
	oldLink    bool // the edge accepts events from the session's previous gateway
	fencedOpen bool // a fenced cell opens sessions
	fencedRead bool // a fenced cell serves reads
	noKey      bool // the edge retries an HTTP post without an idempotency key
	noCell     bool // `moved` carries only the epoch, and its sender is assumed to be the owner
	notSelf    bool // a fenced cell redirects a request with a stale epoch to the other cell
}

// States of a cell's workspace row.
const (
	absent uint8 = iota
	copying
	open
	fenced
)

type cell struct {
	State, Epoch uint8
	Len          uint8 // number of log entries that the cell has
}

type route struct{ Cell, Epoch uint8 }

// session is a client connection at a gateway, with a bit set of its queued posts.
type session struct {
	Open  bool
	At    route
	Posts uint8
}

type state struct {
	Epoch, Begun uint8 // the epoch in Raft, and the number of moves started
	C            [2]cell
	Log          [messages]uint8
	Route        [2]route // each edge's route

	Edge    uint8 // the edge that the client is connected to
	Now     session
	Old     session  // a session that the edge abandoned; its gateway may not know yet
	Given   uint8    // number of posts that the client submitted
	Sent    uint8    // used only by the sentOnce variant
	Acked   uint8    // bit set of acked posts
	Cursor  uint8    // the client has every rev up to here
	Late    uint8    // oldLink variant only: an event in flight from the previous gateway
	Back    bool     // refuse variant only: a rejection is in flight to the edge
	Request [2]uint8 // epoch of the HTTP post in flight to each cell
	Knows   uint8    // the highest rev that the client has seen
	Bad     string
}

var name = [2]string{"X", "Y"}

func (s *state) owner() uint8 { return (s.Epoch - 1) % 2 }

func (s *state) serves(r route) bool {
	return s.C[r.Cell].State == open && s.C[r.Cell].Epoch == r.Epoch
}

// isStale reports whether the route's cell knows of a newer epoch than the route's.
func (s *state) isStale(r route) bool { return s.C[r.Cell].Epoch > r.Epoch }

func (s *state) head() (n uint8) {
	for n < messages && s.Log[n] != 0 {
		n++
	}
	return n
}

// post stores a message, deduplicating it unless skipDedupe is set, and returns its position. It
// returns 0 if the log is full.
func (s *state) post(c, m uint8, skipDedupe bool) uint8 {
	for i, x := range s.Log {
		if x == m && !skipDedupe {
			return uint8(i + 1)
		}
	}
	n := s.head()
	if n < messages {
		s.Log[n] = m
		s.C[c].Len = n + 1
		return n + 1
	}
	return 0
}

// dequeue removes and returns the first post in a gateway's queue.
func (q *session) dequeue() (m uint8) {
	for m = 1; q.Posts>>m&1 == 0; m++ {
	}
	q.Posts &^= 1 << m
	return m
}

// detach models an edge that abandons its gateway session, or a broken link.
func (v variant) detach(s *state) {
	if v.oldLink && s.C[s.Now.At.Cell].Len > s.Cursor {
		s.Late = s.Cursor + 1
	}
	s.Old, s.Now, s.Back = s.Now, session{}, false
	if s.Old.Posts == 0 {
		s.Old = session{}
	}
}

type actions = steps.Actions[state]

func (v variant) socket(a *actions) {
	a.Add(false, func(s *state) bool {
		if s.Given == 2 {
			return false
		}
		s.Given++
		if s.Now.Open {
			s.Now.Posts |= 1 << s.Given
			if v.sentOnce {
				s.Sent |= 1 << s.Given
			}
		}
		return true
	}, "the client posts its next message; the edge buffers and forwards it")
	a.Add(true, func(s *state) bool {
		r := s.Route[s.Edge]
		if s.Now.Open || !s.serves(r) && !(v.fencedOpen && s.C[r.Cell].State == fenced && s.C[r.Cell].Epoch == r.Epoch) {
			return false
		}
		if s.Cursor > s.C[r.Cell].Len {
			s.Bad = "invariant 3 (no silent gap): a cell that is behind the client's cursor rewinds it"
		}
		held := (uint8(1)<<(s.Given+1) - 2) &^ s.Acked
		if v.sentOnce {
			held &^= s.Sent
			s.Sent |= held
		}
		s.Now = session{true, r, held}
		return true
	}, "the edge opens the session using its route and the cursor, and sends the buffered posts in order")
	a.Add(true, func(s *state) bool {
		if !s.Now.Open || s.Now.Posts == 0 || !s.serves(s.Now.At) {
			return false
		}
		m := s.Now.dequeue()
		s.Knows = max(s.Knows, s.post(s.Now.At.Cell, m, false))
		s.Acked |= 1 << m
		return true
	}, "the gateway commits the first queued post; the client gets the ack")
	a.Add(false, func(s *state) bool {
		if !s.Now.Open || s.Now.Posts == 0 || !s.serves(s.Now.At) {
			return false
		}
		s.post(s.Now.At.Cell, s.Now.dequeue(), false)
		v.detach(s)
		return true
	}, "the gateway commits the first queued post; the link breaks before the ack")
	a.Add(false, func(s *state) bool {
		was := s.Now.Open
		v.detach(s)
		return was
	}, "the link breaks")
	a.Add(false, func(s *state) bool {
		if s.Now.Open {
			v.detach(s)
		}
		s.Edge = 1 - s.Edge
		return true
	}, "the client connects to the other edge")
	a.Add(true, func(s *state) bool {
		if !s.Now.Open || !s.isStale(s.Now.At) && s.C[s.Now.At.Cell].State != fenced {
			return false
		}
		s.Now = session{}
		return true
	}, "the gateway closes the session and drops its queued posts: the cell is fenced or not the owner")
	a.Add(true, func(s *state) bool {
		q := &s.Old
		if !q.Open {
			return false
		}
		if q.Posts == 0 || !s.serves(q.At) {
			*q = session{}
			return true
		}
		s.post(q.At.Cell, q.dequeue(), false)
		if q.Posts == 0 {
			*q = session{}
		}
		return true
	}, "the previous gateway commits a queued post or drops the session")
	if v.refuse {
		for _, which := range []bool{true, false} {
			a.Add(false, func(s *state) bool {
				q := &s.Now
				if !which {
					q = &s.Old
				}
				if !q.Open || q.Posts == 0 || s.C[q.At.Cell].State != fenced {
					return false
				}
				q.dequeue()
				s.Back = s.Back || which
				return true
			}, "the fenced cell rejects the first queued post")
		}
		a.Add(true, func(s *state) bool {
			was := s.Back && s.Now.Open
			v.detach(s)
			return was
		}, "the edge receives the rejection and abandons the session")
	}
	a.Add(true, func(s *state) bool {
		if !s.Now.Open || s.C[s.Now.At.Cell].Len <= s.Cursor || s.isStale(s.Now.At) {
			return false
		}
		s.Cursor++
		s.Knows = max(s.Knows, s.Cursor)
		return true
	}, "the client gets the next event")
	a.Add(true, func(s *state) bool {
		l := s.Late
		s.Late = 0
		if v.oldLink && l != 0 {
			if l <= s.Cursor {
				s.Bad = "invariant 3 (exactly once): an event was delivered twice"
			}
			s.Cursor = max(s.Cursor, l)
		}
		return l != 0
	}, "an event from the previous gateway arrives; the edge drops it")
}

func (v variant) http(a *actions) {
	for e := range 2 {
		a.Add(false, func(s *state) bool {
			r := s.Route[e]
			if s.Acked>>3&1 == 1 || s.Request[r.Cell] != 0 {
				return false
			}
			s.Request[r.Cell] = r.Epoch
			return true
		}, "edge %d sends or retries the HTTP post using its route", e+1)
		a.Add(true, func(s *state) bool {
			r := s.Route[e]
			c := s.C[r.Cell]
			if !s.isStale(r) {
				return false
			}
			s.Route[e] = route{r.Cell, c.Epoch}
			if (c.State == absent || c.State == copying) && !v.noCell || v.notSelf && c.State == fenced {
				s.Route[e].Cell = 1 - r.Cell // a fenced cell is still the owner, and names itself
			}
			return true
		}, "edge %d uses a stale route and receives `moved` with the new cell and epoch", e+1)
		a.Add(false, func(s *state) bool {
			s.Route[e] = route{s.owner(), s.Epoch}
			return true
		}, "edge %d gets the current route from etcd", e+1)
		a.Add(false, func(s *state) bool {
			r := s.Route[e]
			c := s.C[r.Cell]
			if c.Epoch == r.Epoch && (c.State == open || v.fencedRead && c.State == fenced) && c.Len < s.Knows {
				s.Bad = "invariant 1 (durability): a read misses a message that the client has already seen"
			}
			return s.Bad != ""
		}, "the client reads through edge %d", e+1)
	}
	for c := range uint8(2) {
		for _, lost := range []bool{false, true} {
			a.Add(!lost, func(s *state) bool {
				r := route{c, s.Request[c]}
				if r.Epoch == 0 || !s.serves(r) && !s.isStale(r) {
					return false
				}
				s.Request[c] = 0
				if !s.serves(r) {
					return true
				}
				at := s.post(c, 3, v.noKey)
				if !lost {
					s.Acked |= 1 << 3
					s.Knows = max(s.Knows, at)
				}
				return true
			}, "%s commits the HTTP post or rejects its epoch%s", name[c], map[bool]string{true: "; the response is lost"}[lost])
		}
	}
}

func (v variant) move(a *actions) {
	a.Add(false, func(s *state) bool {
		c := &s.C[s.owner()]
		if s.Begun == moves || c.State != open {
			return false
		}
		s.Begun++
		c.State = fenced
		return true
	}, "the source is fenced and closed")
	a.Add(false, func(s *state) bool {
		c := &s.C[s.owner()]
		was := c.State
		c.State = open
		return was == fenced
	}, "the move is aborted; the source opens again")
	a.Add(true, func(s *state) bool {
		f, t := &s.C[s.owner()], &s.C[1-s.owner()]
		if f.State != fenced {
			return false
		}
		s.Epoch++
		t.State, t.Len = copying, f.Len
		return true
	}, "the move is committed, epoch + 1")
	a.Add(true, func(s *state) bool {
		t := &s.C[s.owner()]
		was := t.State
		t.State, t.Epoch = open, s.Epoch
		return was == copying
	}, "the target opens")
	a.Add(true, func(s *state) bool {
		f := &s.C[1-s.owner()]
		was := f.State
		f.State, f.Epoch = absent, s.Epoch
		return was == fenced
	}, "the source learns that the move is committed")
}

func invariant(s *state) string {
	if s.Bad != "" {
		return s.Bad
	}
	var at [messages + 1]int
	for i, m := range s.Log {
		if m != 0 && at[m] != 0 {
			return fmt.Sprintf("invariant 6 (idempotent retry): message %d is stored twice", m)
		}
		at[m] = i + 1
	}
	if at[2] != 0 && (at[1] == 0 || at[1] > at[2]) {
		return "invariant 2 (order): a client's second message precedes its first"
	}
	return ""
}

// healed reports whether all posts are acked and the client is up to date.
func healed(s *state) bool {
	return s.Now.Open && s.Now.At == route{s.owner(), s.Epoch} && s.serves(s.Now.At) &&
		s.Acked|8 == uint8(1)<<(s.Given+1)-2|8 && s.Cursor == s.head()
}

func main() {
	start := state{Epoch: 1, Route: [2]route{{0, 1}, {0, 1}}}
	start.C[0] = cell{State: open, Epoch: 1}
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "fenced cell returns single posts", refuse: true},
		{name: "held posts not sent again", sentOnce: true},
		{name: "events of the old gateway count", oldLink: true},
		{name: "fenced cell opens sessions", fencedOpen: true},
		{name: "fenced cell answers reads", fencedRead: true},
		{name: "HTTP post without a key", noKey: true},
		{name: "moved does not name the cell", noCell: true},
		{name: "fenced cell names the other", notSelf: true},
	} {
		var a actions
		v.socket(&a)
		v.http(&a)
		v.move(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: start, Actions: a, Invariant: invariant,
			Healed: healed, Else: "the client waits forever",
		})
	}
	steps.Run(ms)
}
