package directory

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
)

// serverInfo holds the server settings and schema as found before any migration.
type serverInfo struct {
	encoding, schema        string // schema is empty if it does not exist
	serverVersion, maxConns int
	synchronous, fsync      string
	mayUse, mayCreate       bool
	version                 int64
	columns                 map[string]map[string]string // type and collation, by table and column name
	denied                  []string                     // tables on which the role lacks read or write privileges
}

// expectedTables returns the columns of each table in the latest schema, with information_schema
// type names.
func expectedTables() map[string]string {
	return map[string]string{
		"workspaces":     "id text, epoch bigint, generation bigint, state text, slug text, name text, last_move text, changed bigint",
		"users":          "workspace text, generation bigint, id text, name text, display_name text, admin integer, urev bigint, folded text",
		"user_prefixes":  "workspace text, generation bigint, prefix text, name text",
		"origins":        "workspace text, generation bigint, origin text, person text",
		"addresses":      "workspace text, generation bigint, address text, person text",
		"channels":       "workspace text, generation bigint, id text, number bigint, name text, topic text, private integer, importing integer, import_digest text, created_by text, created_ts bigint, members bigint, origin text",
		"members":        "workspace text, generation bigint, channel text, member text, joined_seq bigint, joined_rev bigint",
		"outbox":         "id bigint, workspace text, generation bigint, channel text, kind bigint, author text, subjects text, at bigint, at_rev bigint",
		"copied_outbox":  "workspace text, generation bigint, id bigint, channel text, kind bigint, subjects text, log_key text",
		"user_changes":   "workspace text, generation bigint, member text, urev bigint, kind text, channel text, author text, at bigint, entry bigint",
		"row_changes":    "workspace text, generation bigint, name text, row_key text, writes bigint",
		"settings":       "workspace text, generation bigint, name text, channel text, value text",
		"files":          "workspace text, generation bigint, id text, state text, owner text, ts bigint, size bigint, channel text, message text, due bigint",
		"file_chunks":    "workspace text, generation bigint, file text, start bigint, size bigint, blob_name text, crc bigint, stored integer",
		"file_usage":     "workspace text, generation bigint, name text, bytes bigint",
		"audit_log":      "workspace text, generation bigint, id bigint, ts bigint, actor text, action text, target text",
		"accounts":       "workspace text, generation bigint, person text, password text, totp_secret text, totp_pending text, totp_step bigint",
		"auth_tokens":    "workspace text, generation bigint, hash text, kind text, person text, totp_secret text, email text",
		"auth_attempts":  "workspace text, generation bigint, subject text, address text, attempts bigint, until bigint",
		"invitations":    "workspace text, generation bigint, id text, hash text, email text, role text, channels text",
		"sso_providers":  "workspace text, generation bigint, name text, issuer text, client_id text, client_secret text, label text",
		"sso_identities": "workspace text, generation bigint, issuer text, subject text, person text",
		"bots":           "workspace text, generation bigint, id text, scopes text, token_hash text, app_hash text, created_by text",
		"webhooks":       "workspace text, generation bigint, id text, bot text, channel text, locked integer, hash text",
		"bot_tickets":    "workspace text, generation bigint, hash text, bot text, app text, socket text, expires bigint",
		"bot_sockets":    "workspace text, generation bigint, bot text, edge text, sockets bigint, expires bigint",
		"bot_leases":     "workspace text, generation bigint, bot text, edge text, expires bigint, progress text",
		"bot_commands":   "workspace text, generation bigint, name text, bot text, description text, usage_hint text",
		"command_runs":   "workspace text, generation bigint, id text, bot text, person text, channel text, thread_root text",
		"counters":       "name text, value bigint",
		"leases":         "name text, holder text, until bigint",
		"links":          "workspace text, generation bigint, hash text, person text, signin text, until bigint",
		"signins":        "workspace text, generation bigint, id text, person text, hash text, device text, since bigint, seen bigint, until bigint, ended bigint",
		"signin_keys":    "workspace text, generation bigint, signin text, hash text, until bigint",
		"purges":         "entry bigint, workspace text, generation bigint, channel text, author text, since bigint, looks bigint, due bigint",
	}
}

// loadServerInfo reads everything from one snapshot. Another process may be creating the tables,
// and the schema version must be consistent with the columns.
func (c Config) loadServerInfo(ctx context.Context, pool *sql.DB) (s serverInfo, err error) {
	db, err := pool.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return s, err
	}
	defer func() { _ = db.Rollback() }() // the transaction is read-only
	err = db.QueryRowContext(ctx, `SELECT current_setting('server_version_num')::int, current_setting('server_encoding'),
		current_setting('synchronous_commit'), current_setting('fsync'),
		current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
		COALESCE((SELECT nspname FROM pg_namespace WHERE nspname = $1), '')`, c.Schema).
		Scan(&s.serverVersion, &s.encoding, &s.synchronous, &s.fsync, &s.maxConns, &s.schema)
	if err != nil || s.schema == "" {
		return s, err
	}
	err = db.QueryRowContext(ctx, `SELECT has_schema_privilege(n.oid, 'USAGE'), has_schema_privilege(n.oid, 'CREATE')
		FROM pg_namespace n WHERE nspname = $1`, c.Schema).Scan(&s.mayUse, &s.mayCreate)
	if err != nil || !s.mayUse {
		return s, err
	}
	if err := s.readColumns(ctx, db); err != nil {
		return s, err
	}
	if s.columns["goose_db_version"] == nil || slices.Contains(s.denied, "goose_db_version") {
		return s, nil
	}
	err = db.QueryRowContext(ctx, `SELECT COALESCE(MAX(version_id), 0) FROM goose_db_version WHERE is_applied`).Scan(&s.version)
	return s, err
}

