package directory

import (
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"parley/cell/job/progress"
	"parley/internal/problem"
	"parley/internal/topology"
)

// A schema migration has no timeout, because its duration depends on the size of the tables and a
// canceled statement would start again from the beginning. Only its waits are limited.
const (
	// inspectTimeout limits the checks of the server before and after a migration.
	inspectTimeout = 5 * time.Minute
	// tableLockTimeout limits the wait for a table that another session is using.
	tableLockTimeout = 5 * time.Minute
	// migrationLockTimeout limits the wait for another process's migration.
	migrationLockTimeout = 6 * time.Hour
)

// migrateSchema checks the database and applies pending schema migrations. Only one process
// migrates at a time.
func (c Config) migrateSchema(ctx context.Context, cc connector, log *slog.Logger) error {
	own := cc
	own.ConnConfig = cc.Copy()
	own.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if err := cc.AfterConnect(ctx, conn); err != nil {
			return err
		}
		return setSessionParams(map[string]string{"statement_timeout": "0", "lock_timeout": ms(tableLockTimeout)})(ctx, conn)
	}
	db := newPool(own, minConns)      // goose's lock needs its own connection
	defer func() { _ = db.Close() }() // no queries are in flight
	state, err := c.inspectWithTimeout(ctx, db)
	if err != nil || !state.outdated() {
		return err
	}
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, uint64(migrationLockTimeout/time.Second)))
	if err != nil {
		return err
	}
	err = progress.Run(log.With("from", state.version, "to", SchemaVersion()), schemaStep, 0, func(func(int)) error {
		return migrate(ctx, goose.DialectPostgres, db, rewriteFS{migrations, collateC}, goose.WithSessionLocker(locker))
	})
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "postgres %s: schema migration failed", c.describe())
	}
	_, err = c.inspectWithTimeout(ctx, db)
	return err
}

func (c Config) inspectWithTimeout(ctx context.Context, db *sql.DB) (schemaState, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	return c.inspect(ctx, db)
}

// setFolded updates all users in one statement, to save round trips. The range of IDs keeps the
// planner from scanning the whole workspace for each batch.
func (postgres) setFolded(ctx context.Context, tx *txn, p topology.Place, ids, folded []string) error {
	return tx.exec(ctx, `UPDATE users SET folded = wanted.folded FROM unnest(CAST($3 AS TEXT[]), CAST($4 AS TEXT[])) AS wanted (id, folded)
		WHERE workspace = $1 AND generation = $2 AND users.id = wanted.id AND users.id BETWEEN $5 AND $6`,
		p.Workspace, p.Generation, ids, folded, slices.Min(ids), slices.Max(ids))
}
