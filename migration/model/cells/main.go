// Move models who owns a workspace, and where its posts are kept, while it goes
// from cell X to cell Y and back: two shards with a channel each, channel servers
// that are overtaken, paused or restarted in the middle of `Close`, and a
// controller whose orders come late, twice or never.
//
// Nothing here has a clock. An order may arrive at any time once the Raft entry
// that it follows from exists, so the state needs no network.
//
// Run: go run ./migration/model/cells
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	moves    = 3 // one after the other, each from the present owner to the other cell
	messages = 3 // 1 and 2 go to the channel of shard 0, 3 to that of shard 1
	rows     = 2 // a channel's log has so many
	pauses   = 1 // servers that stand still and are overtaken
)

// A variant is the protocol with one thing taken away.
type variant struct {
	name           string
	closeEarly     bool // `Close` goes out before the fence row is stored
	closeChecked   bool // a post that was checked before `Close` still gets its turn
	closeInFlight  bool // `Close` reports the confirmed head while a turn is under way
	closeFence     bool // `Close` does not read the shard's fence: an overtaken server answers, too
	closeSilent    bool // a silent server's log is read without taking its shard
	trustCache     bool // who takes a shard believes the directory's memory of the row
	ackFence       bool // a post is acked without reading the shard's fence
	staleResponses bool // answers to `Close` count for whatever move runs
	commitEarly    bool // commits before the target has everything
	countWritten   bool // the target counts rows that it wrote and did not confirm
	copyWritten    bool // the source sends rows that it wrote and did not confirm
	copyTwice      bool // the target takes a page that comes twice for two
	keys           bool // keys of copied messages are not known at the target
	phase          bool // Raft takes committed(m) after aborted(m), from a former leader
	nextEarly      bool // the next move starts before the target has opened
	lateCopy       bool // a copy order counts whatever the row's move is
	lateOpen       bool // so does an open order
	lateFence      bool // so does a fence order
	lateReopen     bool // so does the order to open again after an abort
	reopenFirst    bool // such an order is not noted if it comes before its fence
	timer          bool // the source opens again by itself
	skipLiveness   bool // searched past states without progress, to what they lead to
}

// What a cell's row says.
const (
	none uint8 = iota
	copying
	open
	fenced
)

// ownership is what a channel server has in memory of a shard that it owns.
type ownership struct {
	Door  bool  // has seen the row open, and does not ask again until `Close`
	Post  uint8 // message that was let in, 0 = none
	Wrote bool  // the log's last row is this owner's and not confirmed yet
}

// staleOwner is an owner of shard 0 that was overtaken while it stood still.
type staleOwner struct {
	Here       bool
	Head, Post uint8
}

type cell struct {
	State, Move uint8 // the row: what, and by which move's order
	Log         [2][rows]uint8
	Copied      [2]uint8 // variant keys only
	Hold        [2]ownership
	Old         staleOwner
}

// Raft's last word on a move.
const (
	switching uint8 = iota + 1
	committed
	aborted
)

type state struct {
	C     [2]cell
	Move  uint8            // the latest
	Raft  [moves + 1]uint8 // a word for each move
	Heads [2]uint8         // in the controller's memory: what `Close` reported, +1
	Done  uint8            // cells that stored the move's last order: it is repeated no more
	Told  [messages]uint8  // place at which somebody was told of a message, by ack or event
	Pause uint8            // servers that were overtaken so far
	Bad   string
}

var name = [2]string{"X", "Y"}

func shardOf(m uint8) int { return int(m / 3) }

func head(l [rows]uint8) (n uint8) {
	for n < rows && l[n] != 0 {
		n++
	}
	return n
}

func position(l [rows]uint8, m uint8) uint8 {
	for i, x := range l {
		if x == m {
			return uint8(i + 1)
		}
	}
	return 0
}

// confirmed is how much of a channel's log is.
func (c *cell) confirmed(sh int) uint8 {
	n := head(c.Log[sh])
	if c.Hold[sh].Wrote {
		n--
	}
	return n
}

// source is the cell that move m starts from.
func (s *state) source(m uint8) (c int) {
	for i := uint8(1); i < m; i++ {
		if s.Raft[i] == committed {
			c = 1 - c
		}
	}
	return c
}

func (s *state) owner() int { return s.source(s.Move + 1) }

