package directory

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// maxQueryValues bounds one question for names: those of one message.
const maxQueryValues = 500

// nameMatch is who is meant by a name.
type nameMatch struct {
	id topology.UserID
	// exact: it is the name as it is spelled, or the id, which is so for good. Another
	// spelling may come to mean somebody else, or nobody.
	exact bool
}

// UsersByName finds people by id or by name; who is not found is left out. Nobody is
// called by mistake: a name means who is spelled just so, else the one person whose name
// differs from it in case or Unicode form alone, and nobody if there are several.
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
	// Names are asked for, too: a process of an earlier version may add people meanwhile
	// whose folded names are not there yet.
	us, err := queryAll(ctx, d, scanUser, `SELECT `+userColumns+` FROM users WHERE workspace = $1 AND generation = $2
		AND (name IN (`+spelled+`) OR id IN (`+spelled+`) OR folded IN (`+alike+`))`, args...)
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
	for _, u := range us { // last: nobody takes another's id by a name
		out[string(u.ID)] = nameMatch{u.ID, true}
	}
	return out, nil
}

// unfoldedUser is a person whose name was stored without its folded form.
type unfoldedUser struct {
	topology.Place
	id   topology.UserID
	name string
}

func scanUnfolded(s scanner) (u unfoldedUser, err error) {
	err = s.Scan(&u.Workspace, &u.Generation, &u.id, &u.name)
	return u, err
}

// foldNames gives people of earlier versions their folded names. Processes that start at
// once may all do it: a name has one folded form. The counter's row keeps them from
// waiting for each other's rows.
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

// foldWorkspaceNames does the same for a workspace that is locked: a process of an earlier
// version may have added people since.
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
			args = append(args, u.Workspace, int64(u.Generation), u.id, markup.Fold(u.name)) //nolint:gosec // from a row
			n := len(args)
			rows = append(rows, `($`+strconv.Itoa(n-3)+`, CAST($`+strconv.Itoa(n-2)+` AS BIGINT), $`+strconv.Itoa(n-1)+`, $`+strconv.Itoa(n)+`)`)
		}
		// Both engines call the columns of VALUES column1, column2 …
		_, err := tx.ExecContext(ctx, `UPDATE users SET folded = v.column4 FROM (VALUES `+strings.Join(rows, ", ")+`) AS v
			WHERE users.workspace = v.column1 AND users.generation = v.column2 AND users.id = v.column3`, args...)
		if err != nil {
			return err
		}
	}
	return nil
}
