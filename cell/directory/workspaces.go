package directory

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"
	"strings"

	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// maxPageSize limits the rows in any page.
const maxPageSize = 10_000

// ClampLimit restricts a page limit to [0, maxPageSize]. Databases treat a negative limit as
// unlimited, or reject it.
func ClampLimit(limit int) int { return max(0, min(limit, maxPageSize)) }

// ClampInt64 converts a caller-supplied counter to a SQL integer. It saturates at 2^63 - 1, the
// largest value that a row can hold.
func ClampInt64[N ~uint64](n N) int64 {
	return int64(min(uint64(n), math.MaxInt64))
}

// PutWorkspace stores a workspace's row. At the stored epoch only the names and state can change,
// and a lower epoch is a Conflict. StateDeleted queues a purge of all the workspace's data.
func (d *Directory) PutWorkspace(ctx context.Context, w Workspace) error {
	switch {
	case w.ID == "":
		return problem.Field("id", "must name a workspace")
	case w.Epoch == 0 || w.Epoch > math.MaxInt64:
		return problem.Field("epoch", "must be above 0 and below 2^63")
	case w.Generation > math.MaxInt64:
		return problem.Field("generation", "must be below 2^63")
	case w.State != StateOpen && w.State != StateFenced && w.State != StateCopy && w.State != StateDeleted:
		return problem.Field("state", "invalid workspace state %q", w.State)
	}
	if err := errors.Join(ValidateKey("id", string(w.ID)), ValidateText("slug", w.Slug), ValidateText("name", w.Name)); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		// If two processes race to insert the row, the loser uses the winner's.
		_, err := tx.ExecContext(ctx, `INSERT INTO workspaces (id, epoch, generation, state, slug, name) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (id) DO NOTHING`,
			w.ID, w.Epoch, w.Generation, w.State, w.Slug, w.Name)
		if err != nil {
			return err
		}
		was, err := checkTransition(ctx, tx, w)
		if err != nil {
			return err
		}
		if w.State == StateDeleted {
			w.Generation = max(w.Generation, was.Generation)
			if was.State != StateDeleted {
				if err := enqueuePurge(ctx, tx, Purge{Place: was.Place(), Since: d.now()}); err != nil {
					return err
				}
			}
		}
		return updateWorkspaces(ctx, tx, afterPut(was, w))
	})
}

// afterPut returns the stored row with the fields that PutWorkspace changes taken from w.
func afterPut(was, w Workspace) Workspace {
	next := was
	next.Epoch, next.Generation, next.State, next.Slug, next.Name = w.Epoch, w.Generation, w.State, w.Slug, w.Name
	if w.State == StateDeleted {
		next = next.withoutRole()
	}
	if !next.IsStandby() {
		next.Owner = ""
	}
	if next.Epoch != was.Epoch { // journal positions belong to one epoch
		next.Journal = false
	}
	return next
}

// updateWorkspaces updates existing, locked workspace rows and notifies caches.
func updateWorkspaces(ctx context.Context, tx *txn, rows ...Workspace) error {
	if len(rows) == 0 {
		return nil
	}
	changed, err := nextChangeID(ctx, tx)
	if err != nil {
		return err
	}
	tx.rowsChanged = append(tx.rowsChanged, idsOf(rows)...)
	const columns = `epoch, generation, state, slug, name, changed, move, owner, reader, reading, timeline, assigned, assigned_role, ` +
		`standby_id, standby_cell, standby_generation, standby_status, promoting, swapping, ` +
		`journal, copied_epoch, copied_writes, seeded, restore_id, rewind_epoch, ` +
		`replacement_id, replacement_cell, replacement_generation, replacement_status`
	values := collect.Map(rows, func(w Workspace) []any {
		return []any{
			w.ID, w.Epoch, w.Generation, w.State, w.Slug, w.Name, changed, w.Move, w.Owner, w.Reader, w.Reading, w.Timeline, w.Assigned, w.Role,
			w.Standby.ID, w.Standby.Cell, w.Standby.Generation, w.Standby.Status, BoolToInt(w.Promoting), BoolToInt(w.Swapping),
			BoolToInt(w.Journal), w.Copied.Epoch, w.Copied.Writes, BoolToInt(w.Seeded), w.Restore, w.Rewind,
			w.Replacement.ID, w.Replacement.Cell, w.Replacement.Generation, w.Replacement.Status,
		}
	})
	return execSet(ctx, tx, `id, `+columns, values,
		`UPDATE workspaces SET (`+columns+`) = (input.`+strings.ReplaceAll(columns, ", ", ", input.")+`) FROM input WHERE workspaces.id = input.id`)
}