// ack is an ack, and the event that goes with it.
func (s *state) ack(c int, m, at uint8) {
	if s.owner() != c {
		s.Bad = "5 (one writer): acked and shown by a cell that is not the owner"
	}
	if was := s.Told[m-1]; was != 0 && was != at {
		s.Bad = "6 (retry): one message acked at two places"
	}
	s.Told[m-1] = at
}

type actions = steps.Actions[state]

// posts are what edges and channel servers do. An edge's route may be as old as
// it likes, so a post may come to either cell.
func (v variant) posts(a *actions) {
	for c := range 2 {
		for m := uint8(1); m <= messages; m++ {
			sh := shardOf(m)
			a.Add(false, func(s *state) bool {
				x := &s.C[c]
				h := &x.Hold[sh]
				if h.Post != 0 || h.Wrote || !h.Door && x.State != open && !(v.trustCache && x.State == fenced) {
					return false
				}
				h.Door = true
				if at := position(x.Log[sh], m); at > x.Copied[sh] {
					s.ack(c, m, at)
				} else {
					h.Post = m
				}
				return true
			}, "%s checks message %d and lets it in, or answers its repeat", name[c], m)
		}
		for sh := range 2 {
			a.Add(true, func(s *state) bool {
				h, l := &s.C[c].Hold[sh], &s.C[c].Log[sh]
				n := head(*l)
				if h.Post == 0 || h.Wrote || n == rows || !h.Door && !v.closeChecked {
					return false
				}
				l[n], h.Wrote = h.Post, true
				return true
			}, "%s, shard %d: a turn looks at the door and writes the post", name[c], sh)
			a.Add(true, func(s *state) bool {
				h := &s.C[c].Hold[sh]
				if !h.Wrote {
					return false
				}
				if h.Post != 0 {
					s.ack(c, h.Post, head(s.C[c].Log[sh]))
				}
				h.Post, h.Wrote = 0, false
				return true
			}, "%s, shard %d: the fence is read; the row counts, its post is acked and shown", name[c], sh)
			a.Add(false, func(s *state) bool {
				x := &s.C[c]
				for at := range x.confirmed(sh) {
					s.ack(c, x.Log[sh][at], at+1)
				}
				return x.Hold[sh].Door
			}, "%s, shard %d: what the log has is shown", name[c], sh)
			v.faults(a, c, sh, true, "")
			v.faults(a, c, sh, false, "; the row under way is lost")
		}
		a.Add(true, func(s *state) bool {
			o := s.C[c].Old
			s.C[c].Old = staleOwner{}
			if v.ackFence && o.Post != 0 {
				s.ack(c, o.Post, o.Head+1)
			}
			return o.Here
		}, "%s, shard 0: the overtaken server wakes up; its write is born dead", name[c])
	}
}

// faults of a shard's server: the next owner finds the row under way, or not.
func (v variant) faults(a *actions, c, sh int, keep bool, how string) {
	lose := func(s *state) bool {
		x := &s.C[c]
		if !keep {
			if !x.Hold[sh].Wrote {
				return false
			}
			x.Log[sh][head(x.Log[sh])-1] = 0
		}
		x.Hold[sh] = ownership{}
		return true
	}
	a.Add(false, lose, "%s, shard %d: its server restarts%s", name[c], sh, how)
	if sh == 0 {
		a.Add(false, func(s *state) bool {
			x := &s.C[c]
			if s.Pause == pauses {
				return false
			}
			s.Pause++
			x.Old = staleOwner{true, x.confirmed(0), x.Hold[0].Post}
			return lose(s)
		}, "%s, shard 0: its server stands still and is overtaken%s", name[c], how)
	}
}

// stream: the target pulls, and keeps a row as it keeps a post.
func (v variant) stream(a *actions) {
	for c := range 2 {
		for sh := range 2 {
			a.Add(true, func(s *state) bool {
				t, f := &s.C[c], &s.C[1-c]
				n, have := head(t.Log[sh]), f.confirmed(sh)
				if v.copyWritten {
					have = head(f.Log[sh])
				}
				if s.Raft[s.Move] != switching || t.State != copying || t.Move != s.Move || t.Hold[sh].Wrote || n >= have {
					return false
				}
				t.Log[sh][n], t.Hold[sh].Wrote = f.Log[sh][n], true
				if v.keys {
					t.Copied[sh] = n + 1
				}
				return true
			}, "%s, shard %d: the next row is copied", name[c], sh)
			if v.copyTwice {
				a.Add(false, func(s *state) bool {
					t := &s.C[c]
					n := head(t.Log[sh])
					if t.State != copying || t.Hold[sh].Wrote || n == 0 || n == rows {
						return false
					}
					t.Log[sh][n] = t.Log[sh][n-1]
					return true
				}, "%s, shard %d: the last page comes again", name[c], sh)
			}
		}
	}
}

