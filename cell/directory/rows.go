package directory

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

// TablePage is a page of one of the tables that hold a place's rows, as another cell's directory
// can take it, on whichever engine.
type TablePage struct {
	Table   string   `json:"table"`
	After   []any    `json:"after,omitempty"` // the key of the last row of the page before; nil = this is the first
	Columns []string `json:"columns"`
	Rows    [][]any  `json:"rows"` // texts and whole numbers
	More    bool     `json:"more"` // others may follow
}

// copiedTables are the tables that go with a workspace to another cell, in an order in which
// nothing is there before what it needs. The outbox is empty by then.
func copiedTables() []table {
	all := slices.DeleteFunc(workspaceTables(), func(t table) bool { return t.name == "outbox" })
	slices.Reverse(all)
	return append(all, table{name: "purges", key: "channel"})
}

// CopiedTables names the tables that Table pages.
func CopiedTables() []string {
	var names []string
	for _, t := range copiedTables() {
		names = append(names, t.name)
	}
	return names
}

func copiedTable(name string) (table, error) {
	all := copiedTables()
	i := slices.IndexFunc(all, func(t table) bool { return t.name == name })
	if i < 0 {
		return table{}, problem.Field("table", "this cell has no table %.80q of a workspace: it runs an earlier build", name)
	}
	return all[i], nil
}

// entryColumn says at which of the cell's changes a row came. Another cell counts its own.
const entryColumn = "entry"

func (t table) keys() []string { return strings.Split(t.key, ", ") }

// Table pages a table of a place by its key, from after one on.
func (d *Directory) Table(ctx context.Context, p topology.Place, name string, after []any, limit int) (out TablePage, err error) {
	t, err := copiedTable(name)
	if err != nil {
		return TablePage{}, err
	}
	if after, err = t.parseKey(after); err != nil {
		return TablePage{}, err
	}
	err = d.call(ctx, func(ctx context.Context) (err error) {
		out, err = t.page(ctx, d.queries, p, after, nil, clampLimit(limit))
		return err
	})
	return out, err
}

// parseKey reads a key as it came from outside.
func (t table) parseKey(key []any) ([]any, error) {
	if len(key) == 0 {
		return nil, nil
	}
	if len(key) != len(t.keys()) {
		return nil, problem.Field("after", "must have %d parts", len(t.keys()))
	}
	out := slices.Clone(key)
	if err := normalizeValues(out); err != nil || unstorable(out) {
		return nil, problem.Field("after", "is no key of a row")
	}
	return out, nil
}

// page is the rows after a key, up to another one if there is one.
func (t table) page(ctx context.Context, db querier, p topology.Place, after, upTo []any, limit int) (TablePage, error) {
	out := TablePage{Table: t.name, After: after}
	args := []any{p.Workspace, p.Generation, limit}
	where := `workspace = $1 AND generation = $2`
	bound := func(op string, key []any) {
		if key != nil {
			where += ` AND (` + t.key + `) ` + op + ` (` + placeholders(&args, key) + `)`
		}
	}
	bound(">", after)
	bound("<=", upTo)
	if t.name == "purges" {
		where += ` AND channel <> ''`
	}
	rows, err := db.QueryContext(ctx, `SELECT * FROM `+t.name+` WHERE `+where+` ORDER BY `+t.key+` LIMIT $3`, args...)
	if err != nil {
		return out, err
	}
	defer func() { _ = rows.Close() }() // Err tells what went wrong
	columns, err := rows.Columns()
	if err != nil {
		return out, err
	}
	carried := make([]int, 0, len(columns)) // their indexes
	for i, c := range columns {
		if c != "workspace" && c != "generation" && c != entryColumn {
			carried = append(carried, i)
			out.Columns = append(out.Columns, c)
		}
	}
	for rows.Next() {
		row := make([]any, len(columns))
		into := make([]any, len(columns))
		for i := range row {
			into[i] = &row[i]
		}
		if err := rows.Scan(into...); err != nil {
			return out, err
		}
		kept := make([]any, len(carried))
		for i, at := range carried {
			kept[i] = row[at]
		}
		if err := normalizeValues(kept); err != nil {
			return out, err
		}
		out.Rows = append(out.Rows, kept)
	}
	out.More = len(out.Rows) == limit
	return out, rows.Err()
}

