package directory

import (
	"context"
	"database/sql"
	"sync"
)

// stmtCache is a pool whose questions stay compiled: SQLite takes longer to read one than to
// answer it, and hundreds of sessions that open at once ask the same few.
type stmtCache struct {
	*sql.DB

	stmts sync.Map // text → *sql.Stmt
}

// maxCachedArgs is how many arguments a question may have to be kept: those of lists have a text for
// each length.
const maxCachedArgs = 8

// QueryContext implements querier.
func (s *stmtCache) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if len(args) > maxCachedArgs {
		return s.DB.QueryContext(ctx, query, args...)
	}
	st, err := s.prepared(ctx, query) //nolint:sqlclosecheck // it is kept
	if err != nil {
		return nil, err
	}
	return st.QueryContext(ctx, args...)
}

// prepared is a question's compiled form. The pool's end is its end.
func (s *stmtCache) prepared(ctx context.Context, query string) (*sql.Stmt, error) {
	if st, ok := s.stmts.Load(query); ok {
		return st.(*sql.Stmt), nil //nolint:forcetypeassert // nothing else is in it
	}
	st, err := s.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	existing, loaded := s.stmts.LoadOrStore(query, st)
	if loaded {
		return existing.(*sql.Stmt), st.Close() //nolint:forcetypeassert,sqlclosecheck // as above; somebody else was quicker
	}
	return st, nil
}
