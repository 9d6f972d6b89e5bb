package directory

import (
	"context"
	"strings"

	"parley/internal/topology"
)

// TableSize is the number of a workspace generation's rows in one table.
type TableSize struct {
	Table string
	Rows  int64
}

// TableSizes estimates the size of each table that a move copies. It derives those of the two largest
// from counters, because counting their rows can take seconds.
func (d *Directory) TableSizes(ctx context.Context, p topology.Place) ([]TableSize, error) {
	var terms []string
	for _, t := range copiedTables() {
		count := `COUNT(*) FROM ` + t.name
		switch t.name {
		case "members":
			count = `CAST(COALESCE(SUM(members), 0) AS BIGINT) FROM channels`
		case "user_changes":
			count = `CAST(COALESCE(SUM(urev), 0) AS BIGINT) FROM users`
		}
		terms = append(terms, `SELECT '`+t.name+`', `+count+` WHERE workspace = $1 AND generation = $2`)
	}
	scan := func(s scanner) (t TableSize, err error) { err = s.Scan(&t.Table, &t.Rows); return t, err }
	return queryAll(ctx, d, scan, strings.Join(terms, ` UNION ALL `), p.Workspace, p.Generation)
}

// SampleUsers returns every nth user of a workspace generation, in the order of their IDs.
func (d *Directory) SampleUsers(ctx context.Context, p topology.Place, n int64) ([]topology.UserID, error) {
	scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
	return queryAll(ctx, d, scan, `SELECT id FROM (SELECT id, ROW_NUMBER() OVER (ORDER BY id) AS n FROM users
		WHERE workspace = $1 AND generation = $2) AS numbered WHERE n % $3 = 0`, p.Workspace, p.Generation, max(n, 1))
}
