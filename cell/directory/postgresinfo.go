package directory

import (
	"context"
	"database/sql"
	"maps"
	"slices"
)

// serverInfo holds the server settings and schema as found before any migration.
type serverInfo struct {
	schemaState

	encoding, schema        string // schema is empty if it does not exist
	serverVersion, maxConns int
	synchronous, fsync      string
	mayUse, mayCreate       bool
	columns                 map[string]map[string]string // type and collation, by table and column name
	denied                  []string                     // tables on which the role lacks read or write privileges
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
	for table, version := range map[string]*int64{"goose_db_version": &s.version, additionsTable: &s.additions} {
		if s.columns[table] == nil || slices.Contains(s.denied, table) {
			continue
		}
		if err := db.QueryRowContext(ctx, `SELECT COALESCE(MAX(version_id), 0) FROM `+table+` WHERE is_applied`).Scan(version); err != nil {
			return s, err
		}
	}
	return s, nil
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
	want := latestSchema()
	s.columns = map[string]map[string]string{}
	for _, c := range cs {
		if want[c.table] == nil && c.table != "goose_db_version" && c.table != additionsTable {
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
	case s.version > SchemaVersion():
		add("schema version %d is from a newer Parley, and this build supports up to %d; upgrade Parley", s.version, SchemaVersion())
	case s.outdated() && !s.mayCreate:
		add("permission denied to create tables in schema %s; GRANT CREATE ON SCHEMA %s to the role", c.Schema, c.Schema)
	case s.version == 0:
		for _, t := range slices.Sorted(maps.Keys(latestSchema())) {
			if s.columns[t] != nil {
				add("table %s.%s exists but was not created by Parley; use a dedicated database or schema for the directory", c.Schema, t)
			}
		}
	case !s.outdated():
		out = append(out, c.checkColumns(s, fault)...)
	}
	return out
}

func (c Config) checkColumns(s serverInfo, fault func(string, ...any) error) (out []error) {
	want := latestSchema()
	for _, t := range slices.Sorted(maps.Keys(want)) {
		if s.columns[t] == nil {
			out = append(out, fault("the table %s.%s is missing; restore the database from a backup", c.Schema, t))
			continue
		}
		for _, column := range want[t] {
			name, kind := column.name, column.kind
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
