package directory

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"parley/internal/problem"
	"parley/internal/topology"
)

// IsDamaged reports whether an error was caused by a corrupt SQLite file.
func IsDamaged(err error) bool {
	const primaryCode = 0xff
	e, ok := errors.AsType[*sqlite.Error](err)
	return ok && (e.Code()&primaryCode == sqlite3.SQLITE_CORRUPT || e.Code()&primaryCode == sqlite3.SQLITE_NOTADB)
}

// CheckIntegrity checks the structure and the indexes of an embedded database, and returns the first damage that
// it finds. It calls wait before each table. SQLite has no checksums, so a changed value can go unnoticed.
func (d *Directory) CheckIntegrity(ctx context.Context, wait func(context.Context) error) (damage string, err error) {
	if !d.isSQLite() {
		return "", nil
	}
	scan := func(s scanner) (text string, err error) { err = s.Scan(&text); return text, err }
	for _, t := range tables() {
		if err := wait(ctx); err != nil {
			return "", err
		}
		found, err := queryRows(ctx, d.read, scan, `PRAGMA integrity_check(`+t.name+`)`)
		if IsDamaged(err) {
			found = []string{err.Error()}
		} else if err != nil {
			return "", d.engine.classify(err)
		}
		if len(found) > 0 && found[0] != "ok" {
			return "table " + t.name + ": " + strings.Join(strings.Fields(found[0]), " "), nil
		}
	}
	return "", nil
}

// ComparedTables returns the tables that must be equal in a primary and its standby.
func ComparedTables() []string {
	return slices.DeleteFunc(CopiedTables(), func(name string) bool { return name == "purges" })
}

// RowDifference is a row that differs between two copies. Two values are equal if neither copy's row has changed.
type RowDifference struct {
	RowCursor
	Columns string // those that differ; empty if one copy lacks the row
	values  string
}

// ComparePage returns the differences between another cell's page and the same rows in this one. It ignores the rows
// of deleted channels, which each cell purges at its own pace, and the columns that only one release has.
func (d *Directory) ComparePage(ctx context.Context, p topology.Place, theirs TablePage) (out []RowDifference, err error) {
	after, t, err := theirs.check()
	if err != nil {
		return nil, err
	}
	var own TablePage
	err = d.call(ctx, func(ctx context.Context) (err error) {
		if own, err = d.coveredBy(ctx, d.read, t, p, theirs, after); err != nil {
			return err
		}
		return d.keys.decryptPages(own)
	})
	if err != nil {
		return nil, err
	}
	columns := slices.DeleteFunc(slices.Clone(own.Columns), func(c string) bool { return !slices.Contains(theirs.Columns, c) })
	a, ownErr := t.byKey(own, columns)
	b, err := t.byKey(theirs, columns)
	if err = errors.Join(ownErr, err); err != nil {
		return nil, err
	}
	all := maps.Clone(a)
	maps.Copy(all, b)
	for id, r := range all {
		if slices.Equal(a[id].row, b[id].row) {
			continue
		}
		if purged, err := d.isPurged(ctx, p, t, columns, r.row); err != nil {
			return nil, err
		} else if !purged {
			out = append(out, newRowDifference(t, columns, r.key, a[id].row, b[id].row))
		}
	}
	return out, nil
}

// HasPage reports whether a copy's rows equal a page, so that PutTable would change nothing.
func HasPage(ctx context.Context, d *Directory, p topology.Place, theirs TablePage) (same bool, err error) {
	after, t, err := theirs.check()
	if err != nil || t.copying != replicated {
		return false, err
	}
	err = d.call(ctx, func(ctx context.Context) error {
		own, err := d.coveredBy(ctx, d.read, t, p, theirs, after)
		if err == nil {
			err = d.keys.decryptPages(own)
		}
		same = slices.Equal(own.Columns, theirs.Columns) && slices.EqualFunc(own.Rows, theirs.Rows, slices.Equal)
		return err
	})
	return same, err
}

// Size estimates the encoded size of a page in bytes.
func (r TablePage) Size() int { return approximateSize(r.Rows) }

// isPurged reports whether a row belongs to a channel that no longer exists.
func (d *Directory) isPurged(ctx context.Context, p topology.Place, t table, columns []string, row []any) (bool, error) {
	i := slices.Index(columns, t.channelColumn())
	if t.deletion&withChannel == 0 || i < 0 || row[i] == "" {
		return false, nil
	}
	id, _ := row[i].(string)
	exists, err := d.ExistingChannels(ctx, p, []topology.ChannelID{topology.ChannelID(id)})
	return len(exists) == 0, err
}

func newRowDifference(t table, columns []string, key, own, theirs []any) RowDifference {
	var names []string
	if own != nil && theirs != nil {
		for _, i := range differingIndexes(own, theirs) {
			names = append(names, columns[i])
		}
	}
	encoded, _ := json.Marshal(key) // strings and integers
	return RowDifference{RowCursor{Table: t.name, Key: string(encoded)}, strings.Join(names, ", "), encodeValues(own) + "|" + encodeValues(theirs)}
}

// RepairRows applies a journal to a standby like ApplyJournal, but also if the standby is already at j.To. It returns
// Conflict if the standby is beyond it.
func (c *Cache) RepairRows(ctx context.Context, p topology.Place, j Journal) error {
	if err := j.check(); err != nil {
		return err
	}
	defer c.copyChanged(p)
	return c.txInvalidating(ctx, func(tx *txn) error {
		if err := lockInState(ctx, tx, p, StateCopy); err != nil {
			return err
		}
		if at := tx.locked.Copied; !at.Covers(j.From) || !j.To.Covers(at) {
			return problem.New(problem.Conflict, "the standby's directory has changed; read the rows again")
		}
		if err := c.applyJournal(ctx, tx, p, j); err != nil {
			return err
		}
		return touchAll(ctx, tx)
	})
}
