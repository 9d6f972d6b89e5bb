package directory

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"parley/internal/problem"
)

// collateC makes Postgres order and compare text as SQLite does, whatever the
// database's own collation is.
var collateC = strings.NewReplacer(" TEXT ", ` TEXT COLLATE "C" `) //nolint:gochecknoglobals // a constant table

const (
	// migrateTimeout bounds the wait for another process's migration, and for one's own.
	migrateTimeout = 5 * time.Minute
	// connMaxLifetime ends a connection, so that a server's memory for it is given back,
	// and that a new address of the server is found.
	connMaxLifetime = 30 * time.Minute
)

// OpenPostgres opens the directory in a Postgres database. It refuses what Check
// does, makes or changes the tables if they are behind, and serves until Close.
func OpenPostgres(ctx context.Context, cfg Config, now func() time.Time, log *slog.Logger) (*Directory, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	cc, err := cfg.connConfig()
	if err != nil {
		return nil, err
	}
	if err := cfg.migrate(ctx, cc, log); err != nil {
		return nil, err
	}
	// What waits for a lock must not keep reads from a connection.
	d := &Directory{engine: postgres{}, write: newPool(cc, cfg.MaxConns/2), read: newPool(cc, cfg.MaxConns-cfg.MaxConns/2), now: now, log: log}
	d.initBatchers().queries = d.read // its driver keeps them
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
	if err := d.foldNames(ctx); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func newPool(cc *pgx.ConnConfig, conns int, opts ...stdlib.OptionOpenDB) *sql.DB {
	db := stdlib.OpenDB(*cc, opts...)
	db.SetMaxOpenConns(conns)
	db.SetMaxIdleConns(conns)
	db.SetConnMaxLifetime(connMaxLifetime)
	return db
}

// neverPing is for a connection whose every use is a look whether the server is there: a
// ping before it would double the time that takes, and so how old its answer is.
func neverPing(context.Context, stdlib.ShouldPingParams) bool { return false }

// closeIdle closes a pool's idle connections.
func closeIdle(db *sql.DB, conns int) {
	db.SetMaxIdleConns(-1)
	db.SetMaxIdleConns(conns)
}

// migrate checks the database and brings its tables up to date: one process at a
// time, without the limits that a call has.
func (c Config) migrate(ctx context.Context, cc *pgx.ConnConfig, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, migrateTimeout)
	defer cancel()
	own := cc.Copy()
	own.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if err := cc.AfterConnect(ctx, conn); err != nil {
			return err
		}
		return setSessionParams(map[string]string{"statement_timeout": ms(migrateTimeout), "lock_timeout": ms(migrateTimeout)})(ctx, conn)
	}
	db := newPool(own, minConns)      // goose's lock takes one
	defer func() { _ = db.Close() }() // nothing is under way
	version, err := c.inspect(ctx, db)
	if err != nil || version == schemaVersion {
		return err
	}
	locker, err := lock.NewPostgresSessionLocker()
	if err != nil {
		return err
	}
	log.Info("the directory's tables are brought up to date", "from", version, "to", schemaVersion)
	if err := migrate(ctx, goose.DialectPostgres, db, rewriteFS{migrations, collateC}, goose.WithSessionLocker(locker)); err != nil {
		return problem.Wrap(err, problem.Unavailable, "postgres %s: the tables can't be brought up to date", c.describe())
	}
	_, err = c.inspect(ctx, db)
	return err
}

// postgres is the engine.
type postgres struct{}

func (postgres) forUpdate() string { return ` FOR UPDATE` }

// inList joins: IN may compare all rows with all values, as lookedUp says.
func (postgres) inList(column, values string) (from, and string) {
	return ` FROM ` + valuesTable(values), ` AND ` + column + ` = wanted.column1`
}

// SQLSTATEs, and their classes, that are told apart.
const (
	stateUnique     = "23505"
	stateEncoding   = "22021" // not UTF-8, or a NUL
	stateTooLong    = "54000" // for an index
	stateSerialize  = "40001"
	stateDeadlock   = "40P01"
	stateCanceled   = "57014" // by statement_timeout
	stateLocked     = "55P03" // lock_timeout
	stateShutdown   = "57P01"
	stateCrash      = "57P02"
	stateStarting   = "57P03"
	stateIdle       = "25P03" // idle_in_transaction_session_timeout
	stateReadOnly   = "25006" // it has become a standby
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

// classify maps each SQLSTATE to a kind; what has none comes from the connection.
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
		return problem.Wrap(err, problem.Invalid, "a text can't be stored: it is too long, not valid UTF-8, or has a NUL")
	case state == stateFull:
		return errDiskFull(err)
	case state == stateCanceled, state == stateLocked, state == stateSerialize, state == stateDeadlock:
		return &problem.Error{Kind: problem.Unavailable, Msg: "the directory is busy; try again", RetryAfter: retryAfter, Cause: err}
	default:
		return classifyCommon(err)
	}
}

// isConnectionLost reports whether an error says that the server, or the way to it, is gone.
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

// undone: only the server's word that it rolled back says so.
func (postgres) rolledBack(err error) bool {
	switch sqlState(err) {
	case stateSerialize, stateDeadlock, stateUnique:
		return true
	default:
		return errors.Is(err, pgx.ErrTxCommitRollback)
	}
}

// again: a transaction that the server gave up in favour of another, or a
// connection that was found dead before anything went over it.
func (postgres) retryable(err error) bool {
	if isClassified(err) {
		return false
	}
	switch sqlState(err) {
	case stateSerialize, stateDeadlock:
		return true
	case stateShutdown: // this connection was ended; a new one may be had
		return true
	default:
		return pgconn.SafeToRetry(err)
	}
}