// normalizeValues makes values texts and whole numbers, as every engine and JSON have them.
func normalizeValues(row []any) error {
	for i, v := range row {
		switch v := v.(type) {
		case nil, string, int64:
		case []byte:
			row[i] = string(v)
		case int32:
			row[i] = int64(v)
		case bool:
			row[i] = int64(boolToInt(v))
		case json.Number:
			n, err := strconv.ParseInt(string(v), 10, 64)
			if err != nil {
				return problem.Field("rows", "%.80q is no whole number", v)
			}
			row[i] = n
		default:
			return problem.New(problem.Internal, "a row holds a %T, which can't be copied", v)
		}
	}
	return nil
}

// Last is the key of the page's last row, after which the next one begins.
func (r TablePage) Last() ([]any, error) {
	t, err := copiedTable(r.Table)
	if err != nil || len(r.Rows) == 0 {
		return nil, err
	}
	return r.key(t, r.Rows[len(r.Rows)-1])
}

func (r TablePage) key(t table, row []any) ([]any, error) {
	var key []any
	for _, k := range t.keys() {
		i := slices.Index(r.Columns, k)
		if i < 0 || i >= len(row) {
			return nil, problem.Field("columns", "%s is missing", k)
		}
		key = append(key, row[i])
	}
	return key, nil
}

// Writes counts the changes of what a workspace's tables hold, ever: between two equal counts
// nothing was changed.
func (d *Directory) Writes(ctx context.Context, ws topology.WorkspaceID) (uint64, error) {
	scan := func(s scanner) (n uint64, err error) { err = s.Scan(&n); return n, err }
	return queryOne(ctx, d, scan, "no such workspace in this cell", `SELECT writes FROM workspaces WHERE id = $1`, ws)
}

// ClaimCopy begins to fill a copy: whoever did it before can't any more. It gives the claim.
func (d *Directory) ClaimCopy(ctx context.Context, p topology.Place) (claim uint64, err error) {
	err = d.tx(ctx, func(tx *txn) error {
		if err := lockInState(ctx, tx, p, StateCopy); err != nil {
			return err
		}
		return tx.QueryRowContext(ctx, `UPDATE workspaces SET copier = copier + 1 WHERE id = $1 RETURNING copier`, p.Workspace).Scan(&claim)
	})
	return claim, err
}

// check finds the page's table and where it begins, and sees to it that it is one.
func (r TablePage) check() (after []any, t table, err error) {
	if t, err = copiedTable(r.Table); err != nil {
		return nil, t, err
	}
	if after, err = t.parseKey(r.After); err != nil {
		return nil, t, err
	}
	for _, row := range r.Rows {
		if len(row) != len(r.Columns) {
			return nil, t, problem.Field("rows", "one has %d values for %d columns", len(row), len(r.Columns))
		}
		if err := normalizeValues(row); err != nil {
			return nil, t, err
		}
	}
	return after, t, nil
}

// PutTable makes a part of a copy the same as a page of Table: rows that differ are replaced,
// and those that the page lacks are gone. It reports how many it changed.
func (d *Directory) PutTable(ctx context.Context, p topology.Place, claim uint64, r TablePage) (changed int, err error) {
	after, t, err := r.check()
	if err != nil {
		return 0, err
	}
	var upTo []any
	if r.More {
		if upTo, err = r.Last(); err != nil {
			return 0, err
		}
	}
	err = d.tx(ctx, func(tx *txn) error {
		changed = 0
		if err := lockInState(ctx, tx, p, StateCopy); err != nil {
			return err
		}
		var present uint64
		if err := tx.QueryRowContext(ctx, `SELECT copier FROM workspaces WHERE id = $1`, p.Workspace).Scan(&present); err != nil {
			return err
		}
		if present != claim {
			return problem.New(problem.Conflict, "another process fills the copy")
		}
		have, err := t.page(ctx, tx, p, after, upTo, math.MaxInt32)
		if err != nil {
			return err
		}
		if len(have.Columns) != len(r.Columns) || slices.ContainsFunc(r.Columns, func(c string) bool { return !slices.Contains(have.Columns, c) }) {
			return problem.New(problem.Unsupported, "the two cells' builds keep different things in %s: %v here, %v there; upgrade the older one", t.name, have.Columns, r.Columns)
		}
		changed, err = t.replace(ctx, tx, p, have, r)
		return err
	})
	return changed, err
}

