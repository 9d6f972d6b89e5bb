// Cells models workspace ownership and post durability while a workspace moves from cell X to cell
// Y and back. There are two shards with one channel each. Channel servers can be taken over, stall
// or restart during `Close`, and the controller's commands can be delayed, duplicated or lost.
//
// The model has no clock. A command may arrive at any time after the Raft entry that causes it
// exists, so the state does not need to model the network.
//
// Run: go run ./migration/model/cells
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	moves    = 3 // sequential, each from the current owner to the other cell
	messages = 3 // 1 and 2 go to the channel of shard 0, 3 to that of shard 1
	rows     = 2 // capacity of a channel's log
	pauses   = 1 // number of servers that stall and lose their shard
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name           string
	closeEarly     bool // `Close` is sent before the fence row is stored
	closeChecked   bool // a post admitted before `Close` is still committed
	closeInFlight  bool // `Close` reports the confirmed head while a commit is in flight
	closeFence     bool // `Close` skips the shard's fence check, so a stale owner also responds
	closeSilent    bool // an unresponsive server's log is read without taking over its shard
	trustCache     bool // a shard's new owner trusts the cached workspace row
	ackFence       bool // a post is acked without reading the shard's fence
	staleResponses bool // responses to `Close` from an earlier move are accepted
	commitEarly    bool // the move commits before the target has all rows
	countWritten   bool // the target counts rows that it wrote and did not confirm
	copyWritten    bool // the source sends rows that it wrote and did not confirm
	copyTwice      bool // the target appends a duplicated page twice
	keys           bool // the target lacks the idempotency keys of copied messages
	phase          bool // Raft accepts committed(m) from a former leader after aborted(m)
	nextEarly      bool // the next move starts before the target has opened
	lateCopy       bool // a copy command is applied regardless of the row's move number
	lateOpen       bool // an open command is applied regardless of the row's move number
	lateFence      bool // a fence command is applied regardless of the row's move number
	lateReopen     bool // a reopen command is applied regardless of the row's move number
	reopenFirst    bool // a reopen command that arrives before its fence command is not recorded
	timer          bool // the source reopens on a timer
	skipLiveness   bool // skip the liveness check, to find the safety violation that follows
}

// States of a cell's workspace row.
const (
	none uint8 = iota
	copying
	open
	fenced
)

// ownership is a channel server's in-memory state for a shard that it owns.
type ownership struct {
	Door  bool  // the server saw the row open and admits posts until `Close`
	Post  uint8 // admitted message; 0 if none
	Wrote bool  // this owner wrote the log's last row and has not confirmed it yet
}

// staleOwner is a former owner of shard 0 that lost the shard while it was stalled.
type staleOwner struct {
	Here       bool
	Head, Post uint8
}

type cell struct {
	State, Move uint8 // the workspace row's state, and the move that set it
	Log         [2][rows]uint8
	Copied      [2]uint8 // used only by the keys variant
	Hold        [2]ownership
	Old         staleOwner
}

// Phases of a move in the Raft log.
const (
	switching uint8 = iota + 1
	committed
	aborted
)

type state struct {
	C     [2]cell
	Move  uint8            // number of the latest move
	Raft  [moves + 1]uint8 // phase of each move
	Heads [2]uint8         // heads reported by `Close`, plus 1; kept in the controller's memory
	Done  uint8            // bit set of cells that stored the move's final command, which ends retries
	Told  [messages]uint8  // log position at which each message was acked or published
	Pause uint8            // number of stalled servers so far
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

// confirmed returns the number of confirmed rows in the log of shard sh.
func (c *cell) confirmed(sh int) uint8 {
	n := head(c.Log[sh])
	if c.Hold[sh].Wrote {
		n--
	}
	return n
}

// source returns the source cell of move m.
func (s *state) source(m uint8) (c int) {
	for i := uint8(1); i < m; i++ {
		if s.Raft[i] == committed {
			c = 1 - c
		}
	}
	return c
}

func (s *state) owner() int { return s.source(s.Move + 1) }

// ack records that cell c acknowledged and published message m at a log position.
func (s *state) ack(c int, m, at uint8) {
	if s.owner() != c {
		s.Bad = "invariant 5 (one writer): a cell that is not the owner acked and published a message"
	}
	if was := s.Told[m-1]; was != 0 && was != at {
		s.Bad = "invariant 6 (idempotent retry): one message was acked at two positions"
	}
	s.Told[m-1] = at
}

type actions = steps.Actions[state]

// posts adds the actions of edges and channel servers. An edge's route can be arbitrarily stale, so
// a post may reach either cell.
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
			}, "%s admits message %d, or acks it as a duplicate", name[c], m)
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
			}, "%s, shard %d: a group commit checks that the workspace is open and writes the post", name[c], sh)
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
			}, "%s, shard %d: the fence check confirms the row; its post is acked and published", name[c], sh)
			a.Add(false, func(s *state) bool {
				x := &s.C[c]
				for at := range x.confirmed(sh) {
					s.ack(c, x.Log[sh][at], at+1)
				}
				return x.Hold[sh].Door
			}, "%s, shard %d: the confirmed rows are published", name[c], sh)
			v.faults(a, c, sh, true, "")
			v.faults(a, c, sh, false, "; the in-flight row is lost")
		}
		a.Add(true, func(s *state) bool {
			o := s.C[c].Old
			s.C[c].Old = staleOwner{}
			if v.ackFence && o.Post != 0 {
				s.ack(c, o.Post, o.Head+1)
			}
			return o.Here
		}, "%s, shard 0: the stale owner resumes; its write is fenced off", name[c])
	}
}

