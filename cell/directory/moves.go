package directory

import (
	"context"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Step is one of the things that a cell is told about a move of a workspace.
type Step string

// The steps. Each is carried out only if the row is as Order.After says: orders come late,
// twice or never, and any other order changes nothing.
const (
	StepLend    Step = "lend"    // another cell may read it, to copy it
	StepCopy    Step = "copy"    // it is being copied to here
	StepClosing Step = "closing" // nothing new into the directory
	StepFence   Step = "fence"   // nothing that anybody is answered
	StepReopen  Step = "reopen"  // it stays here after all
	StepOpen    Step = "open"    // it is here now
	StepMoved   Step = "moved"   // it is elsewhere now
	StepDrop    Step = "drop"    // what is stored of it here is not needed any more
)

// Order is a step of a move. Epoch is that of the workspace when the step is done, and
// Owner the cell whose it is then; of StepLend it is the cell that may read.
type Order struct {
	Workspace  topology.WorkspaceID
	Move       topology.Move
	Step       Step
	Epoch      topology.Epoch
	Owner      topology.CellID
	Slug, Name string
}

func (o Order) check() error {
	switch o.Step {
	case StepLend, StepCopy, StepClosing, StepFence, StepReopen, StepOpen, StepMoved, StepDrop:
	default:
		return problem.Field("step", "%q is not a step", o.Step)
	}
	switch {
	case o.Workspace == "":
		return problem.Field("id", "must name a workspace")
	case o.Move == 0 || clampInt64(o.Move) != int64(o.Move): //nolint:gosec // that is what is looked at
		return problem.Field("move", "must be above 0 and below 2^63")
	case o.Epoch == 0 || clampInt64(o.Epoch) != int64(o.Epoch): //nolint:gosec // as above
		return problem.Field("epoch", "must be above 0 and below 2^63")
	case o.Owner == "":
		return problem.Field("owner", "must name a cell")
	}
	for field, s := range map[string]string{"id": string(o.Workspace), "owner": string(o.Owner)} {
		if err := validateKey(field, s); err != nil {
			return err
		}
	}
	if err := validateText("slug", o.Slug); err != nil {
		return err
	}
	return validateText("name", o.Name)
}

// After is the row once the order is carried out, or as it is if it can't be.
func (o Order) After(w Workspace) Workspace {
	if !o.appliesTo(w) {
		return w
	}
	next := w
	next.Move = o.Move
	switch o.Step {
	case StepLend:
		next.Move, next.Reader, next.Reading = w.Move, o.Owner, o.Move
	case StepCopy:
		next.State, next.Generation, next.Epoch, next.Owner = StateCopy, topology.Generation(o.Move), o.Epoch, o.Owner
		next.Slug, next.Name = o.Slug, o.Name
	case StepClosing:
		next.State = StateClosing
	case StepFence:
		next.State = StateFenced
	case StepReopen:
		next.State = StateOpen
	case StepOpen:
		next.State, next.Epoch, next.Owner = StateOpen, o.Epoch, ""
	case StepMoved:
		next.State, next.Epoch, next.Owner = StateMoved, o.Epoch, o.Owner
	case StepDrop:
		next.State, next.Epoch, next.Owner, next.Generation = StateMoved, max(w.Epoch, o.Epoch), o.Owner, 0
	}
	return next
}

// appliesTo reports whether the row allows the order. What breaks without each condition stands in
// docs/adr/0021-moves.md.
func (o Order) appliesTo(w Workspace) bool {
	newer, same := o.Move > w.Move, o.Move == w.Move
	serves := w.State == StateOpen || w.State == StateClosing || w.State == StateFenced
	switch o.Step {
	case StepLend:
		return serves && o.Move > w.Reading
	case StepCopy:
		return newer && !w.Open() && w.State != StateDeleted
	case StepClosing:
		return newer && serves
	case StepFence:
		return same && w.State == StateClosing
	case StepReopen: // one that is open notes the number: the fence may still be on its way
		return (newer || same) && serves
	case StepOpen:
		return same && w.State == StateCopy
	case StepMoved:
		return same && w.State == StateFenced
	case StepDrop: // of a copy that may still be on its way, or of what an earlier move has left
		return (newer || same) && (w.State == StateCopy || w.State == StateMoved) || newer && w.State == StateFenced
	default:
		return false
	}
}

// alreadyCopying reports whether a workspace is being copied already as an order says: that comes again and
// again, and people wait for the last one.
func (d *Directory) alreadyCopying(ctx context.Context, o Order) (w Workspace, done bool) {
	if o.Step != StepCopy {
		return w, false
	}
	w, err := d.Workspace(ctx, o.Workspace)
	return w, err == nil && w.Move == o.Move && o.After(w) == w
}

// Move carries out a step of a move if the workspace's row allows it, and gives the row as it
// is then: whoever gave the order sees by it what became of that. A workspace that this cell
// never had is NotFound, unless it is to be copied to here, or no more.
func (d *Directory) Move(ctx context.Context, o Order) (w Workspace, err error) {
	if err := o.check(); err != nil {
		return Workspace{}, err
	}
	if w, done := d.alreadyCopying(ctx, o); done {
		return w, nil
	}
	err = d.tx(ctx, func(tx *txn) error {
		if o.Step == StepCopy || o.Step == StepDrop { // of two processes that put the first row one finds the other's
			_, err := tx.ExecContext(ctx, `INSERT INTO workspaces (id, epoch, generation, state, slug, name) VALUES ($1, $2, 0, $3, $4, $5) ON CONFLICT (id) DO NOTHING`,
				o.Workspace, o.Epoch, StateMoved, o.Slug, o.Name)
			if err != nil {
				return err
			}
		}
		was, err := lockWorkspace(ctx, tx, o.Workspace)
		if err != nil {
			return err
		}
		if w = o.After(was); w == was {
			return nil
		}
		if was.Generation != 0 && w.Generation != was.Generation {
			if err := enqueuePurge(ctx, tx, Purge{Place: was.Place(), Since: d.now()}); err != nil {
				return err
			}
		}
		return updateWorkspace(ctx, tx, w)
	})
	if err != nil {
		return Workspace{}, err
	}
	return w, nil
}
