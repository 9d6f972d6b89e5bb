package directory

import (
	"context"
	"maps"
	"slices"

	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// AssignResult is the outcome of one order.
type AssignResult struct {
	Was, Row Workspace // the row before and after the order
	Err      error     // why the order was not applied; nil for a version that is not newer
}

type rowsByID = map[topology.WorkspaceID]Workspace

// Assign applies up to cellapi.MaxAssignments orders to the rows of cell self in one transaction;
// see AfterAssignment. An order that is refused does not affect the others.
//
// A promotion leaves the row fenced with Promoting set, so that it accepts neither requests nor the
// former primary's changes. The caller then runs the barrier and calls OpenPromoted.
func (d *Directory) Assign(ctx context.Context, self topology.CellID, orders []cellapi.AssignmentOrder) ([]AssignResult, error) {
	if len(orders) > cellapi.MaxAssignments {
		return nil, problem.Field("orders", "must be at most %d", cellapi.MaxAssignments)
	}
	// The control plane repeats orders to poll their state, which needs no transaction.
	stored, err := d.Replications(ctx, workspacesOf(orders))
	if err != nil {
		return nil, err
	}
	rows := rowsByID{}
	for id, r := range stored {
		rows[id] = r.Workspace
	}
	out, changed := applyOrders(rows, self, orders)
	if len(changed) == 0 {
		return out, nil
	}
	err = d.tx(ctx, func(tx *txn) error {
		// All rows are locked in ID order and before the change counter, which prevents deadlocks.
		ids := slices.Sorted(maps.Keys(changed))
		if err := insertMissing(ctx, tx, collect.Map(ids, func(id topology.WorkspaceID) Workspace { return changed[id] })...); err != nil {
			return err
		}
		locked, err := lockWorkspaces(ctx, tx, ids)
		if err != nil {
			return err
		}
		maps.Copy(rows, locked)
		var final rowsByID
		out, final = applyOrders(rows, self, orders) // the rows that are not locked stay unchanged again
		var steps []transition
		for id, w := range final {
			steps = append(steps, transition{locked[id], w})
			if err := updateUndo(ctx, tx, w); err != nil {
				return err
			}
		}
		return replaceWorkspaces(ctx, tx, steps...)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func workspacesOf(orders []cellapi.AssignmentOrder) []topology.WorkspaceID {
	ids := make([]topology.WorkspaceID, len(orders))
	for i := range orders {
		ids[i] = orders[i].Workspace
	}
	return ids
}

// applyOrders returns the result of each order, and the final state of the rows that they change.
func applyOrders(rows rowsByID, self topology.CellID, orders []cellapi.AssignmentOrder) (out []AssignResult, changed rowsByID) {
	out, changed = make([]AssignResult, len(orders)), rowsByID{}
	for i, o := range orders {
		was, ok := changed[o.Workspace]
		if !ok {
			was, ok = rows[o.Workspace]
		}
		if !ok {
			was = Workspace{ID: o.Workspace, Epoch: o.Epoch, State: StateMoved, Slug: o.Slug, Name: o.Name}
		}
		r := AssignResult{Was: was, Row: was, Err: checkAssignment(o.Assignment)}
		if r.Err == nil {
			r.Row, r.Err = AfterAssignment(was, self, o)
		}
		if out[i] = r; r.Row != was {
			changed[o.Workspace] = r.Row
		}
	}
	return out, changed
}

// lockOrInsert locks a workspace's row. If there is none, it first inserts one without data.
func lockOrInsert(ctx context.Context, tx *txn, w Workspace) (Workspace, error) {
	if err := insertMissing(ctx, tx, w); err != nil {
		return Workspace{}, err
	}
	return lockWorkspace(ctx, tx, w.ID)
}

// insertMissing inserts a row without data for each workspace that has none. If two processes race to insert a row, the
// loser uses the winner's.
func insertMissing(ctx context.Context, tx *txn, rows ...Workspace) error {
	const columns = `id, epoch, generation, state, slug, name`
	return execSet(ctx, tx, columns, collect.Map(rows, func(w Workspace) []any { return []any{w.ID, w.Epoch, 0, StateMoved, w.Slug, w.Name} }),
		`INSERT INTO workspaces (`+columns+`) SELECT * FROM input WHERE true ON CONFLICT (id) DO NOTHING`)
}

// OpenPromoted completes promotions in one transaction: it opens each row that is still being
// promoted at the given row's epoch, and makes its copied outbox entries pending. It returns the
// resulting rows in input order.
func (d *Directory) OpenPromoted(ctx context.Context, promoted []Workspace) (out []Workspace, err error) {
	if len(promoted) > cellapi.MaxAssignments {
		return nil, problem.Field("rows", "must be at most %d", cellapi.MaxAssignments)
	}
	if len(promoted) == 0 {
		return nil, nil
	}
	err = d.txInvalidating(ctx, func(tx *txn) error {
		rows, err := lockWorkspaces(ctx, tx, idsOf(promoted))
		if err != nil {
			return err
		}
		var opened []Workspace
		out = make([]Workspace, len(promoted))
		for i, w := range promoted {
			if row := rows[w.ID]; row.Promoting && row.Epoch == w.Epoch {
				row.State, row.Promoting = StateOpen, false
				rows[w.ID], opened = row, append(opened, row)
			}
			out[i] = rows[w.ID]
		}
		if err := adoptCopiedOutbox(ctx, tx, collect.Map(opened, Workspace.Place)); err != nil {
			return err
		}
		return updateWorkspaces(ctx, tx, opened...)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func idsOf(rows []Workspace) []topology.WorkspaceID {
	ids := make([]topology.WorkspaceID, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	return ids
}

// Assign applies assignment orders to the rows of cell self.
func (c *Cache) Assign(ctx context.Context, self topology.CellID, orders []cellapi.AssignmentOrder) ([]AssignResult, error) {
	defer c.dropPrefetchedAfterLoss(orders)
	// Repeated orders leave the cache alone. A cached version is never newer than the stored one.
	var ids []topology.WorkspaceID
	for _, o := range orders {
		if known, ok := c.workspaces.Get(o.Workspace); !ok || known.value.Assigned != o.Version {
			ids = append(ids, o.Workspace)
		}
	}
	defer c.beginWorkspaceWrites(ids)()
	out, err := c.Directory.Assign(ctx, self, orders)
	if len(ids) > 0 {
		c.invalidateAfter(err, Invalidation{Workspaces: ids})
	}
	return out, err
}

// OpenPromoted completes promotions.
func (c *Cache) OpenPromoted(ctx context.Context, promoted []Workspace) ([]Workspace, error) {
	ids := idsOf(promoted)
	defer c.beginWorkspaceWrites(ids)()
	out, err := c.Directory.OpenPromoted(ctx, promoted)
	c.invalidateAfter(err, Invalidation{Workspaces: ids})
	return out, err
}

// Depose makes each row that still serves at its refused epoch a former primary, as a provisional order would. It returns
// the workspaces whose rows it has changed.
func (c *Cache) Depose(ctx context.Context, refusals []cellapi.Refusal) (deposed []topology.WorkspaceID, err error) {
	ids := collect.Map(refusals, func(r cellapi.Refusal) topology.WorkspaceID { return r.Workspace })
	defer c.beginWorkspaceWrites(ids)()
	err = c.tx(ctx, func(tx *txn) error {
		rows, err := lockWorkspaces(ctx, tx, ids)
		if err != nil {
			return err
		}
		var steps []transition
		deposed = nil
		for _, r := range refusals {
			if w := rows[r.Workspace]; w.Serves(r.Epoch) && r.Latest > w.Epoch { // a move's source is fenced before its epoch ends
				a := cellapi.Assignment{Version: w.Assigned, Primary: r.Primary, Epoch: r.Latest, Timeline: r.Timeline, Promoted: true}
				steps = append(steps, transition{w, afterRemoval(w, cellapi.AssignmentOrder{Assignment: a, Retain: true, Provisional: true})})
				deposed = append(deposed, w.ID)
			}
		}
		return replaceWorkspaces(ctx, tx, steps...)
	})
	if c.invalidateAfter(err, Invalidation{Workspaces: ids}); err != nil {
		return nil, err
	}
	return deposed, nil
}

// beginWorkspaceWrites is like beginWorkspaceWrite for several rows.
func (c *Cache) beginWorkspaceWrites(ids []topology.WorkspaceID) (done func()) {
	all := make([]func(), len(ids))
	for i, id := range ids {
		all[i] = c.beginWorkspaceWrite(id)
	}
	return func() {
		for _, done := range all {
			done()
		}
	}
}