// readColumns queries the system catalog, which also lists tables that the role cannot read.
func (s *serverInfo) readColumns(ctx context.Context, db *sql.Tx) error {
	type column struct {
		table, name, kind string
		allowed           bool
	}
	scan := func(row scanner) (c column, err error) {
		err = row.Scan(&c.table, &c.name, &c.kind, &c.allowed)
		return c, err
	}
	cs, err := queryRows(ctx, db, scan, `SELECT t.relname, a.attname, format_type(a.atttypid, a.atttypmod) || CASE
			WHEN a.attcollation <> 0 AND o.collname <> 'C' AND t.relname <> 'goose_db_version' THEN ' collated ' || o.collname ELSE '' END,
			has_table_privilege(t.oid, 'SELECT') AND has_table_privilege(t.oid, 'INSERT')
			AND has_table_privilege(t.oid, 'UPDATE') AND has_table_privilege(t.oid, 'DELETE')
		FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace
		JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
		LEFT JOIN pg_collation o ON o.oid = a.attcollation
		WHERE n.nspname = $1 AND t.relkind IN ('r', 'p', 'v', 'f', 'm')`, s.schema)
	if err != nil {
		return err
	}
	want := expectedTables()
	s.columns = map[string]map[string]string{}
	for _, c := range cs {
		if want[c.table] == "" && c.table != "goose_db_version" {
			continue
		}
		if s.columns[c.table] == nil {
			s.columns[c.table] = map[string]string{}
			if !c.allowed {
				s.denied = append(s.denied, c.table)
			}
		}
		s.columns[c.table][c.name] = c.kind
	}
	return nil
}

// checkServer returns the problems with the server's settings.
func (c Config) checkServer(s serverInfo, fault func(string, ...any) error) (out []error) {
	check := func(ok bool, format string, args ...any) {
		if !ok {
			out = append(out, fault(format, args...))
		}
	}
	check(s.serverVersion >= minPostgresVersion, "the server is version %d; 14 or later is required", s.serverVersion/10_000)
	check(s.encoding == "UTF8", "the database's encoding is %s; create it with ENCODING 'UTF8'", s.encoding)
	check(s.synchronous != "off", "synchronous_commit is off, so a crash can lose acknowledged writes; set it to on")
	check(s.fsync == "on", "fsync is off, so a crash can destroy the database; set it to on")
	check(s.maxConns > c.MaxConns, "the server allows only %d connections in total; lower the per-process max_conns (%d), or raise max_connections", s.maxConns, c.MaxConns)
	return out
}

// checkTables returns the problems with the schema and its tables.
func (c Config) checkTables(s serverInfo, fault func(string, ...any) error) (out []error) {
	add := func(format string, args ...any) { out = append(out, fault(format, args...)) }
	switch {
	case s.schema == "":
		add("schema %s does not exist; create it with CREATE SCHEMA", c.Schema)
		return out
	case !s.mayUse:
		add("permission denied for schema %s; GRANT USAGE, CREATE ON SCHEMA %s to the role", c.Schema, c.Schema)
		return out
	}
	for _, t := range s.denied {
		add("permission denied for table %s.%s; GRANT SELECT, INSERT, UPDATE, DELETE on it, or make the role its owner", c.Schema, t)
	}
	switch {
	case len(s.denied) > 0:
	case s.version > schemaVersion:
		add("schema version %d is from a newer Parley, and this build supports up to %d; upgrade Parley", s.version, schemaVersion)
	case s.version < schemaVersion && !s.mayCreate:
		add("permission denied to create tables in schema %s; GRANT CREATE ON SCHEMA %s to the role", c.Schema, c.Schema)
	case s.version == 0:
		for _, t := range slices.Sorted(maps.Keys(expectedTables())) {
			if s.columns[t] != nil {
				add("table %s.%s exists but was not created by Parley; use a dedicated database or schema for the directory", c.Schema, t)
			}
		}
	case s.version == schemaVersion:
		out = append(out, c.checkColumns(s, fault)...)
	}
	return out
}

func (c Config) checkColumns(s serverInfo, fault func(string, ...any) error) (out []error) {
	want := expectedTables()
	for _, t := range slices.Sorted(maps.Keys(want)) {
		if s.columns[t] == nil {
			out = append(out, fault("the table %s.%s is missing; restore the database from a backup", c.Schema, t))
			continue
		}
		for column := range strings.SplitSeq(want[t], ", ") {
			name, kind, _ := strings.Cut(column, " ")
			switch got := s.columns[t][name]; got {
			case kind:
			case "":
				out = append(out, fault("the table %s.%s has no column %s; restore the database from a backup", c.Schema, t, name))
			default:
				out = append(out, fault("the column %s of %s.%s is %s, not %s; it was altered outside Parley, so restore its type", name, c.Schema, t, got, kind))
			}
		}
	}
	return out
}
