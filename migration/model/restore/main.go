// Restore models a control plane that is replaced by a snapshot of itself. The snapshot and the
// restore can each happen at any step of two moves between three cells, and another move follows.
//
// Commands are delayed, repeated or lost, also across the restore. The reconciler reads the cells
// one at a time and may decide without some of them. The model runs the real migration.Resolve and
// directory.Order.After.
//
// Safety does not depend on time. Liveness assumes that the lost control plane's "moved" command
// does not arrive after its timeout.
//
// Run: go run ./migration/model/restore
package main

import (
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
	"parley/migration/model/steps"
)

const (
	cells       = 3
	movesBefore = 2
	ordersMax   = 24
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name        string
	trust       bool // the restored records are used without reconciliation
	reopenFirst bool // a rollback reopens the source without dropping the target's copy
	ignoreDown  bool // a cell that does not respond counts as removed
	reuse       bool // move numbers continue from the snapshot
	noWait      bool // a rollback does not wait for earlier commands to time out
	noComplete  bool // a committed move is not completed
	noRaise     bool // the owner keeps its epoch although a higher one was published
}

// Row states and steps are stored as indexes into these lists, and cells as 1 to 3.
var (
	states    = []directory.State{"", "open", "closing", "fenced", "copy", "moved"}
	stepNames = []directory.Step{"lend", "copy", "closing", "fence", "reopen", "open", "moved", "drop", "raise"}
	names     = []string{"", "a", "b", "c"}
)

const (
	open = iota + 1
	closing
	fenced
	copying
	moved
)

const (
	idle = iota
	phaseCopying
	phaseSwitching
	phaseCommitted
	phaseAborted
)

type row struct{ State, Epoch, Generation, Move, Owner, Reader, Reading uint8 }

// record is the control plane's state.
type record struct {
	Cell, Epoch, Generation uint8
	Phase, Move, From, To   uint8
}

type state struct {
	Rows                  [cells + 1]row
	Newest                [cells + 1]bool // the cell's copy has every acknowledged write
	Record, Snapshot      record
	RouteCell, RouteEpoch uint8
	Orders                string // sorted set of commands in flight, 6 bytes each; see send
	Moves                 uint8  // number of moves begun

	Restored, Reconciling, Expired bool
	Overdue                        bool // a "moved" command arrived after its timeout
	View                           [cells + 1]row
	Read                           [cells + 1]bool
}

func index[T comparable](list []T, v T) uint8 { return uint8(slices.Index(list, v)) }

func (s *state) orders() (out []string) {
	for i := 0; i < len(s.Orders); i += 6 {
		out = append(out, s.Orders[i:i+6])
	}
	return out
}

// setOrders stores the commands that can still have an effect.
func (s *state) setOrders(all []string) {
	all = slices.DeleteFunc(all, func(o string) bool {
		r, move := s.Rows[o[0]], o[2]
		switch stepNames[o[1]] {
		case "raise":
			return o[3] <= r.Epoch
		case "lend":
			return move <= r.Reading
		case "copy", "closing":
			return move <= r.Move
		case "drop":
			return move < r.Move || move == r.Move && r.Generation == 0
		default:
			return move < r.Move || move == r.Move && (r.State == open || r.State == moved || r.State == fenced && stepNames[o[1]] == "fence")
		}
	})
	slices.Sort(all)
	s.Orders = strings.Join(slices.Compact(all), "")
}

// send adds a command: the cell, step, move, epoch and owner, and whether it precedes the restore.
func (s *state) send(cell uint8, step directory.Step, move, epoch, owner uint8) {
	lost := uint8(0)
	if !s.Restored {
		lost = 1
	}
	s.setOrders(append(s.orders(), string([]byte{cell, index(stepNames, step), move, epoch, owner, lost})))
}

func (s *state) deliver(o string) {
	cell, step := o[0], stepNames[o[1]]
	was := s.Rows[cell]
	defer func() { s.setOrders(s.orders()) }()
	if step == "raise" { // see directory.PutWorkspace
		if was.State == open {
			s.Rows[cell].Epoch, s.Rows[cell].Generation = o[3], o[2]
		}
		return
	}
	if was.State == 0 {
		if step != "copy" && step != "drop" {
			return
		}
		was = row{State: moved, Epoch: o[3]}
	}
	h := was.holding()
	w := directory.Order{Move: topology.Move(o[2]), Step: step, Epoch: topology.Epoch(o[3]), Owner: topology.CellID(names[o[4]])}.After(directory.Workspace{
		State: directory.State(h.State), Epoch: h.Epoch, Generation: h.Generation, Move: h.Move, Owner: h.Owner, Reader: h.Reader, Reading: h.Reading,
	})
	now := row{index(states, w.State), uint8(w.Epoch), uint8(w.Generation), uint8(w.Move), index(names, string(w.Owner)), index(names, string(w.Reader)), uint8(w.Reading)}
	s.Rows[cell] = now
	if now.Generation != was.Generation {
		s.Newest[cell] = false
	}
	if now.State == open { // users write as soon as they can
		for c := range s.Newest {
			s.Newest[c] = s.Newest[c] && (c == int(cell) || was.State == open)
		}
	}
	s.Overdue = s.Overdue || o[5] == 1 && step == "moved" && s.Expired && now != was
}

