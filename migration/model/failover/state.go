package main

import "math/bits"

const (
	cells  = 3
	nobody = cells
)

func name(c uint8) string { return string(rune('A' + c)) }

// Changes. The number is also the idempotency key.
const (
	post       = 1 + iota
	secondPost // in the channel's log, like post and left
	left       // the revocation, which the outbox carries into the log
	revocation // in the directory, like grant
	grant
)

func describe(x uint8) string {
	return [...]string{post: "a post", secondPost: "a second post", left: "the member's removal", revocation: "a revocation", grant: "a grant"}[x]
}

// log holds up to five changes of three bits each, the oldest in the lowest bits.
type log uint16

func (l log) len() uint8         { return uint8(bits.Len16(uint16(l))+2) / 3 }
func (l log) at(i uint8) uint8   { return uint8(l >> (3 * i) & 7) }
func (l log) prefix(n uint8) log { return l & (1<<(3*n) - 1) }
func (l log) add(x uint8) log    { return l | log(x)<<(3*l.len()) }

// extend appends what o has beyond l's head without comparing the rest, as a resuming client does.
func (l log) extend(o log) log { return l | o&^o.prefix(l.len()) }

func (l log) has(x uint8) bool {
	for ; l != 0; l >>= 3 {
		if l.at(0) == x {
			return true
		}
	}
	return false
}

// The standby's status in Raft.
const (
	degraded = iota // the primary does not wait, and there is no automatic failover
	joining         // the primary waits, but there is no automatic failover yet
	ready
)

// record is the workspace's assignment in Raft. Parent is the previous one.
type record struct {
	Parent             uint32
	Version, Epoch     uint8
	Primary, Timeline  uint8
	Standby, StandbyID uint8
	Status             uint8
	From, To, Move     uint8 // a move that is switching; one that is copying has only To
	Retained           uint8 // a bit for each former primary whose copy is kept
	Kept               uint8 // a bit for each former copy that is kept until it has been compared
	Rewound            bool  // the standby is such a copy
	Next, NextID       uint8 // the replacement of a ready standby; NextID is 0 if there is none
	NextStatus         uint8
	Forced, Discarded  bool // an operator has forced a failover, or discarded a retained copy
}

func (r *record) retains(c uint8) bool { return r.Retained>>c&1 == 1 }
func (r *record) keeps(c uint8) bool   { return r.Kept>>c&1 == 1 }
func (r *record) endMove()             { r.From, r.To, r.Move = nobody, nobody, 0 }

// A cell's role according to its own row.
const (
	empty = iota
	primary
	fenced // the source of a move
	target // the target of a move
	standby
	deposed
)

// Stages of a batch.
const (
	idle = iota
	sent
	admitted // it has passed the standby's check and is not committed yet
	confirmed
)

// batch is a request to confirm a channel's log and the directory position that it depends on.
type batch struct {
	Log, Dir             log
	Stage, To, StandbyID uint8
	Lineage              uint8 // of its checkpoint
	Earlier              uint8 // the ID of a standby that has confirmed it already, or 0
	Orphan               bool  // its sender was rolled back, and ignores the confirmation
}

type cell struct {
	Record            uint32
	Aside             uint32 // its record when a running restore began, or 0
	Log, Dir          log
	Role, StandbyID   uint8
	Shown             uint8 // clients can see the log up to here
	Released, DirDone uint8 // changes up to here no longer wait for the standby
	Seeded            bool
	Tail              bool  // it is a former copy, and may have changes that were never acknowledged
	Adopted           bool  // it was a standby, whose history has such changes too
	MinEpoch          uint8 // it has learned of this epoch from a refusal
}

func (c *cell) serves() bool       { return c.Role == primary || c.Role == fenced }
func (c *cell) holds(x uint8) bool { return c.Log.has(x) || c.Dir.has(x) }

type state struct {
	Cell          [cells]cell
	Batch         [cells]batch // by sender
	Raft, Report  uint32       // Report is the record under which the standby caught up
	View, DirView log          // what the client has seen; the lengths are its rev and urev
	ViewTimeline  uint8
	Acked         uint8 // a bit for each acknowledged change
	Gap           bool
	Bad           string // a violation that a step has found
	rollback
	damage
}

func (m *model) invariant(s state) string {
	for _, check := range []func(*state) string{m.checkDurability, m.checkPrimaries, m.checkStandby, m.checkWitness, m.checkDamage} {
		if bad := check(&s); bad != "" {
			return bad
		}
	}
	if s.Gap && !s.hidden() { // a hidden rollback ends with a reset
		return "the client's history differs, and it got no reset"
	}
	return s.Bad
}

func (m *model) checkDurability(s *state) string {
	r := m.records[s.Raft]
	for x := uint8(post); x <= grant; x++ {
		if s.Acked>>x&1 == 0 || s.Cell[r.Primary].holds(x) || r.Discarded {
			continue
		}
		if s.hidden() && r.Primary == 0 && s.Cell[r.Standby].holds(x) {
			continue
		}
		if !r.Forced && !s.Doubted && s.Restarted == 0 {
			return describe(x) + " was acknowledged, and the primary lacks it"
		}
		kept := false
		for c := range uint8(cells) {
			kept = kept || (r.retains(c) || r.keeps(c) && s.Struck) && s.Cell[c].holds(x)
		}
		if !kept {
			return describe(x) + " was acknowledged, and no retained copy has it"
		}
	}
	return ""
}

func (m *model) checkPrimaries(s *state) string {
	alone := 0 // a bit for each timeline on which a primary acknowledges without a standby
	for i := range s.Cell {
		c := &s.Cell[i]
		if c.Role != primary {
			continue
		}
		if t := 1 << m.records[c.Record].Timeline; !m.waits(c) {
			if alone&t != 0 {
				return "two primaries acknowledge writes on one timeline"
			}
			alone |= t
		}
		if c.Log.has(left) && !c.Dir.has(revocation) {
			return "the channel shows a removal, but the directory grants access"
		}
		for n := range c.Log.len() {
			if c.Log.prefix(n).has(c.Log.at(n)) {
				return "a change is in the log twice"
			}
		}
	}
	return ""
}

func (m *model) checkStandby(s *state) string {
	r := m.records[s.Raft]
	if r.Standby == nobody {
		return ""
	}
	if s.Lineage == forked && !s.Handled && r.Primary == 0 { // the standby may be ahead
		for x := uint8(post); x <= grant; x++ {
			if r.Status == ready && s.Acked>>x&1 == 1 && !s.Cell[r.Standby].holds(x) {
				return describe(x) + " was acknowledged, and the ready standby lacks it"
			}
		}
		if s.Witnessed != forked {
			return ""
		}
	}
	p, sb := &s.Cell[r.Primary], &s.Cell[r.Standby]
	if sb.Role == standby && !sb.Tail && sb.StandbyID == r.StandbyID && p.Log.prefix(sb.Log.len()) != sb.Log {
		return "the standby's log is not a prefix of the primary's"
	}
	return ""
}
