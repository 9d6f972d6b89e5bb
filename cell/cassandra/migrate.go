package cassandra

import (
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"parley/internal/problem"
)

//go:embed migrations/*.cql
var migrations embed.FS

const (
	// schemaTimeout is how long a change of the schema may take: some two seconds a table
	// on three nodes. agreementWait is how long all are waited for to know of it: one
	// that is away never does, and hears of it when it comes back.
	schemaTimeout    = 30 * time.Second
	agreementTimeout = 10 * time.Second
	// lockTTL frees the lock of a process that died in a migration.
	lockTTL = 180
	// lockPollInterval is how long others wait between two looks at the lock.
	lockPollInterval = 500 * time.Millisecond
)

// step is one migration. Steps are never edited once released: their statements
// say IF NOT EXISTS, because one that was cut off is run again.
type step struct {
	number int
	name   string
	cql    []string
}

// steps are all that this release knows, rising from 1.
func steps() ([]step, error) {
	names, err := fs.Glob(migrations, "migrations/*.cql")
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	all := make([]step, len(names))
	for i, name := range names {
		b, err := migrations.ReadFile(name)
		if err != nil {
			return nil, err
		}
		all[i] = step{number: i + 1, name: strings.TrimSuffix(strings.TrimPrefix(name, "migrations/"), ".cql"), cql: splitStatements(string(b))}
		if !strings.HasPrefix(all[i].name, fmt.Sprintf("%04d_", i+1)) {
			return nil, problem.New(problem.Internal, "migration %s is not number %d", all[i].name, i+1)
		}
	}
	return all, nil
}

// splitStatements cuts a file: comments are whole lines, statements end with a line.
func splitStatements(file string) []string {
	var out []string
	var b strings.Builder
	for line := range strings.Lines(file) {
		if strings.HasPrefix(strings.TrimSpace(line), "--") {
			continue
		}
		b.WriteString(line)
		if s := strings.TrimSpace(b.String()); strings.HasSuffix(s, ";") {
			out = append(out, strings.TrimSuffix(s, ";"))
			b.Reset()
		}
	}
	return out
}

// migrate makes the keyspace and runs the steps that it lacks. Many processes may
// do it at once: one table, the lock, is made by each under the same id, so that
// two makings are one; everything else under the lock.
func migrate(ctx context.Context, cfg Config, o options, log *slog.Logger) error {
	all, err := steps()
	if err != nil {
		return err
	}
	if err := createKeyspace(ctx, cfg, o, log); err != nil {
		return err
	}
	var s *gocql.Session
	err = retryUntilAgreement(ctx, func() error { // another process may just have made the keyspace
		s, err = adminSession(ctx, cfg, o, log, cfg.Keyspace)
		return err
	})
	if err != nil {
		return err
	}
	defer s.Close()
	m := migrator{session: s, keyspace: cfg.Keyspace, log: log}
	have, err := m.version(ctx)
	if err != nil || have == len(all) {
		return err
	}
	if have > len(all) {
		return errSchemaTooNew(cfg.Keyspace, have, len(all))
	}
	unlock, err := m.lock(ctx, len(all))
	if err != nil || unlock == nil {
		return err
	}
	defer unlock()
	return m.run(ctx, all)
}

// adminSession is a session for changes of the schema.
func adminSession(ctx context.Context, cfg Config, o options, log *slog.Logger, keyspace string) (*gocql.Session, error) {
	cl, err := cfg.cluster(o, log, "")
	if err != nil {
		return nil, err
	}
	cl.Keyspace, cl.Timeout, cl.NumConns = keyspace, schemaTimeout, 1
	s, err := cfg.dial(ctx, cl)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "Cassandra: no session at %v to make the tables with", cfg.Hosts)
	}
	return s, nil
}

func createKeyspace(ctx context.Context, cfg Config, o options, log *slog.Logger) error {
	s, err := adminSession(ctx, cfg, o, log, "")
	if err != nil {
		return err
	}
	defer s.Close()
	var name string
	err = s.Query(`SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ?`, cfg.Keyspace).
		WithContext(ctx).Consistency(gocql.One).Scan(&name)
	if err == nil {
		return nil
	}
	if !errors.Is(err, gocql.ErrNotFound) {
		return readError(err)
	}
	cql := fmt.Sprintf(`CREATE KEYSPACE IF NOT EXISTS %s WITH replication = {'class': 'NetworkTopologyStrategy', '%s': %d} AND durable_writes = true`,
		cfg.Keyspace, strings.ReplaceAll(cfg.Datacenter, "'", "''"), cfg.Replication)
	log.Info("message store", "step", "make the keyspace")
	return schemaError(s.Query(cql).WithContext(ctx).Exec(), "keyspace "+cfg.Keyspace)
}

// migrator is a session with the keyspace, for its tables.
type migrator struct {
	session  *gocql.Session
	keyspace string
	log      *slog.Logger
}