// closing is `Close`: the row is stored before anybody is asked.
func (v variant) closing(a *actions) {
	source := func(s *state) (x *cell, asked bool) {
		x = &s.C[s.source(s.Move)]
		return x, s.Raft[s.Move] == switching && (x.State == fenced && x.Move == s.Move || v.closeEarly)
	}
	for sh := range 2 {
		a.Add(true, func(s *state) bool {
			x, asked := source(s)
			h := &x.Hold[sh]
			if !asked || s.Heads[sh] != 0 || h.Wrote && !v.closeInFlight {
				return false
			}
			h.Door = false
			if !h.Wrote && !v.closeChecked {
				h.Post = 0 // held: its edge has it, too
			}
			s.Heads[sh] = x.confirmed(sh) + 1
			return true
		}, "source, shard %d: `Close` shuts the door, waits for turns, reads the fence, reports the head", sh)
		if v.closeSilent {
			a.Add(false, func(s *state) bool {
				x, asked := source(s)
				s.Heads[sh] = x.confirmed(sh) + 1
				return asked
			}, "source, shard %d: no answer to `Close`, so the log is read", sh)
		}
	}
	for c := range 2 {
		for sh := range 2 {
			a.Add(false, func(s *state) bool {
				h := &s.C[c].Hold[sh]
				was := h.Door
				h.Door = false
				return was
			}, "%s, shard %d: a late `Close` of an older move shuts the door; the row will open it", name[c], sh)
		}
	}
	if v.closeFence {
		a.Add(false, func(s *state) bool {
			x, asked := source(s)
			s.Heads[0] = x.Old.Head + 1
			return asked && x.Old.Here
		}, "source, shard 0: the overtaken server answers `Close`")
	}
}

// raft is the controller: its decisions are entries with a condition; all else it
// may forget. begun(m) and switching(m) are one entry here, since the fence may
// come as late as it likes: until then the source is open and its log is copied.
func (v variant) raft(a *actions) {
	for m := uint8(1); m <= moves; m++ {
		a.Add(false, func(s *state) bool {
			if s.Move != m-1 || s.Raft[m-1] == switching || s.C[s.owner()].State == copying && !v.nextEarly {
				return false
			}
			s.Move, s.Raft[m], s.Done = m, switching, 0
			if !v.staleResponses {
				s.Heads = [2]uint8{}
			}
			return true
		}, "raft: switching(%d)", m)
		a.Add(false, func(s *state) bool {
			was := s.Raft[m]
			s.Raft[m] = aborted
			return was == switching
		}, "raft: aborted(%d)", m)
		a.Add(true, func(s *state) bool {
			if s.Move != m || s.Raft[m] != switching && !(v.phase && s.Raft[m] == aborted) {
				return false
			}
			t := &s.C[1-s.source(m)]
			for sh, h := range s.Heads {
				n := t.confirmed(sh)
				if v.countWritten {
					n = head(t.Log[sh])
				}
				if h == 0 || t.State != copying || t.Move != m || n < h-1 && !v.commitEarly {
					return false
				}
			}
			s.Raft[m] = committed
			return true
		}, "raft: committed(%d), epoch + 1", m)
	}
	a.Add(false, func(s *state) bool {
		s.Heads = [2]uint8{}
		return true
	}, "the controller restarts")
}

