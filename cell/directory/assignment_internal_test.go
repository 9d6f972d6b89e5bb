package directory

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// cluster simulates the control plane of one workspace and the rows of three cells. Every command
// that the control plane has ever sent can reach its cell at any time and any number of times.
type cluster struct {
	rand  *rand.Rand
	rows  map[topology.CellID]Workspace
	sent  []command
	trace []string
	seen  map[string]int // how often each kind of entry was committed

	index     uint64 // of the latest Raft entry
	a         cellapi.Assignment
	primaries map[topology.Epoch]cellapi.Assignment
	former    map[topology.CellID]bool                // cells that must be told; true if retained
	needed    map[topology.CellID]topology.Generation // data that must not be deleted
	move      simulatedMove
	deleted   bool
}

type simulatedMove struct {
	number          topology.Move // 0 if there is none
	from, to        topology.CellID
	swap, committed bool
}

type command struct {
	cell  topology.CellID
	name  string
	apply func(Workspace) Workspace
}

func cellIDs() []topology.CellID { return []topology.CellID{"A", "B", "C"} }

func newCluster(seed uint64, seen map[string]int) *cluster {
	c := &cluster{
		rand: rand.New(rand.NewPCG(seed, 0)), index: 1, seen: seen,
		a:      cellapi.Assignment{Workspace: "W", Primary: "A", Epoch: 1, Generation: 1},
		rows:   map[topology.CellID]Workspace{"A": {ID: "W", Epoch: 1, Generation: 1, State: StateOpen}},
		former: map[topology.CellID]bool{}, needed: map[topology.CellID]topology.Generation{"A": 1},
	}
	c.primaries = map[topology.Epoch]cellapi.Assignment{1: c.a}
	return c
}

// commit starts a Raft entry.
func (c *cluster) commit(kind string) {
	c.index++
	c.seen[kind]++
	c.trace = append(c.trace, fmt.Sprintf("raft %d: %s", c.index, kind))
}

// publish ends an entry that changed the assignment, and sends it to the cells concerned.
func (c *cluster) publish() {
	c.a.Version = c.index
	c.primaries[c.a.Epoch] = c.a
	for _, cell := range cellIDs() {
		retain, former := c.former[cell]
		if !former && cell != c.a.Primary && cell != c.a.Standby.Cell {
			continue
		}
		o := cellapi.AssignmentOrder{Assignment: c.a, Retain: retain}
		c.sent = append(c.sent, command{cell, fmt.Sprintf("%+v", o), func(w Workspace) Workspace {
			if w.ID == "" {
				w = Workspace{ID: "W", Epoch: o.Epoch, State: StateMoved}
			}
			next, _ := AfterAssignment(w, cell, o)
			return next
		}})
	}
}

func (c *cluster) sendStep(cell topology.CellID, step Step, owner topology.CellID) {
	o := Order{Workspace: "W", Move: c.move.number, Step: step, Epoch: c.a.Epoch, Owner: owner, Swap: c.move.swap}
	if a := c.a; step == StepOpen && a.Version != 0 {
		o.Assignment = &a
	}
	c.sent = append(c.sent, command{cell, fmt.Sprintf("%s of move %d", step, o.Move), func(w Workspace) Workspace {
		if w.ID == "" && (step == StepCopy || step == StepDrop) {
			w = Workspace{ID: "W", Epoch: o.Epoch, State: StateMoved}
		}
		return o.After(w)
	}})
}

func (c *cluster) sendPut(cell topology.CellID, state State) {
	put := Workspace{ID: "W", Epoch: c.a.Epoch, Generation: c.a.Generation, State: state, Name: strconv.FormatUint(c.index, 10)}
	c.sent = append(c.sent, command{cell, fmt.Sprintf("put %s at epoch %d", state, put.Epoch), func(w Workspace) Workspace {
		if w.ID == "" || checkPut(w, put) != nil {
			return w
		}
		next := put
		if state == StateDeleted {
			next.Generation = max(put.Generation, w.Generation)
		}
		return afterPut(w, next)
	}})
}

// has reports whether a cell has stored the current assignment.
func (c *cluster) has(cell topology.CellID) bool { return c.rows[cell].Assigned == c.a.Version }

func (c *cluster) isFree(cell topology.CellID) bool {
	_, former := c.former[cell]
	return !former && cell != c.a.Primary
}

func (c *cluster) detach() {
	if s := c.a.Standby; s.ID != 0 {
		c.former[s.Cell] = false
		delete(c.needed, s.Cell)
	}
	c.a.Standby = cellapi.Standby{}
}

