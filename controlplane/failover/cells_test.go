package failover_test

import (
	"maps"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// cell simulates a cell. Its rows follow the real directory's transitions, and its data is a set of
// numbered changes. The cluster's lock protects it.
type cell struct {
	id      string
	down    bool
	hung    bool // assignments get no response
	old     bool // the build does not support standbys
	fault   string
	copies  map[string]*replica
	failing map[string]time.Time // by partner: since when heartbeats have failed
	batches int                  // requests with assignments

	silent      bool          // polls get no response
	pollLatency time.Duration // of the others
	lag         time.Duration // that it reports for its partners
	unwritable  string
	repairs     bool // it claims to support a second standby
}

// replica is one workspace's row and data in a cell.
type replica struct {
	row      directory.Workspace
	log      map[int]bool           // visible channel changes
	dir      map[int]topology.Epoch // directory changes, with the epoch whose journal has them
	pending  []int                  // channel changes that wait for the standby
	waiting  time.Time              // since when
	level    cellapi.CopyLevel
	pass     uint64 // requested
	passed   uint64
	closed   topology.Move
	diverged bool
}

func (c *cell) replica(id string) *replica {
	if c.copies[id] == nil {
		c.copies[id] = &replica{
			row: directory.Workspace{ID: topology.WorkspaceID(id), State: directory.StateMoved},
			log: map[int]bool{}, dir: map[int]topology.Epoch{},
		}
	}
	return c.copies[id]
}

func (r *replica) store(row directory.Workspace) {
	if row.Generation != r.row.Generation {
		*r = replica{log: map[int]bool{}, dir: map[int]topology.Epoch{}}
	}
	if row.Move != r.row.Move {
		r.level = cellapi.CopyUnder
	}
	if r.row = row; !serves(row) {
		r.pending = nil
	}
}

func serves(w directory.Workspace) bool { return w.Open() || w.State == directory.StateFenced }

// assign applies an order and returns the response.
func (k *cluster) assign(c *cell, o cellapi.AssignmentOrder) cellapi.AssignmentState {
	r := c.replica(string(o.Workspace))
	row, err := directory.AfterAssignment(r.row, topology.CellID(c.id), o)
	if row.Promoting {
		row.State, row.Promoting = directory.StateOpen, false
	}
	r.store(row)
	out := cellapi.AssignmentState{Version: row.Assigned, Role: row.Role}
	if err != nil {
		out.Error = err.Error()
	}
	if row.IsStandby() {
		if o.Pass != 0 {
			r.pass = o.Pass
		}
		out.Seeded, out.Passed, out.Closed, out.Diverged = row.Seeded, r.passed, r.closed, r.diverged
	}
	return out
}

// move applies a move command and returns the response.
func (k *cluster) move(c *cell, m migration.Move, o cellapi.MoveOrder) cellapi.MoveState {
	r := c.replica(m.Workspace)
	r.store(directory.Order{
		Workspace: r.row.ID, Move: o.Move, Step: directory.Step(o.Step), Epoch: o.Epoch, Owner: o.Owner, Swap: o.Swap, Assignment: o.Assignment,
	}.After(r.row))
	out := cellapi.MoveState{State: string(r.row.State), Move: r.row.Move, Epoch: r.row.Epoch, Generation: r.row.Generation}
	if o.Step == cellapi.StepCompare {
		out.Compared = &cellapi.CopyCompared{Done: true}
	}
	if o.Step == "copy" && r.row.State == directory.StateCopy && r.row.Move == o.Move {
		if from := k.cells[m.From].replica(m.Workspace); k.linked(c.id, m.From) && from.row.Reading == o.Move && serves(from.row) {
			r.copyForMove(from)
		}
		out.Copy = &cellapi.CopyProgress{Level: r.level}
	}
	return out
}

func (r *replica) copyForMove(from *replica) {
	maps.Copy(r.log, from.log)
	maps.Copy(r.dir, from.dir)
	r.level = max(r.level, cellapi.CopyOnce)
	switch {
	case from.row.Move != r.row.Move || from.row.State == directory.StateOpen:
	case from.row.State == directory.StateFenced && len(from.pending) == 0:
		r.level = cellapi.CopyWhole
	default:
		r.level = cellapi.CopyClosed
	}
}

// standbyOf returns the standby that accepts a primary's changes, or nil.
func (k *cluster) standbyOf(c *cell, r *replica) *replica {
	to := string(r.row.Standby.Cell)
	if to == "" || !serves(r.row) || !k.linked(c.id, to) {
		return nil
	}
	s := k.cells[to].replica(string(r.row.ID))
	if !s.row.IsStandby() || s.row.Standby.ID != r.row.Standby.ID || string(s.row.Owner) != c.id || s.row.Epoch != r.row.Epoch || s.diverged {
		return nil
	}
	return s
}

// followJournal copies the directory changes of the current epoch.
func (r *replica) followJournal(from *replica) {
	for n, epoch := range from.dir {
		if epoch == r.row.Epoch {
			r.dir[n] = epoch
		}
	}
}

// confirm acknowledges a primary's changes if it may. A confirmation brings only the waiting changes to
// the standby, as if every change were in a channel of its own.
func (k *cluster) confirm(c *cell, r *replica) {
	if r.row.Waits() {
		s := k.standbyOf(c, r)
		if s == nil || s.row.Copied == (directory.Position{}) {
			return
		}
		s.followJournal(r)
		for _, n := range r.pending {
			s.log[n] = true
		}
	}
	for _, n := range r.pending {
		r.log[n], k.acked[ack{string(r.row.ID), n}] = true, r.row.Epoch
		k.slowest = max(k.slowest, time.Since(r.waiting))
	}
	for n := range r.dir { // a retry that changes nothing succeeds now
		if _, known := k.acked[ack{string(r.row.ID), n}]; !known {
			k.acked[ack{string(r.row.ID), n}] = r.row.Epoch
		}
	}
	r.pending = nil
}

// write makes a channel change or a directory change in every cell that accepts it.
func (k *cluster) write(id string, toDirectory bool) {
	for _, c := range k.cells {
		r := c.replica(id)
		if c.down || !r.row.Open() || toDirectory && r.row.State != directory.StateOpen {
			continue
		}
		if k.changes++; toDirectory {
			r.dir[k.changes] = r.row.Epoch
		} else if r.pending = append(r.pending, k.changes); len(r.pending) == 1 {
			r.waiting = time.Now()
		}
		k.confirm(c, r)
	}
}

// work does a cell's background work: it retries confirmations, and lets its standbys run the passes
// that the leader has asked for.
func (k *cluster) work(c *cell) {
	for id := range k.cells {
		if k.linked(c.id, id) && k.cells[id].fault == "" {
			delete(c.failing, id)
		} else if c.failing[id].IsZero() {
			c.failing[id] = time.Now()
		}
	}
	for _, r := range c.copies {
		if len(r.pending) > 0 && !c.down {
			k.confirm(c, r)
		}
		if s := k.standbyOf(c, r); s != nil && s.pass != s.passed {
			s.runPass(r)
		}
	}
}

func (r *replica) runPass(from *replica) {
	if r.row.Copied == (directory.Position{}) {
		maps.Copy(r.dir, from.dir)
	}
	r.followJournal(from)
	maps.Copy(r.log, from.log)
	r.row.Copied, r.row.Seeded, r.passed, r.closed = directory.Position{Epoch: r.row.Epoch}, true, r.pass, 0
	if from.row.State != directory.StateOpen {
		r.closed = from.row.Move
	}
}

func (c *cell) report() cellapi.ReplicationReport {
	out := cellapi.ReplicationReport{Unwritable: c.unwritable, Repairs: c.repairs}
	partners := map[topology.CellID]bool{}
	for _, r := range c.copies {
		if r.row.IsStandby() {
			partners[r.row.Owner] = true
		} else if serves(r.row) && r.row.Standby.Cell != "" {
			partners[r.row.Standby.Cell] = true
		}
		if len(r.pending) > 0 && time.Since(r.waiting) >= 2*time.Second {
			out.Overdue = append(out.Overdue, cellapi.OverdueStandby{Workspace: r.row.ID, Standby: r.row.Standby.ID})
		}
	}
	for id := range partners {
		lag := cellapi.PartnerLag{Cell: id, LagUS: c.lag.Microseconds()}
		if since := c.failing[string(id)]; !since.IsZero() {
			lag.FailingUS = max(1, time.Since(since).Microseconds())
		}
		out.Partners = append(out.Partners, lag)
	}
	return out
}