// commands are what cells are told. Each carries its move's number, and a row takes
// it only if it leads on from what is stored.
func (v variant) commands(a *actions) {
	for m := uint8(1); m <= moves; m++ {
		order := func(to string, last bool, what string, do func(s *state, x *cell) bool) {
			at := func(s *state) int {
				if to == "target" {
					return 1 - s.source(m)
				}
				return s.source(m)
			}
			run := func(s *state) bool {
				c := at(s)
				if s.Raft[m] == 0 || !do(s, &s.C[c]) {
					return false
				}
				if last && m == s.Move {
					s.Done |= 1 << c
				}
				return true
			}
			a.Add(true, func(s *state) bool { // what the controller repeats
				return m == s.Move && last == (s.Raft[m] != switching) && s.Done>>at(s)&1 == 0 && run(s)
			}, "the %s gets %s(%d)", to, what, m)
			a.Add(false, run, "the %s gets %s(%d), late or again", to, what, m)
		}
		order("target", false, "copy", func(_ *state, x *cell) bool {
			if (x.State == open || x.Move >= m) && !(v.lateCopy && x.State == open) {
				return false
			}
			*x = cell{State: copying, Move: m, Old: x.Old} // a new generation: it meets nothing of the old
			return true
		})
		order("source", false, "fence", func(_ *state, x *cell) bool {
			if x.State != open && x.State != fenced || x.Move >= m && !(v.lateFence && x.State == open) {
				return false
			}
			x.State, x.Move = fenced, max(m, x.Move)
			return true
		})
		order("source", true, "reopen", func(s *state, x *cell) bool {
			if s.Raft[m] != aborted || x.State != open && x.State != fenced || x.Move > m && !v.lateReopen {
				return false
			}
			if x.State == fenced || !v.reopenFirst { // an open row notes it: the fence may be on its way
				x.State, x.Move = open, max(m, x.Move)
			}
			return true
		})
		order("target", true, "open", func(s *state, x *cell) bool {
			if s.Raft[m] != committed || !(x.State == copying && x.Move == m) && !(v.lateOpen && x.State == fenced) {
				return false
			}
			x.State = open
			return true
		})
		order("source", true, "moved", func(s *state, x *cell) bool {
			if s.Raft[m] != committed || x.State != fenced || x.Move != m {
				return false
			}
			x.State = none
			return true
		})
	}
	if v.timer {
		for c := range 2 {
			a.Add(false, func(s *state) bool {
				was := s.C[c].State
				s.C[c].State = open
				return was == fenced
			}, "%s opens again by itself", name[c])
		}
	}
}

func invariant(s *state) string {
	if s.Bad != "" {
		return s.Bad
	}
	if s.C[0].State == open && s.C[1].State == open {
		return "5 (one writer): both cells are open"
	}
	for c := range s.C {
		x := &s.C[c]
		if x.State != open {
			continue
		}
		for m, at := range s.Told {
			if l := x.Log[shardOf(uint8(m+1))]; at != 0 && l[at-1] != uint8(m+1) {
				return fmt.Sprintf("1 (kept): message %d was acked as number %d, cell %s has %v", m+1, at, name[c], l)
			}
		}
		for _, l := range x.Log {
			if l[0] != 0 && l[0] == l[1] {
				return fmt.Sprintf("6 (retry): message %d twice in cell %s", l[0], name[c])
			}
		}
	}
	return ""
}

// serves is where every state must lead.
func serves(s *state) bool { return s.C[s.owner()].State == open && s.Raft[s.Move] != switching }

func main() {
	start := state{}
	start.C[0].State = open
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "Close before the fence row", closeEarly: true},
		{name: "Close forgets checked posts", closeChecked: true},
		{name: "Close does not wait for turns", closeInFlight: true},
		{name: "Close without the shard's fence", closeFence: true},
		{name: "silent server not overtaken", closeSilent: true},
		{name: "new owner trusts memory", trustCache: true},
		{name: "ack without the shard's fence", ackFence: true},
		{name: "answers of another move count", staleResponses: true},
		{name: "commit before the target has all", commitEarly: true},
		{name: "target counts unconfirmed rows", countWritten: true},
		{name: "source sends unconfirmed rows", copyWritten: true},
		{name: "repeated page not skipped", copyTwice: true},
		{name: "keys left behind", keys: true},
		{name: "commit after abort", phase: true},
		{name: "next move before target is open", nextEarly: true},
		{name: "late copy counts", lateCopy: true},
		{name: "late open counts", lateOpen: true, skipLiveness: true},
		{name: "late fence counts", lateFence: true},
		{name: "late reopen counts", lateReopen: true, skipLiveness: true},
		{name: "reopen before fence not noted", reopenFirst: true},
		{name: "source reopens by its own timer", timer: true, skipLiveness: true},
	} {
		var a actions
		v.posts(&a)
		v.stream(&a)
		v.closing(&a)
		v.raft(&a)
		v.commands(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: start, Actions: a, Invariant: invariant,
			Healed: func(s *state) bool { return v.skipLiveness || serves(s) }, Else: "nobody serves",
		})
	}
	steps.Run(ms)
}