// faults adds restarts and stalls of a shard's server. keep selects whether the in-flight row
// survives.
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
		}, "%s, shard 0: its server stalls and loses the shard%s", name[c], how)
	}
}

// stream adds the copy actions: the target pulls rows and commits each like a post.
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
				}, "%s, shard %d: the last page is delivered again", name[c], sh)
			}
		}
	}
}

// closing adds the actions of `Close`. The fenced row is stored before any channel server is
// called.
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
				h.Post = 0 // the edge still buffers the post
			}
			s.Heads[sh] = x.confirmed(sh) + 1
			return true
		}, "source, shard %d: `Close` stops admission, waits for commits, reads the fence and reports the head", sh)
		if v.closeSilent {
			a.Add(false, func(s *state) bool {
				x, asked := source(s)
				s.Heads[sh] = x.confirmed(sh) + 1
				return asked
			}, "source, shard %d: no response to `Close`, so the log is read", sh)
		}
	}
	for c := range 2 {
		for sh := range 2 {
			a.Add(false, func(s *state) bool {
				h := &s.C[c].Hold[sh]
				was := h.Door
				h.Door = false
				return was
			}, "%s, shard %d: a late `Close` of an older move stops admission until the row is read again", name[c], sh)
		}
	}
	if v.closeFence {
		a.Add(false, func(s *state) bool {
			x, asked := source(s)
			s.Heads[0] = x.Old.Head + 1
			return asked && x.Old.Here
		}, "source, shard 0: the stale owner responds to `Close`")
	}
}

// raft adds the controller's actions. Its decisions are conditional Raft entries, and it may lose
// all other state. begun(m) and switching(m) are one entry here, because the fence command can be
// delayed arbitrarily: until it arrives, the source is open and its log is copied.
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

// commands adds the delivery of commands to cells. Each command carries its move number, and a cell
// applies it only if it is a valid transition from the stored row.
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
			a.Add(true, func(s *state) bool { // the controller retries this command
				return m == s.Move && last == (s.Raft[m] != switching) && s.Done>>at(s)&1 == 0 && run(s)
			}, "the %s gets %s(%d)", to, what, m)
			a.Add(false, run, "the %s gets %s(%d), delayed or duplicated", to, what, m)
		}
		order("target", false, "copy", func(_ *state, x *cell) bool {
			if (x.State == open || x.Move >= m) && !(v.lateCopy && x.State == open) {
				return false
			}
			*x = cell{State: copying, Move: m, Old: x.Old} // a new generation shares no data with the previous one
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
			if x.State == fenced || !v.reopenFirst { // record it in an open row too: the fence command may be in flight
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
			}, "%s reopens on a timer", name[c])
		}
	}
}

func invariant(s *state) string {
	if s.Bad != "" {
		return s.Bad
	}
	if s.C[0].State == open && s.C[1].State == open {
		return "invariant 5 (one writer): both cells are open"
	}
	for c := range s.C {
		x := &s.C[c]
		if x.State != open {
			continue
		}
		for m, at := range s.Told {
			if l := x.Log[shardOf(uint8(m+1))]; at != 0 && l[at-1] != uint8(m+1) {
				return fmt.Sprintf("invariant 1 (durability): message %d was acked at position %d, but cell %s has %v", m+1, at, name[c], l)
			}
		}
		for _, l := range x.Log {
			if l[0] != 0 && l[0] == l[1] {
				return fmt.Sprintf("invariant 6 (idempotent retry): message %d is stored twice in cell %s", l[0], name[c])
			}
		}
	}
	return ""
}

// serves reports whether the owner serves the workspace. Every state must be able to reach this
// condition.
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
			Healed: func(s *state) bool { return v.skipLiveness || serves(s) }, Else: "no cell serves the workspace",
		})
	}
	steps.Run(ms)
}
