package directory

import (
	"context"
	"slices"

	"parley/cell/job/progress"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// A backfill derives what SQL cannot compute for the users that older versions created. It commits
// one batch at a time, so no timeout limits its total duration and a restart loses at most one
// batch. The results are deterministic, so several starting processes may run it concurrently.

const (
	// maxBackfillFailures limits consecutive attempts at a backfill that make no progress.
	maxBackfillFailures = 10
	// foldBatch is the number of users per transaction. A small batch rewrites the same index pages
	// many times, and a large one blocks the writes of the cell's other processes.
	foldBatch = 2000
)

// backfillNames derives the folded names, the search index and the sort keys of users.
func (d *Directory) backfillNames(ctx context.Context) error {
	if err := d.backfill(ctx, "fold user names", unfoldedUsers, d.foldNames); err != nil {
		return err
	}
	if err := d.backfill(ctx, "index user names", unindexedUsers, d.indexWorkspace); err != nil {
		return err
	}
	return d.backfill(ctx, "sort user names", unsortedUsers, d.sortWorkspace)
}

// backfill calls fill for each workspace that has users in the FROM clause pending.
func (d *Directory) backfill(ctx context.Context, step, pending string, fill func(context.Context, topology.Place, func(int)) error) error {
	total := 0
	places, err := queryAll(ctx, d, func(s scanner) (p topology.Place, err error) {
		var users int
		err = s.Scan(&p.Workspace, &p.Generation, &users)
		total += users
		return p, err
	}, `SELECT workspace, generation, COUNT(*)`+pending+` GROUP BY workspace, generation`)
	if err != nil || len(places) == 0 {
		return err
	}
	return progress.Run(d.log, step, total, func(advance func(int)) error {
		for failures := 0; len(places) > 0; {
			err := fill(ctx, places[0], func(users int) { failures = 0; advance(users) })
			if err == nil {
				places, failures = places[1:], 0
				continue
			}
			// A batch can time out on a busy server, or while another process holds its lock.
			failures++
			if !problem.Is(err, problem.Unavailable) || failures == maxBackfillFailures || sleep.For(ctx, retryAfter) != nil {
				return err
			}
			d.log.Warn("data migration batch failed; retrying", "step", step, "err", err)
		}
		return nil
	})
}

// deriveInBatches calls batch, in one transaction each, until it handles fewer than maxQueryValues users. It writes
// nothing unless the workspace has rows in the FROM clause pending. Derived rows are not copied, so they may be written
// during a move. A generation that is being purged is skipped.
func (d *Directory) deriveInBatches(
	ctx context.Context, p topology.Place, pending string, batch func(context.Context, *txn, topology.Place) (int, error), advance func(int),
) error {
	found, err := queryKeys(ctx, d, ScanValue[int], `SELECT 1`+pending+` AND workspace = $1 AND generation = $2 LIMIT 1`, p.Workspace, p.Generation)
	for more := len(found) > 0; err == nil && more; {
		var users int
		err = d.tx(ctx, func(tx *txn) error {
			users = 0
			live, err := exists(ctx, tx, `SELECT 1 FROM workspaces WHERE id = $1 AND generation = $2 AND state <> $3`+tx.forUpdate, p.Workspace, p.Generation, StateDeleted)
			if err == nil && live {
				users, err = batch(ctx, tx, p)
			}
			return err
		})
		if err == nil {
			advance(users)
		}
		more = users == maxQueryValues
	}
	return err
}

// unfoldedUsers selects the users whose folded name is missing. A partial index covers it.
const unfoldedUsers = ` FROM users WHERE folded IS NULL`

// storedName is a user's name, and whether its folded form is stored too.
type storedName struct {
	id     topology.UserID
	name   string
	folded bool
}

const storedNameColumns = `id, name, folded IS NOT NULL`

func scanStoredName(s scanner) (u storedName, err error) {
	err = s.Scan(&u.id, &u.name, &u.folded)
	return u, err
}

// foldNames stores the missing folded names of a workspace. It pages through all users by primary
// key. A filter on folded would let the planner choose that column's index, and then sort all
// remaining users for each batch.
func (d *Directory) foldNames(ctx context.Context, p topology.Place, advance func(int)) error {
	for after := topology.UserID(""); ; {
		users, err := queryAll(ctx, d, scanStoredName, `SELECT `+storedNameColumns+` FROM users
			WHERE workspace = $1 AND generation = $2 AND id > $3 ORDER BY id LIMIT $4`, p.Workspace, p.Generation, after, foldBatch)
		if err != nil || len(users) == 0 {
			return err
		}
		after = users[len(users)-1].id
		if users = slices.DeleteFunc(users, func(u storedName) bool { return u.folded }); len(users) == 0 {
			continue
		}
		err = d.tx(ctx, func(tx *txn) error {
			// Locking the counter row keeps concurrent backfills from deadlocking on user rows.
			if err := tx.QueryRowContext(ctx, `SELECT value FROM counters WHERE name = 'outbox'`+tx.forUpdate).Scan(new(uint64)); err != nil {
				return err
			}
			return d.storeFoldedNames(ctx, tx, p, users)
		})
		if err != nil {
			return err
		}
		advance(len(users))
	}
}

// foldWorkspaceNames backfills folded names in one locked workspace, where a process running an
// older version may have added users since startup.
func (d *Directory) foldWorkspaceNames(ctx context.Context, tx *txn, p topology.Place) error {
	users, err := queryRows(ctx, tx, scanStoredName,
		`SELECT `+storedNameColumns+unfoldedUsers+` AND workspace = $1 AND generation = $2`, p.Workspace, p.Generation)
	if err != nil || len(users) == 0 {
		return err
	}
	return d.storeFoldedNames(ctx, tx, p, users)
}

func (d *Directory) storeFoldedNames(ctx context.Context, tx *txn, p topology.Place, users []storedName) error {
	ids, folded := make([]string, len(users)), make([]string, len(users))
	for i, u := range users {
		ids[i], folded[i] = string(u.id), markup.Fold(u.name)
	}
	return d.engine.setFolded(ctx, tx, p, ids, folded)
}
