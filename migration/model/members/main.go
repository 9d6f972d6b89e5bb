// Members models one user's channel membership while the workspace moves from cell X to cell Y and
// back. It covers the directory row, the outbox that delivers each change to the channel's log, and
// the channel owner's membership cache. Once a removal is acked, the user must not be able to post
// in either cell.
//
// The model assumes what ../cells verifies: the log is copied completely.
//
// Run: go run ./migration/model/members
package main

import (
	"parley/migration/model/steps"
)

const (
	moves   = 3
	changes = 3 // membership changes: join, leave, join
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name            string
	closingWritable bool // the "closing" state accepts new membership changes
	noDrain         bool // cutover does not wait for the outbox to drain
	noCompare       bool // cutover does not wait for the directory rows to match
	drainStops      bool // the "closing" state also rejects outbox entries
	counterKey      bool // an entry's key in the log is the cell's counter, without the generation
	keepWarm        bool // the target keeps membership cached before the workspace opened
	noRecheck       bool // the commit does not recheck membership after the post was admitted
	late            bool // a closing command is applied regardless of the row's move number
	skipLiveness    bool // skip the liveness check, to find the safety violation that follows
}

// States of a cell's workspace row.
const (
	none uint8 = iota
	copying
	open
	closing // posts are accepted, new membership changes are not
	fenced
)

// States of the user in the owner's membership cache.
const (
	unknown uint8 = iota
	member
	left
)

type cell struct {
	State, Move uint8
	Generation  uint8
	Counter     uint8  // the cell's outbox counter, which persists across generations
	Member      bool   // membership according to the directory
	Entry       uint8  // number of the pending outbox entry, whose value matches Member
	Logged      bool   // membership according to the log
	Keys        uint16 // bit set of the outbox entry keys in the log
	Knows       uint8
	Post        bool // the user's post is admitted and waiting to be committed
}

// Phases of a move in the Raft log.
const (
	begun uint8 = iota + 1
	switching
	committed
	aborted
)

type state struct {
	C        [2]cell
	Move     uint8
	Raft     [moves + 1]uint8
	Done     uint8 // bit set of cells that stored the move's final command, which ends retries
	Changes  uint8
	Answered bool // the last membership change was acked
	Bad      bool
}

var name = [2]string{"X", "Y"}

func (s *state) source(m uint8) (c int) {
	for i := uint8(1); i < m; i++ {
		if s.Raft[i] == committed {
			c = 1 - c
		}
	}
	return c
}

func (s *state) owner() int { return s.source(s.Move + 1) }

func (v variant) key(c *cell) uint16 {
	if v.counterKey {
		return 1 << c.Entry
	}
	return 1 << (c.Generation*4 + c.Entry)
}

type actions = steps.Actions[state]

func (v variant) serve(a *actions) {
	for c := range 2 {
		a.Add(false, func(s *state) bool {
			x := &s.C[c]
			if x.State != open && !(v.closingWritable && x.State == closing) || x.Entry != 0 || s.Changes == changes {
				return false
			}
			s.Changes++
			in := s.Changes%2 == 1
			if s.Answered = x.Member == in; !s.Answered { // otherwise the change is a no-op
				x.Counter++
				x.Member, x.Entry = in, x.Counter
			}
			return true
		}, "%s: the directory changes the membership, with an entry in the outbox", name[c])
		a.Add(true, func(s *state) bool {
			x := &s.C[c]
			if x.Entry == 0 || x.State != open && (x.State != closing || v.drainStops) || x.Keys&v.key(x) != 0 {
				return false
			}
			x.Keys |= v.key(x)
			x.Logged, x.Knows = x.Member, left
			if x.Member {
				x.Knows = member
			}
			return true
		}, "%s: the entry is appended to the log; the owner updates its cache", name[c])
		a.Add(true, func(s *state) bool {
			x := &s.C[c]
			if x.Entry == 0 || x.State != open && x.State != closing || x.Keys&v.key(x) == 0 {
				return false
			}
			x.Entry, s.Answered = 0, true
			return true
		}, "%s: the log has the entry's key; the entry leaves the outbox and the change is acked", name[c])
		a.Add(false, func(s *state) bool {
			x := &s.C[c]
			if x.State != open && x.State != closing || x.Post || x.Knows == left || x.Knows == unknown && !x.Member {
				return false
			}
			x.Knows, x.Post = member, true
			return true
		}, "%s admits a post from the user", name[c])
		a.Add(true, func(s *state) bool {
			x := &s.C[c]
			if !x.Post {
				return false
			}
			x.Post = false
			if x.Knows != left || v.noRecheck {
				s.Bad = s.Changes%2 == 0 && s.Answered
			}
			return true
		}, "%s: the post reaches its group commit", name[c])
		a.Add(false, func(s *state) bool {
			s.C[c].Knows, s.C[c].Post = unknown, false
			return true
		}, "%s: the owner restarts", name[c])
		a.Add(true, func(s *state) bool {
			t, f := &s.C[c], &s.C[1-c]
			t.Member = f.Member
			return t.State == copying && t.Move == s.Move && s.Raft[s.Move] <= switching
		}, "%s: the directory's rows are compared and copied", name[c])
		a.Add(true, func(s *state) bool {
			t, f := &s.C[c], &s.C[1-c]
			t.Logged, t.Keys = f.Logged, f.Keys
			return t.State == copying && t.Move == s.Move && s.Raft[s.Move] <= switching
		}, "%s: the log's rows are copied", name[c])
		if v.keepWarm {
			a.Add(false, func(s *state) bool {
				x := &s.C[c]
				x.Knows = member
				return x.State == copying && x.Member
			}, "%s: the owner prefetches the membership", name[c])
		}
	}
}

