package authorindex

import (
	"slices"

	"parley/cell/store/history"
	"parley/internal/topology"
)

// gapMax is the largest distance between two selected messages that one read covers. Beyond it, another request costs
// less than the messages in between.
const gapMax = 10

// Selection is a set of a channel's messages and replies. The zero value is empty.
type Selection struct {
	all       bool
	positions []position // sorted
}

// All returns the selection of all messages.
func All() Selection { return Selection{all: true} }

// Roots returns the next query for the top-level messages above after that are selected or have selected replies.
// It may cover other messages too. ok is false if none remains.
func (s Selection) Roots(after topology.Seq, limit int) (q history.PageQuery, ok bool) {
	if !s.all {
		after, limit = nextRun(s.from(position{root: after + 1}), limit, func(p position) topology.Seq { return p.root })
	}
	return history.PageQuery{Forward: true, After: after, Limit: limit}, limit > 0
}

// Replies is like Roots for the replies to a message. It returns the arguments of Thread; n is 0 if none remains.
func (s Selection) Replies(root, after topology.Seq, limit int) (skipTo topology.Seq, n int) {
	if s.all {
		return after, limit
	}
	rest := s.from(position{root, after + 1})
	rest = rest[:len(rest)-len(s.from(position{root: root + 1}))]
	return nextRun(rest, limit, func(p position) topology.Seq { return p.reply })
}

// from returns the positions that do not precede p.
func (s Selection) from(p position) []position {
	i, _ := slices.BinarySearchFunc(s.positions, p, comparePositions)
	return s.positions[i:]
}

// nextRun returns a range of up to limit seqs that starts with the first of ps, and ends before a large gap.
func nextRun(ps []position, limit int, seqOf func(position) topology.Seq) (after topology.Seq, n int) {
	if len(ps) == 0 {
		return 0, 0
	}
	after = seqOf(ps[0]) - 1
	for _, p := range ps {
		end := int(seqOf(p) - after) //nolint:gosec // seqs have 39 bits
		if end > limit || end > n+gapMax {
			break
		}
		n = end
	}
	return after, n
}
