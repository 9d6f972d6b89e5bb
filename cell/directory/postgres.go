package directory

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"parley/internal/problem"
)

// collateC makes Postgres sort and compare text bytewise like SQLite, regardless of the database's
// collation. It also removes a table option that only SQLite has.
var collateC = strings.NewReplacer(" TEXT ", ` TEXT COLLATE "C" `, " WITHOUT ROWID", "") //nolint:gochecknoglobals // a constant table

const (
	// connMaxLifetime recycles connections, which frees their server memory and picks up a change
	// of the server's address.
	connMaxLifetime = 30 * time.Minute
)

// OpenPostgres opens the directory in a Postgres database. It runs the same checks as Check, then
// creates or migrates the tables as needed. The caller must call Close.
func OpenPostgres(ctx context.Context, cfg Config, now func() time.Time, log *slog.Logger) (*Directory, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	cc, err := cfg.connector(log)
	if err != nil {
		return nil, err
	}
	if err := cfg.migrateSchema(ctx, cc, log); err != nil {
		return nil, err
	}
	// Use separate pools, so that writes waiting for a lock cannot starve reads.
	d := &Directory{engine: postgres{}, write: newPool(cc, cfg.MaxConns/2), read: newPool(cc, cfg.MaxConns-cfg.MaxConns/2), now: now, log: log}
	d.initCoalescers()
	d.watcher = &watcher{
		db: newPool(cc, 1, stdlib.OptionShouldPing(neverPing)), callTimeout: cfg.CallMax, pollTimeout: cfg.AwayAfter, staleTTL: cfg.StaleMax, now: now, log: log,
		closeIdle: func() {
			closeIdle(d.write, cfg.MaxConns/2)
			closeIdle(d.read, cfg.MaxConns-cfg.MaxConns/2)
		},
	}
	if err := d.watcher.start(ctx); err != nil {
		return nil, errors.Join(postgres{}.classify(err), d.watcher.db.Close(), d.read.Close(), d.write.Close())
	}
	if err := d.backfillNames(ctx); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.CallMax)
	defer cancel()
	warnings, _ := replicationWarnings(ctx, d.read) // a provider may deny access to the views
	for _, warning := range warnings {
		log.Warn("the directory database can lose acknowledged changes", "reason", warning)
	}
	return d, nil
}

func newPool(cc connector, conns int, opts ...stdlib.OptionOpenDB) *sql.DB {
	db := stdlib.OpenDB(*cc.ConnConfig, append(opts, stdlib.OptionBeforeConnect(cc.addCredentials))...)
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	db.SetConnMaxLifetime(connMaxLifetime)
	return db
}

// neverPing disables the ping before each use of the watcher's connection. Every poll is already a
// health check, and a ping would double its latency and so the staleness of its result.
func neverPing(context.Context, stdlib.ShouldPingParams) bool { return false }

// closeIdle closes a pool's idle connections.
func closeIdle(db *sql.DB, conns int) {
	db.SetMaxIdleConns(-1)
	db.SetMaxIdleConns(conns)
}

// postgres implements engine for Postgres.
type postgres struct{}

func (postgres) forUpdate() string { return ` FOR UPDATE` }

// inList uses a join, because IN may compare every row with every value; see lookupClause.
func (postgres) inList(column, values string) (from, and string) {
	return ` FROM ` + valuesTable(values), ` AND ` + column + ` = wanted.column1`
}

// The SQLSTATE codes and classes that get special handling.
const (
	stateUnique     = "23505"
	stateEncoding   = "22021" // not UTF-8, or a NUL
	stateTooLong    = "54000" // value too long for an index
	stateSerialize  = "40001"
	stateDeadlock   = "40P01"
	stateCanceled   = "57014" // by statement_timeout
	stateLocked     = "55P03" // lock_timeout
	stateShutdown   = "57P01"
	stateCrash      = "57P02"
	stateStarting   = "57P03"
	stateIdle       = "25P03" // idle_in_transaction_session_timeout
	stateReadOnly   = "25006" // the server has become a standby
	stateFull       = "53100"
	stateManyConns  = "53300"
	classConnection = "08"
)

func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// classify maps SQLSTATE codes to problem kinds. An error without a code is a connection error.
func (postgres) classify(err error) error {
	if err == nil || isClassified(err) {
		return err
	}
	switch state := sqlState(err); {
	case isConnectionLost(err):
		return unreachable(err)
	case state == stateUnique:
		return errDuplicate(err)
	case state == stateEncoding, state == stateTooLong:
		return problem.Wrap(err, problem.Invalid, "cannot store text that is too long, is not valid UTF-8 or contains NUL")
	case state == stateFull:
		return errDiskFull(err)
	case state == stateCanceled, state == stateLocked, state == stateSerialize, state == stateDeadlock:
		return &problem.Error{Kind: problem.Unavailable, Msg: "the directory database is busy; try again", RetryAfter: retryAfter, Cause: err}
	default:
		return classifyCommon(err)
	}
}

// isConnectionLost reports whether err means that the server is down or unreachable.
func isConnectionLost(err error) bool {
	if _, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		return true
	}
	switch state := sqlState(err); {
	case state == "":
		return !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, sql.ErrNoRows)
	case strings.HasPrefix(state, classConnection):
		return true
	default:
		switch state {
		case stateShutdown, stateCrash, stateStarting, stateIdle, stateReadOnly, stateManyConns:
			return true
		}
		return false
	}
}

func (postgres) beforeCommit() {}

// rolledBack returns true only if the server reported a rollback.
func (postgres) rolledBack(err error) bool {
	switch sqlState(err) {
	case stateSerialize, stateDeadlock, stateUnique:
		return true
	default:
		return errors.Is(err, pgx.ErrTxCommitRollback)
	}
}

// retryable returns true if the server aborted the transaction in favour of another, or if the
// connection failed before anything was sent.
func (postgres) retryable(err error) bool {
	if isClassified(err) {
		return false
	}
	switch sqlState(err) {
	case stateSerialize, stateDeadlock:
		return true
	case stateShutdown: // this connection was terminated; a new one may succeed
		return true
	default:
		return pgconn.SafeToRetry(err)
	}
}

// joinByKey uses an ordered seek, which only the column's own index can serve without sorting. For
// an equality condition in a workspace that has no statistics yet, as after an import or a move,
// the planner may scan the whole workspace through another index.
func (postgres) joinByKey(table, column, value string) string {
	return ` CROSS JOIN LATERAL (SELECT * FROM ` + table + ` WHERE workspace = $1 AND generation = $2 AND ` + column + ` >= ` + value +
		` ORDER BY ` + column + ` LIMIT 2) AS ` + table + ` WHERE ` + column + ` = ` + value
}

// selectByKeys uses one term per key, because a join may scan the workspace; see lookupClause.
func (postgres) selectByKeys(t table, keys []string) string {
	term := `SELECT * FROM ` + t.name + ` WHERE workspace = $1 AND generation = $2 AND (` + t.key + `) = (`
	return term + strings.Join(keys, `) UNION ALL `+term) + `)`
}
