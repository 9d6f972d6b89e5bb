// Rows models the incremental copy of a directory table with a unique column. It refines one step
// of the members model, the comparison of the closed directory.
//
// Each write increments the workspace's write counter and stamps the row's key with it. A pass
// reads the counter and then, one at a time and without a snapshot, the rows stamped since the
// previous pass. The first pass reads all rows.
//
// Run: go run ./migration/model/rows
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	rows   = 2
	names  = 2 // values of the unique column; 0 means that the row does not exist
	writes = 5
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name         string
	counterLate  bool // the target reads the counter after the rows
	closedLate   bool // the target checks that the directory is closed after it read the rows
	skipDeletes  bool // a deletion does not stamp the key
	stampOnce    bool // a key keeps its first stamp
	advanceEarly bool // the target keeps the counter of a pass that failed
}

type pass struct {
	Active, Closed bool
	UpTo           uint8
	Read           [rows]bool
}

type state struct {
	Source, Stamps, Copy [rows]uint8
	Writes, Since        uint8
	Closed, Copied, Done bool
	Pass                 pass
}

type actions = steps.Actions[state]

func (v variant) source(a *actions) {
	for row := range rows {
		for name := range uint8(names + 1) {
			a.Add(false, func(s *state) bool {
				if s.Closed || s.Writes == writes || name != 0 && s.Source[1-row] == name {
					return false
				}
				s.Writes++
				s.Source[row] = name
				if (name != 0 || !v.skipDeletes) && (s.Stamps[row] == 0 || !v.stampOnce) {
					s.Stamps[row] = s.Writes
				}
				return true
			}, "row %d gets name %d", row, name)
		}
	}
	a.Add(true, func(s *state) bool { s.Closed = true; return true }, "the directory is closed")
}

func (v variant) target(a *actions) {
	a.Add(true, func(s *state) bool {
		ok := !s.Pass.Active && !s.Done
		s.Pass = pass{Active: true, Closed: s.Closed, UpTo: s.Writes}
		return ok
	}, "the target reads the state and the counter")
	for row := range rows {
		a.Add(true, func(s *state) bool {
			ok := s.Pass.Active && !s.Pass.Read[row]
			s.Pass.Read[row] = true
			if !s.Copied || s.Stamps[row] > s.Since && s.Stamps[row] <= s.Pass.UpTo {
				if s.Copy[row] = s.Source[row]; s.Copy[1-row] == s.Copy[row] {
					s.Copy[1-row] = 0
				}
			}
			return ok
		}, "row %d is copied if it changed, replacing a row with the same name", row)
	}
	a.Add(true, func(s *state) bool {
		p := s.Pass
		s.Pass, s.Copied, s.Since, s.Done = pass{}, true, p.UpTo, p.Closed || v.closedLate && s.Closed
		if v.counterLate {
			s.Since = s.Writes
		}
		return p.Read == [rows]bool{true, true}
	}, "the pass ends")
	a.Add(false, func(s *state) bool {
		if v.advanceEarly && s.Pass.Active {
			s.Since = s.Pass.UpTo
		}
		s.Pass = pass{}
		return true
	}, "the pass fails")
}

func invariant(s *state) string {
	if s.Done && s.Copy != s.Source {
		return fmt.Sprintf("the closed directory has %v, but its copy has %v", s.Source, s.Copy)
	}
	return ""
}

func main() {
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "counter read after the rows", counterLate: true},
		{name: "state read after the rows", closedLate: true},
		{name: "deletions not recorded", skipDeletes: true},
		{name: "second change not recorded", stampOnce: true},
		{name: "counter of a failed pass kept", advanceEarly: true},
	} {
		var a actions
		v.source(&a)
		v.target(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: state{Source: [rows]uint8{1}}, Actions: a, Invariant: invariant,
			Healed: func(s *state) bool { return s.Done }, Else: "the copy does not finish",
		})
	}
	steps.Run(ms)
}