func (r row) holding() cellapi.Holding {
	return cellapi.Holding{
		State: string(states[r.State]), Epoch: topology.Epoch(r.Epoch), Generation: topology.Generation(r.Generation), Move: topology.Move(r.Move),
		Owner: topology.CellID(names[r.Owner]), Reader: topology.CellID(names[r.Reader]), Reading: topology.Move(r.Reading),
	}
}

type actions = steps.Actions[state]

func (v variant) driver(a *actions) {
	for to := uint8(1); to <= cells; to++ {
		a.Add(false, func(s *state) bool {
			r := &s.Record
			limit := uint8(movesBefore)
			if s.Restored {
				limit++
			}
			if s.Reconciling || r.Phase != idle || r.Cell == to || s.Moves >= limit || s.Moves == 0 && to != 2 {
				return false
			}
			number := s.Moves + 2
			if s.Moves++; s.Restored {
				s.Moves = limit
				if v.reuse {
					number = max(s.Snapshot.Move, 1) + 1
				}
			}
			r.Phase, r.Move, r.From, r.To = phaseCopying, number, r.Cell, to
			return true
		}, "a move to %s begins", names[to])
	}
	a.Add(true, func(s *state) bool {
		r := &s.Record
		from, to := s.Rows[r.From], s.Rows[r.To]
		is := func(x row, state uint8) bool { return x.State == state && x.Move == r.Move }
		switch {
		case s.Reconciling:
			return false
		case r.Phase == phaseCopying && from.Reading != r.Move:
			s.send(r.From, "lend", r.Move, r.Epoch, r.To)
		case r.Phase == phaseCopying && !is(to, copying):
			s.send(r.To, "copy", r.Move, r.Epoch, r.From)
		case r.Phase == phaseCopying && !is(from, closing):
			s.send(r.From, "closing", r.Move, r.Epoch, r.From)
		case r.Phase == phaseCopying:
			r.Phase = phaseSwitching
		case r.Phase == phaseSwitching && !is(from, fenced):
			s.send(r.From, "fence", r.Move, r.Epoch, r.From)
		case r.Phase == phaseSwitching && is(to, copying):
			s.Newest[r.To] = s.Newest[r.From]
			r.Phase, r.Cell, r.Epoch, r.Generation = phaseCommitted, r.To, r.Epoch+1, r.Move
			s.RouteCell, s.RouteEpoch = r.Cell, r.Epoch
			s.send(r.To, "open", r.Move, r.Epoch, r.To)
			s.send(r.From, "moved", r.Move, r.Epoch, r.To)
		case r.Phase == phaseCommitted && is(to, open):
			r.Phase = idle
			s.send(r.From, "drop", r.Move, r.Epoch, r.To) // the rollback window may end at any time
		case r.Phase == phaseAborted:
			r.Phase = idle
			s.send(r.From, "reopen", r.Move, r.Epoch, r.From)
			s.send(r.To, "drop", r.Move, r.Epoch, r.From)
		}
		return true
	}, "the driver takes a step")
	a.Add(false, func(s *state) bool {
		ok := !s.Reconciling && (s.Record.Phase == phaseCopying || s.Record.Phase == phaseSwitching)
		s.Record.Phase = phaseAborted
		return ok
	}, "the move is aborted")
	for i := range ordersMax {
		a.Add(false, func(s *state) bool {
			if 6*i >= len(s.Orders) {
				return false
			}
			s.deliver(s.Orders[6*i : 6*i+6])
			return true
		}, "command %d arrives", i)
	}
	a.Add(true, func(s *state) bool {
		for _, o := range s.orders() {
			if o[5] == 0 || !s.Restored { // the commands of a lost control plane may never arrive
				s.deliver(o)
			}
		}
		return true
	}, "all commands arrive")
}

