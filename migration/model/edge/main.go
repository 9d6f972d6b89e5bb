// Edge models what a client notices while its workspace goes from cell X to cell Y
// and back: posts over a socket whose edge holds them until they are answered, the
// stream of events with its cursor, and posts and reads over HTTP, each through
// either of two edges whose routes may be old: etcd may tell them at any time after
// the commit, or never.
//
// The cells are as ../main.go shows them to be: one owner, and the target opens
// with the whole log.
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

// A variant is the protocol with one thing taken away.
type variant struct {
	name       string
	refuse     bool // a fenced cell returns single posts and goes on with the next
	sentOnce   bool // the edge does not send again what it sent to the old owner
	oldLink    bool // the edge takes events of a gateway that it has left
	fencedOpen bool // a fenced cell opens sessions
	fencedRead bool // a fenced cell answers reads
	noKey      bool // the edge repeats an HTTP post that has no key
	noCell     bool // `moved` names the epoch only, and who says it is taken for the owner
	notSelf    bool // a fenced cell that is asked by an old epoch names the other cell
}

// What a cell's row says.
const (
	absent uint8 = iota
	copying
	open
	fenced
)

type cell struct {
	State, Epoch uint8
	Len          uint8 // so much of the log it has
}

type route struct{ Cell, Epoch uint8 }

// session is a socket at a gateway, with the posts that wait there, a bit each.
type session struct {
	Open  bool
	At    route
	Posts uint8
}

type state struct {
	Epoch, Begun uint8 // Raft's epoch, and how many moves there were
	C            [2]cell
	Log          [messages]uint8
	Route        [2]route // of each edge

	Edge    uint8 // where the client's socket is
	Now     session
	Old     session  // one that the edge has left; its gateway may not know yet
	Given   uint8    // posts that the client handed in
	Sent    uint8    // variant sentOnce only
	Acked   uint8    // a bit each
	Cursor  uint8    // the client has every rev up to here
	Late    uint8    // variant oldLink only: an event under way from the old gateway
	Back    bool     // variant refuse only: the edge is to be told that a post was returned
	Request [2]uint8 // an HTTP post under way to a cell, by its epoch
	Knows   uint8    // the highest rev that the client was told of
	Bad     string
}

var name = [2]string{"X", "Y"}

func (s *state) owner() uint8 { return (s.Epoch - 1) % 2 }

func (s *state) serves(r route) bool {
	return s.C[r.Cell].State == open && s.C[r.Cell].Epoch == r.Epoch
}

// isStale reports whether the cell knows that it is not asked at its own epoch.
func (s *state) isStale(r route) bool { return s.C[r.Cell].Epoch > r.Epoch }

func (s *state) head() (n uint8) {
	for n < messages && s.Log[n] != 0 {
		n++
	}
	return n
}

// post keeps a message once and says where; 0 = there is no room left to look at.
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

// dequeue takes the first post out of a gateway's queue.
func (q *session) dequeue() (m uint8) {
	for m = 1; q.Posts>>m&1 == 0; m++ {
	}
	q.Posts &^= 1 << m
	return m
}

// detach is an edge that takes its session from a gateway, or a link that breaks.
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
	}, "the client posts its next message; the edge holds it and sends it on")
	a.Add(true, func(s *state) bool {
		r := s.Route[s.Edge]
		if s.Now.Open || !s.serves(r) && !(v.fencedOpen && s.C[r.Cell].State == fenced && s.C[r.Cell].Epoch == r.Epoch) {
			return false
		}
		if s.Cursor > s.C[r.Cell].Len {
			s.Bad = "3 (no silent gap): a cell that is behind the client's cursor sends it back"
		}
		held := (uint8(1)<<(s.Given+1) - 2) &^ s.Acked
		if v.sentOnce {
			held &^= s.Sent
			s.Sent |= held
		}
		s.Now = session{true, r, held}
		return true
	}, "the edge opens the session by its route, with the cursor, and sends what it holds, in order")
	a.Add(true, func(s *state) bool {
		if !s.Now.Open || s.Now.Posts == 0 || !s.serves(s.Now.At) {
			return false
		}
		m := s.Now.dequeue()
		s.Knows = max(s.Knows, s.post(s.Now.At.Cell, m, false))
		s.Acked |= 1 << m
		return true
	}, "the gateway does the first post that waits; the client is answered")
	a.Add(false, func(s *state) bool {
		if !s.Now.Open || s.Now.Posts == 0 || !s.serves(s.Now.At) {
			return false
		}
		s.post(s.Now.At.Cell, s.Now.dequeue(), false)
		v.detach(s)
		return true
	}, "the gateway does the first post that waits; the link breaks before the answer")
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
	}, "the gateway ends the session, with all posts that wait: the cell is fenced, or not the owner")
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
	}, "the gateway that was left does a post that waited, or forgets the session")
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
			}, "the fenced cell returns the first post that waits")
		}
		a.Add(true, func(s *state) bool {
			was := s.Back && s.Now.Open
			v.detach(s)
			return was
		}, "the edge hears that a post was returned, and leaves")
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
				s.Bad = "3 (exactly once): an event comes twice"
			}
			s.Cursor = max(s.Cursor, l)
		}
		return l != 0
	}, "an event of the gateway that was left arrives; the edge drops it")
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
		}, "edge %d sends the HTTP post by its route, perhaps again", e+1)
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
		}, "edge %d asks by an old route and is told `moved`, to which cell and epoch", e+1)
		a.Add(false, func(s *state) bool {
			s.Route[e] = route{s.owner(), s.Epoch}
			return true
		}, "edge %d has the present route from etcd", e+1)
		a.Add(false, func(s *state) bool {
			r := s.Route[e]
			c := s.C[r.Cell]
			if c.Epoch == r.Epoch && (c.State == open || v.fencedRead && c.State == fenced) && c.Len < s.Knows {
				s.Bad = "1 (kept): a read lacks what its reader was told of"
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
			}, "%s does the HTTP post, or refuses its epoch%s", name[c], map[bool]string{true: "; the answer is lost"}[lost])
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
			return fmt.Sprintf("6 (retry): message %d is there twice", m)
		}
		at[m] = i + 1
	}
	if at[2] != 0 && (at[1] == 0 || at[1] > at[2]) {
		return "2 (order): a client's second message is before its first"
	}
	return ""
}

// healed: all that was posted is answered, and the client is up to date.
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
			Healed: healed, Else: "the client waits for ever",
		})
	}
	steps.Run(ms)
}