// lockWorkspaces is like lockWorkspace for several rows. It locks them in ID order, which prevents deadlocks.
func lockWorkspaces(ctx context.Context, tx *txn, ids []topology.WorkspaceID) (rowsByID, error) {
	rows, err := querySet(ctx, tx, scanWorkspace, `id`, collect.Map(ids, func(id topology.WorkspaceID) []any { return []any{id} }),
		`SELECT `+workspaceColumns+` FROM workspaces WHERE id IN (SELECT id FROM input) ORDER BY id`+tx.forUpdate)
	if err != nil {
		return nil, err
	}
	out := make(rowsByID, len(rows))
	for _, w := range rows {
		out[w.ID] = w
	}
	if slices.ContainsFunc(ids, func(id topology.WorkspaceID) bool { return out[id].ID == "" }) {
		return nil, problem.New(problem.NotFound, "no such workspace in this cell")
	}
	return out, nil
}

// lockWorkspace returns the workspace's row and locks it until the transaction ends.
func lockWorkspace(ctx context.Context, tx *txn, ws topology.WorkspaceID) (Workspace, error) {
	w, err := scanWorkspace(tx.QueryRowContext(ctx, `SELECT `+workspaceColumns+` FROM workspaces WHERE id = $1`+tx.forUpdate, ws))
	if errors.Is(err, sql.ErrNoRows) {
		err = problem.New(problem.NotFound, "no such workspace in this cell")
	}
	return w, err
}

// checkTransition locks and returns the stored row, and checks that w may replace it (D3).
func checkTransition(ctx context.Context, tx *txn, w Workspace) (was Workspace, err error) {
	if was, err = lockWorkspace(ctx, tx, w.ID); err != nil {
		return was, err
	}
	return was, checkPut(was, w)
}

func checkPut(was, w Workspace) error {
	deleted, deletes := was.State == StateDeleted, w.State == StateDeleted
	switch {
	case w.Epoch < was.Epoch:
		return problem.New(problem.Conflict, "epoch %d is lower than the stored epoch %d", w.Epoch, was.Epoch)
	case w.Epoch == was.Epoch && deleted != deletes:
		return problem.New(problem.Conflict, "the workspace is %s at epoch %d; deleting or reopening it requires a higher epoch", was.State, was.Epoch)
	case deleted && !deletes && w.Generation <= was.Generation:
		return problem.New(problem.Conflict, "generation %d was deleted; reopening the workspace requires a higher generation", was.Generation)
	case was.Move > 0 && w.State != was.State && !deletes: // a delayed open command must not undo a fence
		return problem.New(problem.Conflict, "cannot change workspace state %s: it is controlled by move %d", was.State, was.Move)
	case was.Assigned > 0 && !deletes && (w.State != was.State || w.Epoch != was.Epoch):
		return problem.New(problem.Conflict, "cannot change workspace state %s at epoch %d: it is controlled by assignment %d", was.State, was.Epoch, was.Assigned)
	case w.Epoch == was.Epoch && w.Generation != was.Generation && !deletes:
		return problem.New(problem.Conflict, "epoch %d is stored with generation %d, not %d", was.Epoch, was.Generation, w.Generation)
	}
	return nil
}

const workspaceColumns = `id, epoch, generation, state, slug, name, move, owner, reader, reading, tools_since, timeline, assigned, assigned_role,
	standby_id, standby_cell, standby_generation, standby_status, promoting, swapping, journal, copied_epoch, copied_writes, seeded, restore_id,
	rewind_epoch, replacement_id, replacement_cell, replacement_generation, replacement_status, restore_kept`

type scanner interface{ Scan(to ...any) error }

func scanWorkspace(s scanner) (w Workspace, err error) {
	err = s.Scan(&w.ID, &w.Epoch, &w.Generation, &w.State, &w.Slug, &w.Name, &w.Move, &w.Owner, &w.Reader, &w.Reading, &w.ToolsSince,
		&w.Timeline, &w.Assigned, &w.Role, &w.Standby.ID, &w.Standby.Cell, &w.Standby.Generation, &w.Standby.Status, &w.Promoting, &w.Swapping,
		&w.Journal, &w.Copied.Epoch, &w.Copied.Writes, &w.Seeded, &w.Restore,
		&w.Rewind, &w.Replacement.ID, &w.Replacement.Cell, &w.Replacement.Generation, &w.Replacement.Status, &w.Kept)
	if !w.Restoring() { // the column outlasts the promotion
		w.Kept = 0
	}
	return w, err
}

// Workspace returns a workspace's row, or NotFound if this cell never had the workspace.
func (d *Directory) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return queryOne(ctx, d, scanWorkspace, "no such workspace in this cell",
		`SELECT `+workspaceColumns+` FROM workspaces WHERE id = $1`, ws)
}

// Workspaces returns a page of workspace rows, sorted by ID.
func (d *Directory) Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]Workspace, error) {
	return queryAll(ctx, d, scanWorkspace,
		`SELECT `+workspaceColumns+` FROM workspaces WHERE id > $1 ORDER BY id LIMIT $2`, after, ClampLimit(limit))
}
