package directory

import (
	"cmp"
	"context"
	"strings"
	"unicode"

	"github.com/pressly/goose/v3"
	"golang.org/x/text/unicode/norm"

	"parley/internal/topology"
)

// SortKey returns the user's position in the results of SortedUsers. The keys are stored, so a change of their
// form must empty them.
func (u User) SortKey() string {
	name := withoutAccents(cmp.Or(u.DisplayName, u.Name))
	return strings.ToValidUTF8(name[:min(len(name), maxKeyBytes)], "") + "\x01" + string(u.ID)
}

// withoutAccents returns s in lower case and without combining marks.
func withoutAccents(s string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFD.String(s))
}

// sortKeyTriggers returns the statements that replace "TRACK NAMES OF users;" in a migration.
func sortKeyTriggers(dialect goose.Dialect) string {
	const (
		ofUser = ` WHERE workspace = OLD.workspace AND generation = OLD.generation AND person = OLD.id;`
		reset  = `INSERT INTO user_sort_keys (workspace, generation, person, deactivated) VALUES (NEW.workspace, NEW.generation, NEW.id, NEW.inactive)
			ON CONFLICT (workspace, generation, person) DO UPDATE SET deactivated = excluded.deactivated, sort_key = '', search_text = '';`
		renamed = `NEW.name <> OLD.name OR NEW.display_name <> OLD.display_name OR NEW.title <> OLD.title`
	)
	var all strings.Builder
	for _, t := range []trigger{
		{"sort_users_insert", "INSERT ON users", "", reset},
		{"sort_users_rename", "UPDATE OF name, display_name, title ON users", renamed, reset},
		{"sort_users_status", "UPDATE OF inactive ON users", "", `UPDATE user_sort_keys SET deactivated = NEW.inactive` + ofUser},
		{"sort_users_delete", "DELETE ON users", "", `DELETE FROM user_sort_keys` + ofUser},
	} {
		all.WriteString(t.sql(dialect).create)
	}
	return all.String()
}

// unsortedUsers selects the rows of user_sort_keys that the triggers have emptied. A partial index covers it.
const unsortedUsers = ` FROM user_sort_keys WHERE sort_key = ''`

// sortWorkspace stores the sort keys that an earlier release has left missing.
func (d *Directory) sortWorkspace(ctx context.Context, p topology.Place, advance func(int)) error {
	return d.deriveInBatches(ctx, p, unsortedUsers, sortBatch, advance)
}

// sortBatch stores up to maxQueryValues missing sort keys of a locked workspace and returns their number.
func sortBatch(ctx context.Context, tx *txn, p topology.Place) (int, error) {
	scan := func(s scanner) ([]any, error) {
		var u User
		err := s.Scan(&u.ID, &u.Name, &u.DisplayName, &u.Profile.Title)
		return []any{p.Workspace, p.Generation, u.ID, u.SortKey(), withoutAccents(u.Name + " " + u.DisplayName + " " + u.Profile.Title)}, err
	}
	rows, err := queryRows(ctx, tx, scan, `SELECT id, name, display_name, title FROM (SELECT person`+unsortedUsers+`
		AND workspace = $1 AND generation = $2 ORDER BY person LIMIT $3) AS missing`+tx.joinByKey(`users`, `id`, `person`),
		p.Workspace, p.Generation, maxQueryValues)
	if err != nil {
		return 0, err
	}
	// Every row exists. Unlike an UPDATE with a join, an upsert always finds it by its primary key.
	const columns = `workspace, generation, person, sort_key, search_text`
	return len(rows), execSet(ctx, tx, columns, rows, `INSERT INTO user_sort_keys (`+columns+`, deactivated) SELECT *, 0 FROM input WHERE true
		ON CONFLICT (workspace, generation, person) DO UPDATE SET sort_key = excluded.sort_key, search_text = excluded.search_text`)
}

// storeSortKeys stores the missing sort keys of a locked workspace, after a write of its users.
func storeSortKeys(ctx context.Context, tx *txn, p topology.Place) error {
	for {
		if n, err := sortBatch(ctx, tx, p); err != nil || n < maxQueryValues {
			return err
		}
	}
}
