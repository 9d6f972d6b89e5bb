package directory

import (
	"context"
	"slices"
	"strings"

	"parley/internal/collect"
	"parley/internal/topology"
)

// userNames holds the fields from which a user's rows in user_prefixes are derived.
type userNames struct{ name, displayName string }

func (n userNames) words() []string { return searchWords(n.displayName + " " + n.name) }

// unindexedUsers selects the users who have no rows in user_prefixes yet. A partial index covers it.
const unindexedUsers = ` FROM users WHERE indexed_generation <> generation`

// indexWorkspace indexes a workspace's unindexed users.
func (d *Directory) indexWorkspace(ctx context.Context, p topology.Place, advance func(int)) error {
	return d.deriveInBatches(ctx, p, unindexedUsers, indexBatch, advance)
}

// indexBatch indexes up to maxQueryValues users of a locked workspace and returns their number.
func indexBatch(ctx context.Context, tx *txn, p topology.Place) (int, error) {
	scan := func(s scanner) (n userNames, err error) { err = s.Scan(&n.name, &n.displayName); return n, err }
	users, err := queryRows(ctx, tx, scan, `SELECT name, display_name`+unindexedUsers+` AND workspace = $1 AND generation = $2
		ORDER BY indexed_generation, name LIMIT $3`, p.Workspace, p.Generation, maxQueryValues)
	if err != nil || len(users) == 0 {
		return 0, err
	}
	if err := insertPrefixes(ctx, tx, p, users); err != nil {
		return 0, err
	}
	names := collect.Map(users, func(u userNames) string { return u.name })
	// Without table statistics, Postgres may scan the whole workspace unless the range of names is given.
	args := []any{p.Workspace, p.Generation, slices.Min(names), slices.Max(names)}
	from, and := tx.inList("name", placeholders(&args, names))
	_, err = tx.ExecContext(ctx, `UPDATE users SET indexed_generation = generation`+from+`
		WHERE workspace = $1 AND generation = $2 AND name BETWEEN $3 AND $4`+and, args...)
	return len(users), err
}

// indexCopiedUsers updates the search index and the sort keys after PutTable replaced the users in have
// with those in want.
func indexCopiedUsers(ctx context.Context, tx *txn, p topology.Place, have, want TablePage) error {
	kept := namesInPage(want)
	for old := range namesInPage(have) {
		if kept[old] {
			continue
		}
		if err := deletePrefixes(ctx, tx, p, old); err != nil {
			return err
		}
	}
	if err := storeSortKeys(ctx, tx, p); err != nil {
		return err
	}
	for {
		if n, err := indexBatch(ctx, tx, p); err != nil || n < maxQueryValues {
			return err
		}
	}
}

func namesInPage(page TablePage) map[userNames]bool {
	out := make(map[userNames]bool, len(page.Rows))
	name, displayName := slices.Index(page.Columns, "name"), slices.Index(page.Columns, "display_name")
	if name < 0 || displayName < 0 {
		return out
	}
	for _, row := range page.Rows {
		var n userNames
		n.name, _ = row[name].(string)
		n.displayName, _ = row[displayName].(string)
		out[n] = true
	}
	return out
}

// insertPrefixes adds users to the search index. The database expands each word to its prefixes,
// which needs far fewer parameters.
func insertPrefixes(ctx context.Context, tx *txn, p topology.Place, users []userNames) error {
	var rows [][]string
	for _, u := range users {
		for _, word := range u.words() {
			rows = append(rows, []string{word, u.name})
		}
	}
	for part := range slices.Chunk(rows, maxInsertRows) {
		args := []any{p.Workspace, p.Generation}
		values := make([]string, len(part))
		for i, row := range part {
			values[i] = `(` + placeholders(&args, row) + `)`
		}
		// SQLite needs the WHERE clause to tell ON CONFLICT from a join condition.
		_, err := tx.ExecContext(ctx, `WITH RECURSIVE prefixes (prefix, name) AS (
				SELECT column1, column2 FROM (VALUES `+strings.Join(values, ", ")+`) AS words
				UNION ALL SELECT substr(prefix, 1, length(prefix) - 1), name FROM prefixes WHERE length(prefix) > 1)
			INSERT INTO user_prefixes (workspace, generation, prefix, name)
			SELECT $1, $2, prefix, name FROM prefixes WHERE true ON CONFLICT DO NOTHING`, args...)
		if err != nil {
			return err
		}
	}
	return nil
}

// deletePrefixes removes a user from the search index. It deletes by full primary key, because
// without table statistics Postgres may scan the workspace for a list of prefixes.
func deletePrefixes(ctx context.Context, tx *txn, p topology.Place, u userNames) error {
	for _, word := range u.words() {
		for prefix := []rune(word); len(prefix) > 0; prefix = prefix[:len(prefix)-1] {
			_, err := tx.ExecContext(ctx, `DELETE FROM user_prefixes WHERE workspace = $1 AND generation = $2 AND prefix = $3 AND name = $4`,
				p.Workspace, p.Generation, string(prefix), u.name)
			if err != nil {
				return err
			}
		}
	}
	return nil
}
