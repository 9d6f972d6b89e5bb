//go:build engines

package directory_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"parley/cell/directory"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// queryRecorder keeps the statements that a directory sends.
type queryRecorder struct {
	mu      sync.Mutex
	queries []pgx.TraceQueryStartData
}

func (r *queryRecorder) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queries = append(r.queries, q)
	return ctx
}

func (*queryRecorder) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (r *queryRecorder) take() (queries []pgx.TraceQueryStartData) {
	r.mu.Lock()
	defer r.mu.Unlock()
	queries, r.queries = r.queries, nil
	return queries
}

// planNode is a node of the output of EXPLAIN (ANALYZE, FORMAT JSON).
type planNode struct {
	Rows     float64 `json:"Actual Rows"`
	Filtered float64 `json:"Rows Removed by Filter"`
	Loops    float64 `json:"Actual Loops"`
	Plans    []planNode
}

// mostRows returns the most rows that any node has handled.
func (n planNode) mostRows() float64 {
	most := (n.Rows + n.Filtered) * n.Loops
	for _, child := range n.Plans {
		most = max(most, child.mostRows())
	}
	return most
}

func TestPostgres_PagesReadFewRowsOfALargeWorkspace(t *testing.T) {
	const users, rowsMax = 6000, 500
	s, db := oldDatabase(t, releasedSchema, 50, append([]string{`TRUNCATE users, channels, members`}, skewedRows(users)...)...)
	d, recorder := s.open(t), &queryRecorder{}
	testutil.Must(t, d.Trace(s.cfg, recorder))
	s.exec(t, `ANALYZE`)
	for name, run := range pageOperations(t.Context(), d) {
		if results, err := run(); results == 0 || err != nil {
			t.Fatalf("%s: %d results, %v", name, results, err)
		}
		for _, q := range recorder.take() {
			if !strings.HasPrefix(q.SQL, "SELECT") && !strings.HasPrefix(q.SQL, "WITH RECURSIVE") {
				continue
			}
			args := slices.DeleteFunc(q.Args, func(a any) bool { _, option := a.(pgx.QueryResultFormatsByOID); return option })
			var text []byte
			var plans []struct{ Plan planNode }
			testutil.Must(t, db.QueryRowContext(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) `+q.SQL, args...).Scan(&text))
			testutil.Must(t, json.Unmarshal(text, &plans))
			if rows := plans[0].Plan.mostRows(); rows > rowsMax {
				t.Errorf("%s reads %.0f rows:\n%s", name, rows, q.SQL)
			}
		}
	}
	_, changed, err := d.SetRole(t.Context(), place, directory.RoleChange{User: "U2", Role: chat.RoleGuest, Channels: []topology.ChannelID{"C0"}, By: "U0"})
	if requests := len(recorder.take()); len(changed) != users-5 || requests > len(changed)/40 || err != nil {
		t.Errorf("leaving %d channels took %d requests, %v", len(changed), requests, err)
	}
}