func (v variant) restore(a *actions) {
	a.Add(false, func(s *state) bool { s.Snapshot = s.Record; return !s.Restored }, "a snapshot is saved")
	a.Add(false, func(s *state) bool {
		ok := !s.Restored
		s.Record, s.Restored, s.Reconciling = s.Snapshot, true, !v.trust
		if !v.trust { // the reconciler ends the recorded moves
			s.Record = record{Cell: s.Record.Cell, Epoch: s.Record.Epoch, Generation: s.Record.Generation}
		}
		s.Snapshot = record{}
		if v.reuse {
			s.Snapshot.Move = s.Record.Generation
		}
		return ok
	}, "the snapshot is restored")
	a.Add(true, func(s *state) bool {
		if s.Expired || !s.Reconciling {
			return false
		}
		s.Expired, s.View, s.Read = true, [cells + 1]row{}, [cells + 1]bool{}
		return true
	}, "the lost control plane's commands time out")
	for c := 1; c <= cells; c++ {
		a.Add(true, func(s *state) bool { s.View[c], s.Read[c] = s.Rows[c], true; return s.Reconciling }, "the reconciler reads %s", names[c])
	}
	a.Add(true, v.resolve, "the reconciler decides")
}

func (v variant) resolve(s *state) bool {
	if !s.Reconciling {
		return false
	}
	e := migration.Evidence{
		Rows: map[string]cellapi.Holding{}, Responded: map[string]bool{}, Expired: s.Expired || v.noWait,
		Record:    migration.Placement{Cell: names[s.Record.Cell], Epoch: uint64(s.Record.Epoch), Generation: uint64(s.Record.Generation)},
		Published: migration.Placement{Cell: names[s.RouteCell], Epoch: uint64(s.RouteEpoch)},
	}
	if v.noRaise {
		e.Published = migration.Placement{}
	}
	view, all := s.View, true
	for c := 1; c <= cells; c++ {
		if all = all && s.Read[c]; s.Read[c] || !v.ignoreDown {
			e.Responded[names[c]] = s.Read[c]
		}
		if s.Read[c] && view[c].State != 0 {
			e.Rows[names[c]] = view[c].holding()
		}
	}
	s.View, s.Read = [cells + 1]row{}, [cells + 1]bool{}
	r := migration.Resolve(e)
	for _, c := range r.Commands {
		o, cell := c.Order, index(names, c.Cell)
		owner := index(names, string(o.Owner))
		switch {
		case v.noComplete && o.Step == "open":
		case v.reopenFirst && o.Step == "drop" && r.Owner == "":
			s.send(owner, "reopen", uint8(o.Move), uint8(o.Epoch), owner)
		default:
			s.send(cell, directory.Step(o.Step), uint8(o.Move), uint8(o.Epoch), owner)
		}
	}
	if cell := index(names, r.RaiseIn); cell != 0 {
		s.send(cell, "raise", view[cell].Generation, uint8(r.Raise), cell)
	}
	if cell := index(names, r.Owner); cell != 0 && view[cell].Epoch >= s.Record.Epoch {
		s.Record.Cell, s.Record.Epoch, s.Record.Generation = cell, view[cell].Epoch, view[cell].Generation
	}
	if all && len(r.Commands) == 0 && r.Raise == 0 && r.Awaits == "" {
		s.Reconciling = false
		s.Moves = movesBefore
		if s.Record.Epoch >= s.RouteEpoch {
			s.RouteCell, s.RouteEpoch = s.Record.Cell, s.Record.Epoch
		}
		if s.Rows[s.Record.Cell].State != open { // nothing further can happen
			s.Moves++
		}
	}
	return true
}

func invariant(s *state) string {
	servers := 0
	for c, r := range s.Rows {
		if r.State == open || r.State == closing {
			if servers++; servers > 1 {
				return "two cells serve the workspace"
			}
		}
		if (r.State == open || r.State == closing) && !s.Newest[c] {
			return "a cell serves an outdated copy"
		}
	}
	if !slices.Contains(s.Newest[:], true) {
		return "the newest copy was deleted"
	}
	return ""
}

func healed(s *state) bool {
	r := s.Rows[s.Record.Cell]
	return s.Overdue || !s.Reconciling && s.Record.Phase == idle && r.State == open && r.Epoch == s.Record.Epoch && s.RouteCell == s.Record.Cell && s.RouteEpoch == r.Epoch
}

func main() {
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "snapshot trusted", trust: true},
		{name: "source reopened before the drop", reopenFirst: true},
		{name: "unresponsive cell ignored", ignoreDown: true},
		{name: "move numbers reused", reuse: true},
		{name: "rollback before the timeout", noWait: true},
		{name: "committed move not completed", noComplete: true},
		{name: "epoch not raised", noRaise: true},
	} {
		var a actions
		v.driver(&a)
		v.restore(&a)
		start := state{Record: record{Cell: 1, Epoch: 1, Generation: 1}, RouteCell: 1, RouteEpoch: 1}
		start.Snapshot, start.Rows[1], start.Newest[1] = start.Record, row{State: open, Epoch: 1, Generation: 1}, true
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: start, Actions: a, Invariant: invariant, Healed: healed, Else: "users cannot reach the workspace",
		})
	}
	steps.Run(ms)
}
