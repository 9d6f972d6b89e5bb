package directory

import (
	"context"
	"encoding/json"
	"errors"
	"math"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// A workspace row names one generation. A restore in the cell that serves the workspace therefore
// sets the live generation aside: its data stays untouched, and is retained once the restored one is promoted.
// Until then the cell remains its primary for the standbys, and stores new assignments.

// restoreUndo holds the fields of a row that BeginRestore changes and AbortRestore puts back. It is
// stored as JSON.
type restoreUndo struct {
	State      State               `json:"state"`
	Generation topology.Generation `json:"generation"`
	Owner      topology.CellID     `json:"owner,omitempty"`
	Role       cellapi.Role        `json:"role,omitempty"`
	Standby    cellapi.Standby     `json:"standby,omitzero"`
	Journal    bool                `json:"journal,omitempty"`
}

func checkRestoreOrder(ws topology.WorkspaceID, o cellapi.RestoreOrder) error {
	switch {
	case ws == "":
		return problem.Field("id", "must name a workspace")
	case o.Number == 0 || o.Epoch == 0 || max(uint64(o.Number), uint64(o.Epoch)) > math.MaxInt64:
		return problem.Field("number", "and the epoch must be above 0 and below 2^63")
	}
	return errors.Join(ValidateKey("id", string(ws)), ValidateKey("owner", string(o.Owner)), ValidateText("slug", o.Slug), ValidateText("name", o.Name))
}

// BeginRestore turns a workspace's row into an empty copy whose generation is the restore's number.
// It is idempotent, and returns Conflict after that restore was aborted.
func (c *Cache) BeginRestore(ctx context.Context, ws topology.WorkspaceID, o cellapi.RestoreOrder) (Workspace, error) {
	return c.restoreStep(ctx, ws, o, func(tx *txn, was Workspace) (Workspace, error) {
		if was.Restoring() && was.Restore == o.Number {
			return was, nil
		}
		if err := checkRestoreBegin(was, o); err != nil {
			return was, err
		}
		if err := c.setAside(ctx, tx, was, o.Keep); err != nil {
			return was, err
		}
		w := was.withoutRole()
		if live := was.Replicated(); live.Open() {
			w.Kept, w.Role, w.Standby, w.Replacement = live.Generation, was.Role, was.Standby, was.Replacement
		} else {
			w.Kept = was.Kept
		}
		w.State, w.Generation, w.Restore, w.Epoch, w.Owner = StateCopy, topology.Generation(o.Number), o.Number, max(was.Epoch, o.Epoch), o.Owner
		w.Move = max(was.Move, was.Reading, o.Number) // voids the delayed commands of earlier moves
		_, err := tx.ExecContext(ctx, `UPDATE workspaces SET copier = 0 WHERE id = $1`, ws)
		return w, err
	})
}

func checkRestoreBegin(w Workspace, o cellapi.RestoreOrder) error {
	switch {
	case o.Number <= w.Restore, topology.Generation(o.Number) <= w.Generation, o.Number <= w.Move:
		return problem.New(problem.Conflict, "restore %d was aborted, or a later move or restore has reached this cell", o.Number)
	case w.Retained(), w.IsStandby():
		return problem.New(problem.Conflict, "this cell has a %s copy of the workspace, which a restore may not overwrite; choose another cell", w.Role)
	case w.Open() || w.State == StateFenced:
		if w.State != StateOpen || w.Generation != o.Keep || w.Epoch != o.Epoch {
			return problem.New(problem.Conflict, "the workspace is %s at epoch %d in this cell, which the control plane does not expect; run: parley raft reconcile", w.State, w.Epoch)
		}
	}
	return nil
}

// setAside records how to undo the start of a restore, and queues the purge of what it overwrites.
func (d *Directory) setAside(ctx context.Context, tx *txn, was Workspace, keep topology.Generation) error {
	if was.Restoring() { // the control plane has lost the record of that restore; its undo still applies
		return enqueuePurge(ctx, tx, Purge{Place: was.Place(), Since: d.now()})
	}
	if err := retainSetAside(ctx, tx, was); err != nil {
		return err
	}
	undo, kept := restoreUndo{was.State, was.Generation, was.Owner, was.Role, was.Standby, was.Journal}, topology.Generation(0)
	switch {
	case was.Open():
		kept = keep
		// A standby that is attached meanwhile can follow the journal from here.
		if err := tx.exec(ctx, `UPDATE workspaces SET journal_floor = writes WHERE id = $1 AND journal = 0`, was.ID); err != nil {
			return err
		}
	case was.State != StateDeleted && was.Generation != 0: // left by an aborted move
		undo = restoreUndo{State: StateMoved, Owner: was.Owner, Role: was.withoutRole().Role}
		if err := enqueuePurge(ctx, tx, Purge{Place: was.Place(), Since: d.now()}); err != nil {
			return err
		}
	}
	return putUndo(ctx, tx, was.ID, kept, undo)
}

func putUndo(ctx context.Context, tx *txn, ws topology.WorkspaceID, kept topology.Generation, u restoreUndo) error {
	encoded, err := json.Marshal(u)
	if err != nil {
		return err
	}
	return tx.exec(ctx, `UPDATE workspaces SET restore_kept = $2, restore_undo = $3 WHERE id = $1`, ws, kept, string(encoded))
}

func readUndo(ctx context.Context, tx *txn, ws topology.WorkspaceID) (u restoreUndo, err error) {
	var encoded string
	if err := tx.QueryRowContext(ctx, `SELECT restore_undo FROM workspaces WHERE id = $1`, ws).Scan(&encoded); err != nil {
		return u, err
	}
	err = json.Unmarshal([]byte(encoded), &u)
	return u, err
}

// updateUndo makes the abort of w's restore, if it has one, keep the assignment that w has just stored.
func updateUndo(ctx context.Context, tx *txn, w Workspace) error {
	if !w.replicatesKept() {
		return nil
	}
	u, err := readUndo(ctx, tx, w.ID)
	if err != nil {
		return err
	}
	u.Role, u.Standby, u.Journal = w.Role, w.Standby, u.Journal || w.Standby.ID != 0
	return putUndo(ctx, tx, w.ID, w.Kept, u)
}

// retainSetAside retains the generation that a restore has set aside, unless it is the
// row's generation again, and clears the undo record.
func retainSetAside(ctx context.Context, tx *txn, w Workspace) error {
	kept := topology.Place{Workspace: w.ID}
	if err := tx.QueryRowContext(ctx, `SELECT restore_kept FROM workspaces WHERE id = $1`, w.ID).Scan(&kept.Generation); err != nil {
		return err
	}
	if kept.Generation != 0 && kept != w.Place() {
		if err := retainReplaced(ctx, tx, kept, w.Place()); err != nil {
			return err
		}
	}
	return tx.exec(ctx, `UPDATE workspaces SET restore_kept = 0, restore_undo = '' WHERE id = $1`, w.ID)
}

// AbortRestore queues the purge of a restore's generation and puts back the row that it replaced. If
// the restore has not begun here, it prevents that. If it was promoted, AbortRestore acts like
// FinishRestore.
func (c *Cache) AbortRestore(ctx context.Context, ws topology.WorkspaceID, o cellapi.RestoreOrder) (Workspace, error) {
	return c.restoreStep(ctx, ws, o, func(tx *txn, w Workspace) (Workspace, error) {
		switch {
		case w.Restore > o.Number:
			return w, nil
		case !w.Restoring():
			w.Restore = o.Number
			return w, retainSetAside(ctx, tx, w)
		}
		u, err := readUndo(ctx, tx, ws)
		if err != nil {
			return w, err
		}
		if err := enqueuePurge(ctx, tx, Purge{Place: w.Place(), Since: c.now()}); err != nil {
			return w, err
		}
		w.State, w.Generation, w.Owner, w.Role, w.Standby, w.Journal, w.Restore = u.State, u.Generation, u.Owner, u.Role, u.Standby, u.Journal, o.Number
		w.Kept = 0
		return w, retainSetAside(ctx, tx, w)
	})
}

// FinishRestore retains the generation that a restore has replaced. It has no effect
// while the returned row is still Restoring.
func (c *Cache) FinishRestore(ctx context.Context, ws topology.WorkspaceID, o cellapi.RestoreOrder) (Workspace, error) {
	return c.restoreStep(ctx, ws, o, func(tx *txn, w Workspace) (Workspace, error) {
		if w.Restoring() || w.Restore != o.Number {
			return w, nil
		}
		return w, retainSetAside(ctx, tx, w)
	})
}

// restoreStep locks a workspace's row, which it creates if needed, and stores the row that step returns.
func (c *Cache) restoreStep(ctx context.Context, ws topology.WorkspaceID, o cellapi.RestoreOrder, step func(tx *txn, was Workspace) (Workspace, error)) (w Workspace, err error) {
	if err := checkRestoreOrder(ws, o); err != nil {
		return Workspace{}, err
	}
	defer c.beginWorkspaceWrite(ws)()
	err = c.tx(ctx, func(tx *txn) error {
		was, err := lockOrInsert(ctx, tx, Workspace{ID: ws, Epoch: o.Epoch, Slug: o.Slug, Name: o.Name})
		if err != nil {
			return err
		}
		if w, err = step(tx, was); err != nil || w == was {
			return err
		}
		return updateWorkspaces(ctx, tx, w)
	})
	c.invalidateAfter(err, Invalidation{Workspaces: []topology.WorkspaceID{ws}})
	return w, err
}

// writeRestored runs a transaction on a generation that is being restored or, after WithRetainedCopy, on an open one.
func (d *Directory) writeRestored(ctx context.Context, p topology.Place, do func(tx *txn) error) error {
	state := StateCopy
	if fromRetainedCopy(ctx) {
		state = StateOpen
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockInState(ctx, tx, p, state); err != nil {
			return err
		}
		if state == StateCopy && !tx.locked.Restoring() {
			return problem.New(problem.Conflict, "the workspace is not being restored in this cell")
		}
		tx.repeating = true
		return do(tx)
	})
}

// ClaimRestore is like ClaimCopy with a fencing token that the caller chooses, because the requests
// of one restore can reach any process. It returns Conflict after a higher claim.
func (d *Directory) ClaimRestore(ctx context.Context, p topology.Place, claim uint64) error {
	if claim == 0 || claim > math.MaxInt64 {
		return problem.Field("claim", "must be above 0 and below 2^63")
	}
	return d.writeRestored(ctx, p, func(tx *txn) error {
		claimed, err := exists(ctx, tx, `UPDATE workspaces SET copier = $2 WHERE id = $1 AND copier <= $2 RETURNING 1`, p.Workspace, claim)
		if err == nil && !claimed {
			return problem.New(problem.Conflict, "a later request of the restore has already been stored")
		}
		return err
	})
}