// changeStandby attaches, replaces, removes, joins or degrades the standby.
func (c *cluster) changeStandby(cell topology.CellID) {
	s := &c.a.Standby
	switch n := c.rand.IntN(10); {
	case (s.ID == 0 || n == 0) && c.move.number == 0 && c.isFree(cell):
		c.commit("attach")
		c.detach()
		delete(c.former, cell)
		*s = cellapi.Standby{ID: topology.StandbyID(c.index), Cell: cell, Generation: topology.Generation(c.index), Status: cellapi.StandbyDegraded}
	case s.ID != 0 && n == 1 && (!c.move.swap || c.move.committed):
		c.commit("detach")
		c.detach()
	case s.Waits() && n == 2:
		c.commit("degrade")
		s.Status = cellapi.StandbyDegraded
	case s.ID != 0 && s.Status != cellapi.StandbyReady && c.has(s.Cell) && c.has(c.a.Primary) && c.rows[c.a.Primary].State == StateOpen && c.move.number == 0:
		c.commit("join")
		c.needed[s.Cell] = s.Generation
		if s.Status == cellapi.StandbyJoining {
			s.Status = cellapi.StandbyReady
		} else {
			s.Status = cellapi.StandbyJoining
		}
	default:
		return
	}
	c.publish()
}

func (c *cluster) failOver() {
	s := c.a.Standby
	if s.ID == 0 || c.needed[s.Cell] != s.Generation {
		return
	}
	forced := s.Status != cellapi.StandbyReady
	c.commit(fmt.Sprintf("failover, forced %t, moving %t", forced, c.move.number != 0))
	if m := c.move; m.number != 0 {
		c.former[m.from], c.former[m.to] = false, false
		if m.from != s.Cell && m.from != c.a.Primary {
			delete(c.needed, m.from)
		}
		if m.to != s.Cell && m.to != c.a.Primary {
			delete(c.needed, m.to)
		}
	}
	if c.former[c.a.Primary] = forced; forced {
		c.a.Timeline++
	} else {
		delete(c.needed, c.a.Primary)
	}
	delete(c.former, s.Cell)
	c.move = simulatedMove{}
	c.a.Primary, c.a.Generation, c.a.Epoch, c.a.Promoted, c.a.Standby = s.Cell, s.Generation, c.a.Epoch+1, true, cellapi.Standby{}
	c.publish()
}

// settleFormer forgets a former cell that has dropped its copy, or discards a retained copy.
func (c *cluster) settleFormer(cell topology.CellID) {
	switch retained, former := c.former[cell]; {
	case former && !retained && c.has(cell):
		delete(c.former, cell)
	case retained && c.rand.IntN(3) == 0:
		c.commit("discard")
		c.former[cell] = false
		delete(c.needed, cell)
		c.publish()
	}
}

func (c *cluster) startMove(to topology.CellID) {
	from, swap := c.a.Primary, to == c.a.Standby.Cell
	if !c.isFree(to) || !c.rows[from].Serves(c.a.Epoch) || swap && c.needed[to] == 0 {
		return
	}
	c.commit("move")
	c.move = simulatedMove{number: topology.Move(c.index), from: from, to: to, swap: swap}
	c.sendStep(from, StepLend, to)
	c.sendStep(to, StepCopy, from)
	c.sendStep(from, StepClosing, from)
	c.sendStep(from, StepFence, from)
}

func (c *cluster) advanceMove(cell topology.CellID) {
	m := c.move
	from, to := c.rows[m.from], c.rows[m.to]
	switch {
	case m.number == 0:
		c.startMove(cell)
	case m.committed && to.Serves(c.a.Epoch) && (m.swap || from.State == StateMoved):
		c.commit("move finished")
		if !m.swap {
			delete(c.needed, m.from)
			c.sendStep(m.from, StepDrop, m.to)
		}
		c.move = simulatedMove{}
	case m.committed:
	case from.State == StateFenced && from.Move == m.number && to.State == StateCopy && to.Move == m.number:
		c.commitMove()
	case c.rand.IntN(12) == 0:
		c.commit(fmt.Sprintf("move aborted, swap %t", m.swap))
		c.sendStep(m.from, StepReopen, m.from)
		c.sendStep(m.to, StepDrop, m.from)
		c.move = simulatedMove{}
	}
}

func (c *cluster) commitMove() {
	m, s := &c.move, &c.a.Standby
	c.commit(fmt.Sprintf("move committed, swap %t", m.swap))
	generation := topology.Generation(m.number)
	if s.ID != 0 && (s.Status != cellapi.StandbyReady || !c.has(s.Cell)) {
		s.Status = cellapi.StandbyDegraded
	}
	if m.swap {
		generation, s.Cell, s.Generation = s.Generation, m.from, c.a.Generation
	}
	m.committed, c.needed[m.to] = true, generation
	c.a.Primary, c.a.Generation, c.a.Epoch, c.a.Promoted = m.to, generation, c.a.Epoch+1, false
	if c.primaries[c.a.Epoch] = c.a; c.a.Version != 0 {
		c.publish()
	}
	c.sendStep(m.to, StepOpen, m.to)
	c.sendStep(m.from, StepMoved, m.to)
}

