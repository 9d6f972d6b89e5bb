package migration

import (
	"context"
	"math/rand/v2"
	"time"

	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// standbyPassTimeout limits how long the directory stays closed for the standby's pass. After that the
// move continues, and its commit degrades the standby.
const standbyPassTimeout = 5 * time.Second

// StandbyPass tracks the pass in which a ready standby copies the closed directory.
type StandbyPass struct {
	ID      uint64    // the value of cellapi.AssignmentOrder.Pass
	Version uint64    // the assignment under which it was requested
	Asked   time.Time // when the move first requested a pass
	Done    bool
}

// Request is a step of a move that is not a move command.
type Request int

// The values of Action.Request.
const (
	RequestSupport Request = iota + 1 // check that the target cell supports assignments
	RequestPass                       // ask the standby for a pass, or for its result
)

// needsPass reports whether cutover must wait for the standby. The target of a swap is the standby, so
// the move's own copy is sufficient.
func (p planner) needsPass() bool {
	if failpoint.Mutant(failpoint.MoveAheadOfCopy) {
		return false
	}
	k := p.k
	expired := !k.Pass.Asked.IsZero() && p.now.Sub(k.Pass.Asked) > standbyPassTimeout
	return k.Assignment.Standby.Status == cellapi.StandbyReady && !p.m.Swap && k.StandbyPassed() == 0 && !expired
}

// StandbyPassed returns the assignment's version if the standby has copied the closed directory under
// it, and 0 otherwise.
func (k Known) StandbyPassed() uint64 {
	if k.Pass.Done && k.Pass.Version == k.Assignment.Version {
		return k.Pass.Version
	}
	return 0
}

// open returns the command that opens the workspace in the target cell, with its assignment.
func (p planner) open() Action {
	a := p.order(p.m.To, "open", p.m.Epoch+1, p.m.To)
	if assignment := p.k.Assignment; assignment.Version != 0 {
		a.Order.Assignment = &assignment
	}
	return a
}

// superseded reports whether a failover has ended a committed move since its record was read.
func (p planner) superseded() bool {
	return p.k.Assignment.Version != 0 && uint64(p.k.Assignment.Epoch) > p.m.Epoch+1
}

// PassOrder returns the order for a RequestPass action, and starts a new pass if there is none for the
// current assignment.
func (k *Known) PassOrder(now time.Time) cellapi.AssignmentOrder {
	if k.Pass.Asked.IsZero() {
		k.Pass.Asked = now
	}
	if k.Pass.ID == 0 || k.Pass.Version != k.Assignment.Version {
		const limit = 1<<53 - 1 // exact in every JSON implementation
		k.Pass.ID, k.Pass.Version, k.Pass.Done = 1+rand.Uint64N(limit), k.Assignment.Version, false
	}
	return cellapi.AssignmentOrder{Assignment: k.Assignment.For(k.Assignment.Standby.Cell), Pass: k.Pass.ID}
}

// RecordPass updates k with the standby's response to PassOrder.
func (k *Known) RecordPass(m Move, s cellapi.AssignmentState) {
	if s.Version != k.Pass.Version || s.Passed != k.Pass.ID {
		return
	}
	if k.Pass.Done = s.Closed == topology.Move(m.Number) && !s.Diverged; !k.Pass.Done {
		k.Pass.ID = 0
	}
}

// refreshAssignment reads the assignment. Callers read the move's record first, so that the assignment
// is never older than the record.
func (d *Driver) refreshAssignment(m Move) {
	a := d.world.Assignment(m.Workspace)
	d.updateKnown(m.Number, func(k *Known) { k.Assignment = a })
}

func (d *Driver) request(ctx context.Context, m Move, a Action) error {
	if a.Request == RequestSupport {
		err := d.world.CheckSupport(ctx, a.Cell)
		d.updateKnown(m.Number, func(k *Known) {
			if k.Supported = err == nil; problem.KindOf(err) == problem.Unsupported {
				k.Never = problem.Show(err)
			}
		})
		return err
	}
	var order cellapi.AssignmentOrder
	d.updateKnown(m.Number, func(k *Known) { order = k.PassOrder(time.Now()) })
	ctx, cancel := context.WithTimeout(ctx, standbyPassTimeout/2)
	defer cancel()
	states, err := d.world.Assign(ctx, a.Cell, []cellapi.AssignmentOrder{order})
	if err == nil && len(states) == 1 {
		d.updateKnown(m.Number, func(k *Known) { k.RecordPass(m, states[0]) })
	}
	return err
}