func (v variant) raft(a *actions) {
	for m := uint8(1); m <= moves; m++ {
		a.Add(false, func(s *state) bool {
			if s.Move != m-1 || s.Raft[m-1] == begun || s.Raft[m-1] == switching || s.C[s.owner()].State == copying {
				return false
			}
			s.Move, s.Raft[m], s.Done = m, begun, 0
			return true
		}, "raft: move %d begins", m)
		a.Add(true, func(s *state) bool {
			f, t := &s.C[s.source(m)], &s.C[1-s.source(m)]
			if s.Raft[m] != begun || f.State != closing || f.Move != m || t.State != copying || t.Move != m ||
				f.Entry != 0 && !v.noDrain || f.Member != t.Member && !v.noCompare {
				return false
			}
			s.Raft[m] = switching
			return true
		}, "raft: switching(%d); the outbox was empty and the rows equal", m)
		a.Add(true, func(s *state) bool {
			f, t := &s.C[s.source(m)], &s.C[1-s.source(m)]
			if s.Raft[m] != switching || f.State != fenced || f.Move != m || f.Logged != t.Logged || f.Keys != t.Keys {
				return false
			}
			s.Raft[m] = committed
			return true
		}, "raft: committed(%d)", m)
		a.Add(false, func(s *state) bool {
			was := s.Raft[m]
			s.Raft[m] = aborted
			return was == begun || was == switching
		}, "raft: aborted(%d)", m)
	}
}

// commands adds the same commands as ../cells, plus "closing" before the fence.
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
				return m == s.Move && last == (s.Raft[m] >= committed) && s.Done>>at(s)&1 == 0 && run(s)
			}, "the %s gets %s(%d)", to, what, m)
			a.Add(false, run, "the %s gets %s(%d), delayed or duplicated", to, what, m)
		}
		order("target", false, "copy", func(_ *state, x *cell) bool {
			if x.State == open || x.State == closing || x.Move >= m {
				return false
			}
			*x = cell{State: copying, Move: m, Generation: m, Counter: x.Counter}
			return true
		})
		order("source", false, "closing", func(_ *state, x *cell) bool {
			if x.State == none || x.State == copying || x.Move >= m && !(v.late && x.State == open) {
				return false
			}
			x.State, x.Move = closing, max(m, x.Move) // an older move's fence no longer applies: that move was aborted
			return true
		})
		order("source", false, "fence", func(s *state, x *cell) bool {
			if s.Raft[m] == begun || x.State != closing || x.Move != m {
				return false
			}
			x.State, x.Post = fenced, false // `Close` rejects queued posts
			return true
		})
		order("source", true, "reopen", func(s *state, x *cell) bool {
			if s.Raft[m] != aborted || x.Move > m || x.State == none || x.State == copying {
				return false
			}
			x.State, x.Move = open, m
			return true
		})
		order("target", true, "open", func(s *state, x *cell) bool {
			if s.Raft[m] != committed || x.State != copying || x.Move != m {
				return false
			}
			x.State = open
			if !v.keepWarm {
				x.Knows = unknown
			}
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
}

func invariant(s *state) string {
	if s.Bad {
		return "invariant 8 (no leak): a post was accepted after its author's removal was acked"
	}
	return ""
}

// healed reports whether the workspace accepts changes and the log matches the directory.
func healed(s *state) bool {
	x := &s.C[s.owner()]
	return x.State == open && s.Raft[s.Move] != begun && s.Raft[s.Move] != switching && x.Entry == 0 && x.Member == x.Logged
}

func main() {
	start := state{Answered: true}
	start.C[0].State = open
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "closing takes new changes", closingWritable: true, skipLiveness: true},
		{name: "outbox not empty", noDrain: true},
		{name: "rows not compared after closing", noCompare: true, skipLiveness: true},
		{name: "closing stops the outbox", drainStops: true},
		{name: "keys without the generation", counterKey: true, skipLiveness: true},
		{name: "memory from before the opening", keepWarm: true},
		{name: "turn does not look who left", noRecheck: true},
		{name: "late closing counts", late: true},
	} {
		var a actions
		v.serve(&a)
		v.raft(&a)
		v.commands(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: start, Actions: a, Invariant: invariant,
			Healed: func(s *state) bool { return v.skipLiveness || healed(s) }, Else: "no cell serves the workspace, or the log and the directory never converge",
		})
	}
	steps.Run(ms)
}