// version is the last step that was run; 0 = none.
func (m migrator) version(ctx context.Context) (int, error) {
	var name string
	err := m.session.Query(`SELECT table_name FROM system_schema.tables WHERE keyspace_name = ? AND table_name = 'schema_version'`, m.keyspace).
		WithContext(ctx).Consistency(gocql.One).Scan(&name)
	if errors.Is(err, gocql.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, readError(err)
	}
	var have int
	err = retryUntilAgreement(ctx, func() error {
		have, err = readVersion(ctx, m.session, m.keyspace)
		return err
	})
	return have, err
}

// retryUntilAgreement does what fails as long as the nodes know other tables from each other, as
// they do while a process makes them, until it succeeds or has had its time.
func retryUntilAgreement(ctx context.Context, do func() error) error {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	for {
		err := do()
		if err == nil || errorCode(err) == gocql.ErrCodeUnauthorized || sleepJitter(ctx, lockPollInterval) != nil {
			return err
		}
	}
}

func readVersion(ctx context.Context, s *gocql.Session, keyspace string) (int, error) {
	rows := s.Query(`SELECT step FROM ` + keyspace + `.schema_version`).WithContext(ctx).Consistency(gocql.Quorum).Iter()
	have, n := 0, 0
	for rows.Scan(&n) {
		have = max(have, n)
	}
	return have, readError(rows.Close())
}

func errSchemaTooNew(keyspace string, have, supported int) error {
	return problem.New(problem.Unsupported,
		"Cassandra: keyspace %s has tables of version %d, this release knows up to %d: start the release that made them, or a later one", keyspace, have, supported)
}

// lock waits until no other process migrates. There is none to unlock when another one
// has run all steps meanwhile: it may have died, or been cut off, before it let go.
func (m migrator) lock(ctx context.Context, all int) (unlock func(), err error) {
	sum := sha256.Sum256([]byte("parley schema_lock " + m.keyspace))
	id, err := gocql.UUIDFromBytes(sum[:16])
	if err != nil {
		return nil, err
	}
	err = m.session.Query(fmt.Sprintf(`CREATE TABLE IF NOT EXISTS schema_lock (id int PRIMARY KEY, holder uuid) WITH id = %s AND gc_grace_seconds = 21600`, id)).
		WithContext(ctx).Exec()
	if err != nil {
		return nil, schemaError(err, "table schema_lock")
	}
	holder, err := gocql.RandomUUID()
	if err != nil {
		return nil, err
	}
	for tries := 0; ; tries++ {
		var n int
		var other gocql.UUID
		acquired, err := m.session.Query(`INSERT INTO schema_lock (id, holder) VALUES (1, ?) IF NOT EXISTS USING TTL ?`, holder, lockTTL).
			WithContext(ctx).ScanCAS(&n, &other)
		if acquired || err == nil && other == holder { // an answer was lost
			break
		}
		if errorCode(err) == gocql.ErrCodeUnauthorized {
			return nil, schemaError(err, "table schema_lock")
		}
		if tries == 0 {
			m.log.Info("message store", "step", "wait until another process has made the tables")
		}
		if have, err := readVersion(ctx, m.session, m.keyspace); err == nil && have == all {
			return nil, nil
		}
		if sleepJitter(ctx, lockPollInterval) != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "Cassandra: another process is making the tables of keyspace %s; try again", m.keyspace)
		}
	}
	return func() { // what fails here ends with the lock's time to live
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
		defer cancel()
		_, _ = m.session.Query(`DELETE FROM schema_lock WHERE id = 1 IF holder = ?`, holder).WithContext(ctx).ScanCAS(nil)
	}, nil
}

// run carries out the steps that are missing, and notes each when it is done.
func (m migrator) run(ctx context.Context, all []step) error {
	err := m.session.Query(`CREATE TABLE IF NOT EXISTS schema_version (step int PRIMARY KEY, name text, made timestamp)`).WithContext(ctx).Exec()
	if err != nil {
		return schemaError(err, "table schema_version")
	}
	have, err := m.version(ctx) // another process may have been first
	if err != nil {
		return err
	}
	if have > len(all) {
		return errSchemaTooNew(m.keyspace, have, len(all))
	}
	for _, s := range all[have:] {
		m.log.Info("message store", "step", "migration "+s.name)
		for _, cql := range s.cql {
			if err := m.session.Query(cql).WithContext(ctx).Exec(); err != nil {
				return schemaError(err, "migration "+s.name)
			}
		}
		err := m.session.Query(`INSERT INTO schema_version (step, name, made) VALUES (?, ?, toTimestamp(now()))`, s.number, s.name).
			WithContext(ctx).Exec()
		if err != nil {
			return schemaError(err, "migration "+s.name)
		}
	}
	return nil
}

// schemaError says what could not be made.
func schemaError(err error, what string) error {
	switch {
	case err == nil:
		return nil
	case errorCode(err) == gocql.ErrCodeUnauthorized:
		return problem.Wrap(err, problem.Denied, "Cassandra: the user may not make %s: grant CREATE, ALTER, SELECT and MODIFY, or have it made", what)
	case isRejected(err):
		return problem.Wrap(err, problem.Internal, "Cassandra: %s was refused: %s", what, err.Error())
	default:
		return problem.Wrap(err, problem.Unavailable, "Cassandra: %s could not be made", what)
	}
}