func (c *cluster) deleteWorkspace() {
	c.commit("delete")
	c.a.Epoch++
	c.deleted = true
	clear(c.needed)
	for _, cell := range cellIDs() {
		c.sendPut(cell, StateDeleted)
	}
}

// step performs one random action, and returns the violation that it caused, if any.
func (c *cluster) step() string {
	cell := cellIDs()[c.rand.IntN(3)]
	switch n := c.rand.IntN(1000); {
	case n < 600 || c.deleted:
		if len(c.sent) == 0 {
			return ""
		}
		among := len(c.sent)
		if c.rand.IntN(4) > 0 { // most commands are recent
			among = min(among, 6)
		}
		return c.deliver(c.sent[len(c.sent)-1-c.rand.IntN(among)])
	case n < 650:
		return c.deliver(finishPromotion(cell))
	case n < 770:
		c.changeStandby(cell)
	case n < 860:
		c.advanceMove(cell)
	case n < 960:
		c.settleFormer(cell)
	case n < 985:
		c.failOver()
	case n < 999:
		c.commit("rename")
		c.sendPut(c.a.Primary, StateOpen)
	default:
		c.deleteWorkspace()
	}
	return ""
}

func finishPromotion(cell topology.CellID) command {
	return command{cell, "OpenPromoted", func(w Workspace) Workspace {
		if w.Promoting {
			w.State, w.Promoting = StateOpen, false
		}
		return w
	}}
}

func (c *cluster) deliver(m command) string {
	was := c.rows[m.cell]
	w := m.apply(was)
	if c.rows[m.cell] = w; w != was {
		c.trace = append(c.trace, fmt.Sprintf("%s gets %s\n    => %+v", m.cell, m.name, w))
	}
	primary := c.primaries[w.Epoch]
	serves, need := w.Open() || w.State == StateFenced, c.needed[m.cell]
	moving := c.move.number != 0 && c.move.to == m.cell && was.Generation == topology.Generation(c.move.number)
	switch {
	case w.Assigned < was.Assigned, was.Assigned > 0 && w.Epoch < was.Epoch, w.Timeline < was.Timeline:
		return "the assignment, the epoch or the timeline went back"
	case serves && (primary.Primary != m.cell || primary.Generation != w.Generation || primary.Timeline != w.Timeline):
		return "the cell serves an epoch, generation or timeline that was not assigned to it"
	case need != 0 && w.Generation != need, moving && w.Generation != was.Generation:
		return "data that is still needed was deleted"
	case w.owned() && w.Epoch == c.a.Epoch && c.a.Standby.Status == cellapi.StandbyReady && (!w.Waits() || w.Standby.ID != c.a.Standby.ID || !w.Journal):
		return "the primary does not wait for its ready standby"
	case was.State == StateDeleted && w.State != StateDeleted:
		return "a deleted workspace came back"
	case w.Open() && !was.Open() && was.State != StateFenced && !strings.HasPrefix(m.name, string(StepOpen)):
		return "a copy was opened without a move's command or a completed promotion"
	}
	return ""
}

// converge delivers everything in order, and returns what is wrong with the final rows, if anything.
func (c *cluster) converge() string {
	for range 2 {
		for _, m := range append(c.sent, finishPromotion(c.a.Primary)) {
			if bad := c.deliver(m); bad != "" {
				return bad
			}
		}
	}
	if c.deleted || c.a.Version == 0 {
		return ""
	}
	for _, cell := range cellIDs() {
		w := c.rows[cell]
		retained, former := c.former[cell]
		switch {
		case cell == c.a.Primary && (!w.owned() || w.Epoch != c.a.Epoch || !c.has(cell) || c.move.number == 0 && w.State != StateOpen):
			return "the primary does not serve the workspace"
		case cell == c.a.Standby.Cell && (!w.IsStandby() || !c.has(cell) || w.Generation != c.a.Standby.Generation):
			return "the standby does not have its role"
		case former && (w.Retained() != retained || !c.has(cell) || !retained && w.Generation != 0):
			return "former cell " + string(cell) + " has neither retained nor deleted its copy as ordered"
		}
	}
	return ""
}

func TestAssignments_WithDelayedAndRepeatedCommands(t *testing.T) {
	const seeds, steps = 1500, 500
	seen := map[string]int{}
	for seed := range uint64(seeds) {
		c := newCluster(seed, seen)
		var bad string
		for i := 0; i < steps && bad == ""; i++ {
			bad = c.step()
		}
		if bad == "" {
			bad = c.converge()
		}
		if bad != "" {
			t.Fatalf("seed %d: %s\n%s", seed, bad, strings.Join(c.trace[max(0, len(c.trace)-25):], "\n"))
		}
	}
	t.Log(seen)
	for _, kind := range []string{"move committed, swap true", "move aborted, swap true", "failover, forced false, moving true", "failover, forced true, moving true", "discard", "delete"} {
		if seen[kind] < 20 {
			t.Errorf("only %d entries of kind %q were tested", seen[kind], kind)
		}
	}
}
