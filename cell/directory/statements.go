package directory

import (
	"context"
	"database/sql"
	"sync"
)

// stmtCache is a connection pool that caches prepared statements. SQLite takes longer to parse a
// query than to run it, and hundreds of sessions that open concurrently run the same few queries.
type stmtCache struct {
	*sql.DB

	stmts sync.Map // query text to *sql.Stmt
}

// maxCachedArgs is the largest argument count of a cached query. Queries over lists have different
// text for each list length.
const maxCachedArgs = 8

// QueryContext implements querier.
func (s *stmtCache) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if len(args) > maxCachedArgs {
		return s.DB.QueryContext(ctx, query, args...)
	}
	st, err := s.prepared(ctx, query) //nolint:sqlclosecheck // the statement is cached
	if err != nil {
		return nil, err
	}
	return st.QueryContext(ctx, args...)
}

// prepared returns the cached prepared statement for query, preparing it on first use. It stays
// open until the pool closes.
func (s *stmtCache) prepared(ctx context.Context, query string) (*sql.Stmt, error) {
	if st, ok := s.stmts.Load(query); ok {
		return st.(*sql.Stmt), nil //nolint:forcetypeassert // the map holds only *sql.Stmt
	}
	st, err := s.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	existing, loaded := s.stmts.LoadOrStore(query, st)
	if loaded {
		return existing.(*sql.Stmt), st.Close() //nolint:forcetypeassert,sqlclosecheck // another goroutine stored its *sql.Stmt first
	}
	return st, nil
}
