package directory

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Without statistics, SQLite assumes that the first column of an index matches ten rows. Most indexes start with the
// workspace, so a scan of a whole workspace would look as cheap as a lookup. ANALYZE would make plans depend on the data
// at the time that it ran, which a restore or an import outdates at once. Every file therefore gets the same statistics.
//
// In them, each column but the generation divides the rows by the same factor, until a unique key leaves one. The numbers
// are large so that every further column of an index is worth using, as it is in the largest channel.
const (
	assumedRows   = 1_000_000_000_000
	assumedValues = 1000
)

// fixStatistics stores the assumed statistics of the indexes that have a workspace column, unless the file has them.
// Connections that are opened later use them too.
func fixStatistics(ctx context.Context, db *sql.DB) error {
	want, err := assumedStatistics(ctx, db)
	if err != nil {
		return err
	}
	// The query fails if the table does not exist yet, and any other error recurs below.
	if have, err := storedStatistics(ctx, db); err == nil && maps.Equal(have, want) {
		return nil
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	const reload = `ANALYZE sqlite_schema` // creates sqlite_stat1 and loads it, without analyzing a table
	statements := []boundQuery{{text: reload}, {text: `DELETE FROM sqlite_stat1`}}
	for index, stat := range want {
		statements = append(statements, boundQuery{`INSERT INTO sqlite_stat1 VALUES ($1, $2, $3)`, []any{index.table, index.name, stat}})
	}
	for _, s := range append(statements, boundQuery{text: reload}) {
		if _, err := tx.ExecContext(ctx, s.text, s.args...); err != nil {
			return errors.Join(err, tx.Rollback())
		}
	}
	return tx.Commit()
}

type indexName struct{ table, name string }

// assumedStatistics returns the rows that sqlite_stat1 must have.
func assumedStatistics(ctx context.Context, db *sql.DB) (map[indexName]string, error) {
	out := map[indexName]string{}
	scan := func(s scanner) (index indexName, err error) {
		var columns string
		var unique bool
		if err = s.Scan(&index.table, &index.name, &unique, &columns); slices.Contains(strings.Fields(columns), "workspace") {
			out[index] = assumedMatches(strings.Fields(columns), unique)
		}
		return index, err
	}
	_, err := queryRows(ctx, db, scan, `SELECT t.name, CASE WHEN t.wr AND i.origin = 'pk' THEN t.name ELSE i.name END, i."unique",
			(SELECT group_concat(c.name, ' ' ORDER BY c.seqno) FROM pragma_index_info(i.name) c)
		FROM pragma_table_list t, pragma_index_list(t.name) i WHERE t.schema = 'main'`)
	return out, err
}

// assumedMatches returns the number of rows in an index, followed by the numbers that match each prefix of its columns
// (https://sqlite.org/fileformat2.html#stat1tab).
func assumedMatches(columns []string, unique bool) string {
	rows := int64(assumedRows)
	stat := []string{strconv.FormatInt(rows, 10)}
	for i, column := range columns {
		switch {
		case unique && i == len(columns)-1:
			rows = 1
		case column != "generation":
			rows = max(rows/assumedValues, 2)
		}
		stat = append(stat, strconv.FormatInt(rows, 10))
	}
	return strings.Join(stat, " ") + " noskipscan" // a skip-scan would visit every workspace
}

func storedStatistics(ctx context.Context, db *sql.DB) (map[indexName]string, error) {
	out := map[indexName]string{}
	scan := func(s scanner) (index indexName, err error) {
		var stat string
		err = s.Scan(&index.table, &index.name, &stat)
		out[index] = stat
		return index, err
	}
	_, err := queryRows(ctx, db, scan, `SELECT tbl, idx, stat FROM sqlite_stat1`)
	return out, err
}
