package directory

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// maxQueryValues limits the names or IDs in one query, and so the names resolved for one message.
const maxQueryValues = 500

// nameMatch is the user that a name resolves to.
type nameMatch struct {
	id topology.UserID
	// exact is set for a match on the exact name or the ID, which is permanent. An inexact match
	// may later resolve to another user or to none.
	exact bool
}

// UsersByName resolves user IDs or names, omitting those without a match. To avoid mentioning the
// wrong user, it prefers an exact match. Otherwise it accepts a name that differs only in case or
// Unicode form, provided that exactly one user matches.
func (d *Directory) UsersByName(ctx context.Context, p topology.Place, names []string) (map[string]topology.UserID, error) {
	found, err := d.resolveNames(ctx, p, names)
	if err != nil {
		return nil, err
	}
	out := make(map[string]topology.UserID, len(found))
	for name, n := range found {
		out[name] = n.id
	}
	return out, nil
}

func (d *Directory) resolveNames(ctx context.Context, p topology.Place, names []string) (map[string]nameMatch, error) {
	out := make(map[string]nameMatch, len(names))
	names = filterStorable(names[:min(len(names), maxQueryValues)])
	if len(names) == 0 {
		return out, nil
	}
	folded := make([]string, len(names))
	for i, name := range names {
		folded[i] = markup.Fold(name)
	}
	args := []any{p.Workspace, p.Generation}
	spelled, alike := placeholders(&args, names), placeholders(&args, folded)
	const columns = `id, name`
	scan := func(s scanner) (u User, err error) { err = s.Scan(&u.ID, &u.Name); return u, err }
	// Match on name too: a process running an older version may be adding users without folded
	// names.
	us, err := queryAll(ctx, d, scan, d.selectUsers(columns, `name`, spelled)+` UNION `+d.selectUsers(columns, `id`, spelled)+
		` UNION `+d.selectUsers(columns, `folded`, alike), args...)
	if err != nil {
		return nil, err
	}
	all := map[string][]topology.UserID{}
	for _, u := range us {
		f := markup.Fold(u.Name)
		all[f] = append(all[f], u.ID)
	}
	for i, name := range names {
		if same := all[folded[i]]; len(same) == 1 {
			out[name] = nameMatch{id: same[0]}
		}
	}
	for _, u := range us {
		out[u.Name] = nameMatch{u.ID, true}
	}
	for _, u := range us { // IDs go last, so that a name cannot shadow another user's ID
		out[string(u.ID)] = nameMatch{u.ID, true}
	}
	return out, nil
}

// unfoldedUser is a user whose name was stored without its folded form.
type unfoldedUser struct {
	topology.Place
	id   topology.UserID
	name string
}

func scanUnfolded(s scanner) (u unfoldedUser, err error) {
	err = s.Scan(&u.Workspace, &u.Generation, &u.id, &u.name)
	return u, err
}

// backfillNames derives the folded names and the search index for users created by older versions.
func (d *Directory) backfillNames(ctx context.Context) error {
	if err := d.foldNames(ctx); err != nil {
		return err
	}
	return d.indexAllUsers(ctx)
}

// foldNames backfills folded names for users created by older versions. Folding is deterministic,
// so several starting processes may run it concurrently. Locking the counter row keeps them from
// deadlocking on user rows.
func (d *Directory) foldNames(ctx context.Context) error {
	for more := true; more; {
		err := d.tx(ctx, func(tx *txn) error {
			var locked uint64
			if err := tx.QueryRowContext(ctx, `SELECT value FROM counters WHERE name = 'outbox'`+tx.forUpdate).Scan(&locked); err != nil {
				return err
			}
			us, err := queryRows(ctx, tx, scanUnfolded,
				`SELECT workspace, generation, id, name FROM users WHERE folded IS NULL ORDER BY workspace, generation, id LIMIT $1`, maxQueryValues)
			more = len(us) == maxQueryValues
			if err != nil {
				return err
			}
			return storeFoldedNames(ctx, tx, us)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// foldWorkspaceNames backfills folded names in one locked workspace, where a process running an
// older version may have added users since startup.
func foldWorkspaceNames(ctx context.Context, tx *txn, p topology.Place) error {
	us, err := queryRows(ctx, tx, scanUnfolded,
		`SELECT workspace, generation, id, name FROM users WHERE folded IS NULL AND workspace = $1 AND generation = $2`, p.Workspace, p.Generation)
	if err != nil {
		return err
	}
	return storeFoldedNames(ctx, tx, us)
}

func storeFoldedNames(ctx context.Context, tx *txn, us []unfoldedUser) error {
	for part := range slices.Chunk(us, maxQueryValues) {
		var args []any
		var rows []string
		for _, u := range part {
			args = append(args, u.Workspace, int64(u.Generation), u.id, markup.Fold(u.name)) //nolint:gosec // the value was read from a BIGINT column
			n := len(args)
			rows = append(rows, `($`+strconv.Itoa(n-3)+`, CAST($`+strconv.Itoa(n-2)+` AS BIGINT), $`+strconv.Itoa(n-1)+`, $`+strconv.Itoa(n)+`)`)
		}
		// Both databases name the columns of VALUES column1, column2 and so on.
		_, err := tx.ExecContext(ctx, `UPDATE users SET folded = v.column4 FROM (VALUES `+strings.Join(rows, ", ")+`) AS v
			WHERE users.workspace = v.column1 AND users.generation = v.column2 AND users.id = v.column3`, args...)
		if err != nil {
			return err
		}
	}
	return nil
}