// replace makes the rows that are there those of a page.
func (t table) replace(ctx context.Context, tx *txn, p topology.Place, have, want TablePage) (changed int, err error) {
	type stored struct{ key, row []any }
	former := map[string]stored{} // by key; what stays in it goes
	for _, row := range have.Rows {
		key, err := have.key(t, row)
		if err != nil {
			return 0, err
		}
		same := make([]any, len(row)) // in the order of the other's columns
		for i, c := range want.Columns {
			same[i] = row[slices.Index(have.Columns, c)]
		}
		former[fmt.Sprintf("%q", key)] = stored{key, same}
	}
	var fresh [][]any
	for _, row := range want.Rows {
		key, err := want.key(t, row)
		if err != nil {
			return 0, err
		}
		id := fmt.Sprintf("%q", key)
		if old, ok := former[id]; ok && reflect.DeepEqual(old.row, row) {
			delete(former, id)
			continue
		}
		fresh = append(fresh, row)
	}
	for _, old := range former {
		if err := t.drop(ctx, tx, p, t.key, old.key...); err != nil {
			return 0, err
		}
	}
	return len(former) + len(fresh), t.insert(ctx, tx, p, want.Columns, fresh)
}

// drop takes out the row that has some values in some columns.
func (t table) drop(ctx context.Context, tx *txn, p topology.Place, columns string, values ...any) error {
	args := []any{p.Workspace, p.Generation}
	_, err := tx.ExecContext(ctx, `DELETE FROM `+t.name+` WHERE workspace = $1 AND generation = $2 AND (`+columns+`) = (`+placeholders(&args, values)+`)`, args...)
	return err
}

// copyInsertRows is how many rows go into the directory in one statement: engines bound its values, and
// SQLite compares the name of each value with all before it.
const copyInsertRows = 50

// insert adds rows. One that has the name of another, further down the table, takes it: the
// other one's turn comes, and it has another name by now, or is gone.
func (t table) insert(ctx context.Context, tx *txn, p topology.Place, columns []string, rows [][]any) error {
	for _, u := range t.unique {
		i := slices.Index(columns, u)
		for _, row := range rows {
			if err := t.drop(ctx, tx, p, u, row[i]); err != nil {
				return err
			}
		}
	}
	into := `INSERT INTO ` + t.name + ` (workspace, generation, ` + strings.Join(columns, ", ")
	counted := t.name == "purges" || t.name == "user_changes"
	if counted {
		into += `, ` + entryColumn
	}
	for part := range slices.Chunk(rows, copyInsertRows) {
		args := []any{p.Workspace, p.Generation}
		values := make([]string, len(part))
		for i, row := range part {
			if counted {
				entry, err := t.entry(ctx, tx)
				if err != nil {
					return err
				}
				row = append(slices.Clip(row), entry)
			}
			values[i] = `($1, $2, ` + placeholders(&args, row) + `)`
		}
		if _, err := tx.ExecContext(ctx, into+`) VALUES `+strings.Join(values, ", "), args...); err != nil {
			return err
		}
	}
	return nil
}

// entry is when a copied row came, as this cell counts. Nobody has kept anything that a change
// of a copy's members would outdate; what is deleted needs a number of its own.
func (t table) entry(ctx context.Context, tx *txn) (int64, error) {
	if t.name != "purges" {
		return 0, nil
	}
	n, err := nextChangeID(ctx, tx)
	return clampInt64(n), err
}
