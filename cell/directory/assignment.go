package directory

import (
	"cmp"
	"errors"
	"math"

	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// IsStandby reports whether the row is a standby that accepts its primary's changes.
func (w Workspace) IsStandby() bool { return w.State == StateCopy && w.Role == cellapi.RoleStandby }

// Retained reports whether the row is a former primary whose data is kept until an operator
// discards it.
func (w Workspace) Retained() bool { return w.Role == cellapi.RoleRetained }

// Restoring reports whether the row's generation is being filled from a backup.
func (w Workspace) Restoring() bool {
	return w.State == StateCopy && !w.IsStandby() && w.Restore != 0 && w.Generation == topology.Generation(w.Restore)
}

// replicatesKept reports whether the cell is still the primary of a generation that a restore has set aside. A restore that
// 0.3.0 began has removed the role.
func (w Workspace) replicatesKept() bool { return w.Kept != 0 && w.Role != cellapi.RoleNone }

// Replicated returns the row as a standby must see it. During a restore in the primary's cell, that is the generation which was set
// aside: it no longer changes, so its journal stays complete.
func (w Workspace) Replicated() Workspace {
	if w.replicatesKept() {
		w.State, w.Generation, w.Kept, w.Journal = StateOpen, w.Kept, 0, true
	}
	return w
}

// ReplicatedAt is like Replicated, but returns the row unchanged unless that has place p.
func (w Workspace) ReplicatedAt(p topology.Place) Workspace {
	if p.Generation != w.Kept {
		return w
	}
	return w.Replicated()
}

// Holding returns the row as the cell's inventory reports it, except for LossPending.
func (w Workspace) Holding() cellapi.Holding {
	return cellapi.Holding{
		Workspace: w.ID, Slug: w.Slug, Name: w.Name, State: string(w.State), Epoch: w.Epoch, Generation: w.Generation,
		Move: w.Move, Owner: w.Owner, Reader: w.Reader, Reading: w.Reading,
		Assigned: w.Assigned, Role: w.Role, Standby: w.Standby, Timeline: w.Timeline, Seeded: w.Seeded && !w.Retained(), Swapping: w.Swapping, Promoting: w.Promoting,
		Restored: w.Restore != 0 && w.Generation == topology.Generation(w.Restore),
	}
}

// Waits reports whether this cell is the primary and needs the standby's confirmation for every
// change.
func (w Workspace) Waits() bool { return w.owned() && w.Standby.Waits() }

// Complete reports whether the row's data was consistent at some time, so that it can be promoted.
func (w Workspace) Complete() bool {
	return w.Generation != 0 && (w.owned() || w.Promoting || w.Seeded)
}

// owned reports whether the cell serves the workspace, or has paused it for a move's cutover.
func (w Workspace) owned() bool { return w.Open() || w.State == StateFenced && !w.Promoting }

// withoutRole returns the row without the fields of a primary, a standby or a retained copy.
func (w Workspace) withoutRole() Workspace {
	if w.Role != "" {
		w.Role = cellapi.RoleNone
	}
	w.Standby, w.Replacement, w.Copied, w.Rewind, w.Kept = cellapi.Standby{}, cellapi.Standby{}, Position{}, 0, 0
	w.Promoting, w.Swapping, w.Journal, w.Seeded = false, false, false, false
	return w
}

// asPrimary returns the row with an assignment that names this cell as the primary.
func (w Workspace) asPrimary(a cellapi.Assignment) Workspace {
	w.Assigned, w.Role, w.Timeline, w.Standby = a.Version, cellapi.RolePrimary, max(w.Timeline, a.Timeline), a.Standby
	w.Journal, w.Replacement = w.Journal || a.Standby.ID != 0, a.Replacement
	return w
}

func checkAssignment(a cellapi.Assignment) error {
	switch {
	case a.Workspace == "":
		return problem.Field("workspace", "must name a workspace")
	case a.Version == 0 || a.Epoch == 0:
		return problem.Field("version", "and the epoch must be above 0")
	case max(a.Version, uint64(a.Epoch), uint64(a.Generation), uint64(a.Timeline)) > math.MaxInt64:
		return problem.Field("version", "and the other numbers must be below 2^63")
	}
	return errors.Join(ValidateKey("workspace", string(a.Workspace)), ValidateKey("primary", string(a.Primary)), ValidateText("slug", a.Slug), ValidateText("name", a.Name),
		checkStandby("standby", a.Standby, a.Primary), checkStandby("replacement", a.Replacement, a.Primary))
}

func checkStandby(field string, s cellapi.Standby, primary topology.CellID) error {
	switch {
	case max(uint64(s.ID), uint64(s.Generation)) > math.MaxInt64:
		return problem.Field("version", "and the other numbers must be below 2^63")
	case s != cellapi.Standby{} && (s.ID == 0 || s.Generation == 0 || s.Cell == "" || s.Cell == primary):
		return problem.Field(field, "must have an ID, a generation and a cell other than the primary")
	case s.ID != 0 && !s.Waits() && s.Status != cellapi.StandbyDegraded:
		return problem.Field(field, "has the unknown status %.80q", s.Status)
	}
	return ValidateKey(field, string(s.Cell))
}

// AfterAssignment returns the row of cell self with an order applied. Orders can be delayed,
// duplicated or lost, so it ignores a version that is not newer than the row's, and derives the role
// from the order alone. If the row cannot take that role, it is returned unchanged with an error.
func AfterAssignment(w Workspace, self topology.CellID, o cellapi.AssignmentOrder) (Workspace, error) {
	late := o.Version < w.Assigned && failpoint.Mutant(failpoint.LateAssignment)
	switch {
	case o.Version == w.Assigned && w.Retained() && !o.Retain && o.Primary != self && o.Standby.Cell != self:
		return afterRemoval(w, o), nil // the copy was retained only while the primary was down
	case o.Version <= w.Assigned && !late:
		return w, nil
	case w.replicatesKept() && o.Primary == self && o.Epoch == w.Epoch && o.Generation == w.Kept:
		w = w.asPrimary(o.Assignment)
		w.Journal = false // it would record the restored rows
		return w, nil
	case w.Restoring() && (o.Primary != self || !o.Promoted || o.Generation != w.Generation):
		return w, problem.New(problem.Unavailable, "the workspace is being restored in this cell; try again when the restore has ended")
	case o.Primary == self:
		return afterPrimaryOrder(w, o.Assignment)
	case w.owned() && o.Epoch <= w.Epoch, w.Promoting && o.Epoch <= w.Epoch:
		return w, problem.New(problem.Conflict, "this cell is the primary at epoch %d; only an assignment with a higher epoch can change that", w.Epoch)
	case o.Standby.Cell == self:
		return afterStandbyOrder(w, o)
	default:
		return afterRemoval(w, o), nil
	}
}

// afterPrimaryOrder updates the assignment of a primary, or begins a promotion.
func afterPrimaryOrder(w Workspace, a cellapi.Assignment) (Workspace, error) {
	switch {
	case w.State == StateDeleted || w.Generation != a.Generation || w.Generation == 0:
		return w, problem.New(problem.Conflict, "this cell does not have generation %d of the workspace", a.Generation)
	case a.Epoch == w.Epoch && (w.owned() || w.Promoting):
		return w.asPrimary(a), nil
	case a.Epoch < w.Epoch, a.Epoch == w.Epoch && (w.State != StateCopy || w.IsStandby()):
		return w, problem.New(problem.Conflict, "the assignment for epoch %d is obsolete: the workspace is %s at epoch %d in this cell", a.Epoch, w.State, w.Epoch)
	case !a.Promoted:
		return w, problem.New(problem.Unavailable, "the move to this cell has not opened the workspace at epoch %d yet; try again", a.Epoch)
	}
	next := w.withoutRole().asPrimary(a)
	next.State, next.Promoting, next.Epoch, next.Owner, next.Slug, next.Name = StateFenced, true, a.Epoch, "", a.Slug, a.Name
	next.Move = max(w.Move, topology.Move(a.Version))
	if w.IsStandby() && a.Loss == (cellapi.Loss{}) { // lets the former primary find the rows that differ
		next.Copied, next.Journal = w.Copied, true
	}
	return next, nil
}

// afterStandbyOrder updates the assignment of a standby, or makes the row one.
func afterStandbyOrder(w Workspace, o cellapi.AssignmentOrder) (Workspace, error) {
	s := o.Standby
	switch {
	case o.Rewind && (w.Generation != s.Generation || w.State == StateDeleted || w.Retained() && w.Rewind == 0):
		return w, problem.Wrap(ErrCannotRewind, problem.Conflict, "%v", ErrCannotRewind)
	case w.Retained() && w.Rewind == 0 || o.Retain:
		return w, problem.New(problem.Conflict, "this cell retains a former primary's copy of the workspace; discard that copy before placing a standby here")
	case o.Epoch < w.Epoch, s.Generation < w.Generation, w.State == StateDeleted && (o.Epoch == w.Epoch || s.Generation == w.Generation):
		return w, problem.New(problem.Conflict, "the assignment is obsolete: the workspace is %s at epoch %d and generation %d in this cell", w.State, w.Epoch, w.Generation)
	}
	next := w
	if same := w.IsStandby() && w.Standby.ID == s.ID && w.Generation == s.Generation; !same || o.Epoch != w.Epoch {
		next = asNewStandby(w, o, same)
	}
	next.State, next.Epoch, next.Generation, next.Owner, next.Slug, next.Name = StateCopy, o.Epoch, s.Generation, o.Primary, o.Slug, o.Name
	next.Assigned, next.Role, next.Timeline, next.Standby = o.Version, cellapi.RoleStandby, max(w.Timeline, o.Timeline), s
	// The ID is the Raft index that attached the standby, so it voids the commands of earlier moves
	// but not of one that is running. Reading must not stay above Move, or triggers record the copy.
	next.Move = max(w.Move, topology.Move(s.ID), w.Reading)
	return next, nil
}

// asNewStandby keeps what a row can reuse for a standby of another ID or, if same is set, of another epoch.
func asNewStandby(w Workspace, o cellapi.AssignmentOrder, same bool) Workspace {
	s, next := o.Standby, w.withoutRole()
	// A move commits as ready only if the standby has the source's final directory. The source of
	// a swap has it too.
	final := same && w.Copied != Position{} || w.Generation == s.Generation && (w.State == StateFenced || w.State == StateMoved)
	if final && (s.Status == cellapi.StandbyReady || swappedAt(w, o.Epoch)) {
		next.Copied, next.Seeded = Position{Epoch: o.Epoch}, w.Seeded || !same
	}
	if w.Generation == s.Generation && (w.Rewind != 0 || o.Rewind && w.owned()) {
		next.Rewind, next.Copied, next.Seeded = cmp.Or(w.Rewind, w.Epoch), w.standbyPosition(), true
	}
	return next
}

// swappedAt reports whether the row is the source of the swap that began an epoch. It then has exactly
// the data that the target opened with, whatever the standby's status was.
func swappedAt(w Workspace, epoch topology.Epoch) bool {
	return w.Swapping && (w.State == StateFenced && epoch == w.Epoch+1 || w.State == StateMoved && epoch == w.Epoch)
}

// afterRemoval applies an order to a cell that is neither the primary nor the standby.
func afterRemoval(w Workspace, o cellapi.AssignmentOrder) Workspace {
	if !removes(w, o) {
		w.Assigned = o.Version
		w.Role = cmp.Or(w.Role, cellapi.RoleNone)
		return w
	}
	next := w.withoutRole()
	next.State, next.Epoch, next.Owner, next.Assigned, next.Role = StateMoved, o.Epoch, o.Primary, o.Version, cellapi.RoleNone
	if o.Retain && w.Generation != 0 && !failpoint.Mutant(failpoint.DropRetained) {
		next.Role, next.Seeded = cellapi.RoleRetained, w.Complete() // with its own timeline
		if o.Provisional && o.Timeline == w.Timeline {
			next.Rewind, next.Copied = w.rewindEpoch(), w.standbyPosition()
		}
	} else {
		next.Generation, next.Timeline = 0, max(w.Timeline, o.Timeline)
	}
	return next
}

// rewindEpoch returns the value of Rewind for a row that is being retained. A primary that did not wait may have
// applied changes to history that its standby lacked.
func (w Workspace) rewindEpoch() topology.Epoch {
	if w.Waits() || w.Rewind == 0 && w.Seeded && w.standbyPosition() != (Position{}) {
		return w.Epoch
	}
	return w.Rewind
}

// standbyPosition returns Copied if the row is a standby, or a former one.
func (w Workspace) standbyPosition() Position {
	if w.IsStandby() || w.Retained() {
		return w.Copied
	}
	return Position{}
}

// removes reports whether an order that does not name this cell applies to the row's data. It does
// not if a move controls the data: a move's copy, or the rollback copy in its source, is left alone
// unless the workspace has reached a later epoch, which ends the move.
func removes(w Workspace, o cellapi.AssignmentOrder) bool {
	switch {
	case w.State == StateDeleted, o.Epoch < w.Epoch:
		return false
	case w.IsStandby(), w.Retained(), w.Swapping, w.Generation == 0:
		return true
	case w.State == StateFenced && !w.Promoting && o.Epoch == w.Epoch+1 && !o.Promoted && !o.Retain:
		return false // the move has committed, and its "moved" command is on the way
	default:
		return o.Epoch > w.Epoch
	}
}
