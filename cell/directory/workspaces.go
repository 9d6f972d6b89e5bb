package directory

import (
	"context"
	"database/sql"
	"errors"
	"math"

	"parley/internal/problem"
	"parley/internal/topology"
)

// maxPageSize bounds every page.
const maxPageSize = 10_000

// clampLimit bounds a limit; engines read a negative one as none, or refuse it.
func clampLimit(limit int) int { return max(0, min(limit, maxPageSize)) }

// clampInt64 is a counter that a caller gave, as SQL takes it: engines have no
// numbers above 2^63 - 1, and neither has a row.
func clampInt64[N ~uint64](n N) int64 {
	return int64(min(uint64(n), math.MaxInt64))
}

// PutWorkspace stores a workspace's row. The same epoch again changes nothing but
// names and state; a lower one is a Conflict. With StateDeleted all that is stored of the
// workspace is to be forgotten.
func (d *Directory) PutWorkspace(ctx context.Context, w Workspace) error {
	switch {
	case w.ID == "":
		return problem.Field("id", "must name a workspace")
	case w.Epoch == 0 || w.Epoch > math.MaxInt64:
		return problem.Field("epoch", "must be above 0 and below 2^63")
	case w.Generation > math.MaxInt64:
		return problem.Field("generation", "must be below 2^63")
	case w.State != StateOpen && w.State != StateFenced && w.State != StateCopy && w.State != StateDeleted:
		return problem.Field("state", "%q is not a state", w.State)
	}
	if err := errors.Join(validateKey("id", string(w.ID)), validateText("slug", w.Slug), validateText("name", w.Name)); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		// Of two processes that put the first row one finds the other's.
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
		w.Move, w.Owner, w.Reader, w.Reading = was.Move, "", was.Reader, was.Reading
		return updateWorkspace(ctx, tx, w)
	})
}

// updateWorkspace stores a workspace's row that is there and locked, and has caches hear of it.
func updateWorkspace(ctx context.Context, tx *txn, w Workspace) error {
	changed, err := nextChangeID(ctx, tx)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `UPDATE workspaces SET epoch = $2, generation = $3, state = $4, slug = $5, name = $6, changed = $7,
		move = $8, owner = $9, reader = $10, reading = $11 WHERE id = $1`,
		w.ID, w.Epoch, w.Generation, w.State, w.Slug, w.Name, changed, w.Move, w.Owner, w.Reader, w.Reading)
	return err
}

// lockWorkspace is the row, which nobody else changes until the transaction ends.
func lockWorkspace(ctx context.Context, tx *txn, ws topology.WorkspaceID) (Workspace, error) {
	w, err := scanWorkspace(tx.QueryRowContext(ctx, `SELECT `+workspaceColumns+` FROM workspaces WHERE id = $1`+tx.forUpdate, ws))
	if errors.Is(err, sql.ErrNoRows) {
		err = problem.New(problem.NotFound, "no such workspace in this cell")
	}
	return w, err
}

// checkTransition is D3. It gives the row that there is.
func checkTransition(ctx context.Context, tx *txn, w Workspace) (was Workspace, err error) {
	was, err = lockWorkspace(ctx, tx, w.ID)
	deleted, deletes := was.State == StateDeleted, w.State == StateDeleted
	switch {
	case err != nil:
		return was, err
	case w.Epoch < was.Epoch:
		return was, problem.New(problem.Conflict, "epoch %d is below the stored %d", w.Epoch, was.Epoch)
	case w.Epoch == was.Epoch && deleted != deletes:
		return was, problem.New(problem.Conflict, "the workspace is %s at epoch %d: it takes a higher one", was.State, was.Epoch)
	case deleted && !deletes && w.Generation <= was.Generation:
		return was, problem.New(problem.Conflict, "generation %d was deleted: it takes a higher one", was.Generation)
	case was.Move > 0 && w.State != was.State && !deletes: // a late order to open it must not undo a fence
		return was, problem.New(problem.Conflict, "the workspace is %s, by move %d: only that says what becomes of it", was.State, was.Move)
	case w.Epoch == was.Epoch && w.Generation != was.Generation && !deletes:
		return was, problem.New(problem.Conflict, "epoch %d is stored with generation %d, not %d", was.Epoch, was.Generation, w.Generation)
	}
	return was, nil
}

const workspaceColumns = `id, epoch, generation, state, slug, name, move, owner, reader, reading, tools_since`

type scanner interface{ Scan(to ...any) error }

func scanWorkspace(s scanner) (w Workspace, err error) {
	err = s.Scan(&w.ID, &w.Epoch, &w.Generation, &w.State, &w.Slug, &w.Name, &w.Move, &w.Owner, &w.Reader, &w.Reading, &w.ToolsSince)
	return w, err
}

// Workspace is a workspace's row; NotFound if this cell never had it.
func (d *Directory) Workspace(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return queryOne(ctx, d, scanWorkspace, "no such workspace in this cell",
		`SELECT `+workspaceColumns+` FROM workspaces WHERE id = $1`, ws)
}

// Workspaces pages the rows by id.
func (d *Directory) Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]Workspace, error) {
	return queryAll(ctx, d, scanWorkspace,
		`SELECT `+workspaceColumns+` FROM workspaces WHERE id > $1 ORDER BY id LIMIT $2`, after, clampLimit(limit))
}
