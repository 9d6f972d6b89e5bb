// Marks models a user's read position in a channel while the workspace moves from cell X to cell Y
// and back. Read positions are not fenced: a gateway may store one at any time, however long ago it
// saw the workspace open. The higher position wins, and a position that the user has seen must
// never move backwards.
//
// Run: go run ./migration/model/marks
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	moves = 3
	marks = 3
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name      string
	showEarly bool // the target serves read positions before their final, post-fence copy
	noRecheck bool // an update is acked without rechecking the workspace row
	anyOpen   bool // the recheck ignores the generation
	overwrite bool // the target keeps the last position received instead of the highest
	nextEarly bool // the next move begins before the target has all read positions
}

// States of a cell's workspace row.
const (
	absent uint8 = iota
	copying
	open
	fenced
)

type cell struct {
	State, Generation uint8
	Mark              uint8
	All               bool  // all positions were copied after the source was fenced, so they can be served
	Put, PutAt        uint8 // a position that a gateway stored but has not acked, and its generation
}

type state struct {
	C           [2]cell
	Owner       uint8
	Begun       uint8
	Page, Where uint8 // a page of positions in flight, with arbitrary delay, and its target generation
	Told        uint8 // the highest position that the user has seen
	Bad         string
}

var name = [2]string{"X", "Y"}

type actions = steps.Actions[state]

func (v variant) serve(a *actions) {
	for c := range 2 {
		for m := uint8(1); m <= marks; m++ {
			a.Add(false, func(s *state) bool {
				x := &s.C[c]
				if x.Put != 0 || x.State != open && x.State != fenced {
					return false
				}
				x.Mark, x.Put, x.PutAt = max(x.Mark, m), m, x.Generation
				return true
			}, "%s stores read position %d", name[c], m)
		}
		a.Add(true, func(s *state) bool {
			x := &s.C[c]
			m := x.Put
			if v.noRecheck || x.State == open && (x.PutAt == x.Generation || v.anyOpen) {
				s.Told = max(s.Told, m)
			}
			x.Put, x.PutAt = 0, 0
			return m != 0
		}, "%s rechecks the row and acks or rejects the read position", name[c])
		a.Add(false, func(s *state) bool {
			x := s.C[c]
			if x.State != open || !x.All && !v.showEarly {
				return false
			}
			if x.Mark < s.Told {
				s.Bad = fmt.Sprintf("invariant 7 (read state): the user saw read position %d and now sees %d", s.Told, x.Mark)
			}
			s.Told = max(s.Told, x.Mark)
			return true
		}, "%s returns the read position to the user", name[c])
	}
}

func (v variant) move(a *actions) {
	merge := func(x *cell, m uint8) {
		if !v.overwrite {
			m = max(x.Mark, m)
		}
		x.Mark = m
	}
	a.Add(false, func(s *state) bool {
		f, t := s.C[s.Owner], &s.C[1-s.Owner]
		if s.Begun == moves || f.State != open || t.State == copying || !f.All && !v.nextEarly {
			return false
		}
		s.Begun++
		t.State, t.Generation, t.Mark, t.All = copying, s.Begun, 0, false
		return true
	}, "a move begins; the target copies")
	a.Add(false, func(s *state) bool {
		s.Page, s.Where = s.C[s.Owner].Mark, s.Begun
		return s.C[1-s.Owner].State == copying
	}, "the source sends a page of read positions")
	for c := range 2 {
		a.Add(false, func(s *state) bool {
			x := &s.C[c]
			merge(x, s.Page)
			return s.Where != 0 && x.Generation == s.Where
		}, "%s gets the page, delayed or duplicated", name[c])
	}
	a.Add(true, func(s *state) bool {
		f := &s.C[s.Owner]
		was := f.State
		f.State = fenced
		return was == open && s.C[1-s.Owner].State == copying
	}, "the source stores the fence row")
	a.Add(true, func(s *state) bool {
		was := s.C[s.Owner].State
		if was != fenced || s.C[1-s.Owner].State != copying {
			return false
		}
		s.Owner = 1 - s.Owner
		s.C[s.Owner].State = open
		return true
	}, "raft: committed; the target opens")
	a.Add(false, func(s *state) bool {
		f, t := &s.C[s.Owner], &s.C[1-s.Owner]
		was := t.State
		f.State, t.State = open, absent
		return was == copying
	}, "raft: aborted; the source is open")
	for c := range 2 { // before the commit or after it
		a.Add(true, func(s *state) bool {
			f, t := &s.C[1-c], &s.C[c]
			if t.All || f.State != fenced || t.State != copying && t.State != open {
				return false
			}
			merge(t, f.Mark)
			t.All = true
			return true
		}, "%s gets all read positions, sent after the fence row was stored", name[c])
	}
}

func invariant(s *state) string { return s.Bad }

func healed(s *state) bool { return s.C[s.Owner].State == open && s.C[s.Owner].All }

func main() {
	start := state{}
	start.C[0] = cell{State: open, All: true}
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "shown before all marks are there", showEarly: true},
		{name: "answered without a second look", noRecheck: true},
		{name: "the look forgets the generation", anyOpen: true},
		{name: "last mark wins, not the higher", overwrite: true},
		{name: "next move before all marks", nextEarly: true},
	} {
		var a actions
		v.serve(&a)
		v.move(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: start, Actions: a, Invariant: invariant, Healed: healed, Else: "no cell serves read state",
		})
	}
	steps.Run(ms)
}
