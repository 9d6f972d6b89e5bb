// Blobs models how a move copies the content of files. It refines the step in which the target cell
// reports that it has the closed directory, which the source must wait for before it is fenced.
//
// The source stores a blob before it writes the chunk's row, and deletes it after the row. A chunk's
// name is never reused. A pass copies the rows, which arrive unmarked, and then the blobs of unmarked
// rows. It marks a row once its blob is stored.
//
// Run: go run ./migration/model/blobs
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const chunks = 2

// A variant is the protocol with one safeguard removed.
type variant struct {
	name        string
	rowFirst    bool // the source writes a row before it stores the blob
	deleteEarly bool // the source deletes a blob before the row
	markEarly   bool // the target marks a row before it stores the blob
	copyMarks   bool // rows arrive marked, as they are in the source
	closedLate  bool // the target checks that the directory is closed after it read the rows
	failOnGone  bool // the target keeps waiting for the blob of a deleted file
}

type cell struct{ Row, Blob [chunks]bool }

type pass struct {
	Active, Closed bool
	Read, Skipped  [chunks]bool
}

type state struct {
	Source, Target cell
	Put, Written   [chunks]bool // each happens once
	Marked         [chunks]bool
	Closed, Done   bool
	Pass           pass
}

type actions = steps.Actions[state]

func (v variant) source(a *actions) {
	for c := range chunks {
		a.Add(false, func(s *state) bool {
			ok := !s.Put[c]
			s.Put[c], s.Source.Blob[c] = true, true
			return ok
		}, "the source stores blob %d", c)
		a.Add(false, func(s *state) bool {
			ok := !s.Closed && !s.Written[c] && (s.Source.Blob[c] || v.rowFirst)
			s.Written[c], s.Source.Row[c] = true, true
			return ok
		}, "the source writes row %d", c)
		a.Add(false, func(s *state) bool { s.Source.Row[c] = false; return !s.Closed }, "the source deletes row %d", c)
		a.Add(false, func(s *state) bool {
			s.Source.Blob[c] = false
			return s.Written[c] && (!s.Source.Row[c] || v.deleteEarly)
		}, "the source deletes blob %d", c)
	}
	a.Add(true, func(s *state) bool { s.Closed = true; return true }, "the directory is closed")
}

func (v variant) target(a *actions) {
	a.Add(true, func(s *state) bool {
		ok := !s.Pass.Active && !s.Done
		s.Pass = pass{Active: true, Closed: s.Closed}
		return ok
	}, "the target reads the state")
	for c := range chunks {
		a.Add(true, func(s *state) bool {
			ok := s.Pass.Active && !s.Pass.Read[c]
			s.Pass.Read[c], s.Target.Row[c] = true, s.Source.Row[c] || v.failOnGone && s.Target.Row[c]
			s.Marked[c] = s.Target.Row[c] && (s.Marked[c] || v.copyMarks)
			return ok
		}, "row %d is copied", c)
		missing := func(s *state) bool { return s.Pass.Read[c] && s.Target.Row[c] && !s.Marked[c] }
		a.Add(true, func(s *state) bool {
			if s.Source.Blob[c] {
				s.Target.Blob[c] = true
			} else {
				s.Pass.Skipped[c] = true
			}
			return missing(s)
		}, "blob %d is copied, or skipped because it is gone", c)
		a.Add(true, func(s *state) bool {
			ok := missing(s) && (s.Target.Blob[c] || v.markEarly)
			s.Marked[c] = true
			return ok
		}, "row %d is marked", c)
	}
	a.Add(true, func(s *state) bool {
		p := s.Pass
		s.Pass, s.Done = pass{}, p.Closed || v.closedLate && s.Closed
		for c := range chunks {
			unmarked := s.Target.Row[c] && !s.Marked[c]
			if !p.Read[c] || unmarked && !p.Skipped[c] {
				return false
			}
			s.Done = s.Done && !unmarked
		}
		return true
	}, "the pass ends")
	a.Add(false, func(s *state) bool { s.Pass = pass{}; return true }, "the pass fails, or the target restarts")
}

func invariant(s *state) string {
	for c := range chunks {
		if s.Done && (s.Target.Row[c] != s.Source.Row[c] || s.Target.Row[c] && !s.Target.Blob[c]) {
			return fmt.Sprintf("the source may be fenced, but the target lacks chunk %d or has a deleted one", c)
		}
	}
	return ""
}

func main() {
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "row written before the blob", rowFirst: true},
		{name: "blob deleted before the row", deleteEarly: true},
		{name: "row marked before the blob is stored", markEarly: true},
		{name: "marks copied with the rows", copyMarks: true},
		{name: "state read after the rows", closedLate: true},
		{name: "rows of deleted files kept", failOnGone: true},
	} {
		var a actions
		v.source(&a)
		v.target(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Actions: a, Invariant: invariant, Healed: func(s *state) bool { return s.Done }, Else: "the copy does not finish",
		})
	}
	steps.Run(ms)
}
