package edge

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/regions"
)

type connectedTable struct{ *regions.Table }

func (connectedTable) Connected() bool { return true }

// An address over the failure limit cannot flood a cell with lookups or fill the edge with waiting
// requests, and its backlog in one workspace does not delay another.
func TestAdmitLookup_PacesAndBoundsSuspectLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := connectedTable{regions.NewTable("eu")}
		table.Prefer(topology.Route{Workspace: "W1", Cell: "eu-1", Epoch: 1})
		table.Prefer(topology.Route{Workspace: "W2", Cell: "eu-1", Epoch: 1})
		e := &Edge{
			routes: newRouteTable(table, nil), authLimiter: newRateLimiter[string](0.001, 1),
			lookupLimiter: newRateLimiter[topology.WorkspaceID](suspectLookupsPerS, suspectLookupsPerS),
		}
		r, began := httptest.NewRequest(http.MethodGet, "/", nil), time.Now()
		if err := e.authLimiter.consume(e.clientIP(r), began); err != nil {
			t.Fatal(err)
		}
		var admitted, refused atomic.Int64
		var all sync.WaitGroup
		for range 2000 {
			all.Go(func() {
				if err := e.admitLookup(r, "W1"); err == nil {
					admitted.Add(1)
				} else if problem.Is(err, problem.Exhausted) {
					refused.Add(1)
				}
			})
		}
		synctest.Wait()
		if admitted.Load() != 200 || refused.Load() < 800 || refused.Load() > 801 {
			t.Errorf("%d lookups were admitted and %d refused at once, want 200 and 800", admitted.Load(), refused.Load())
		}
		if err := e.admitLookup(r, "W2"); err != nil || time.Since(began) > 0 {
			t.Errorf("a lookup in another workspace took %v: %v", time.Since(began), err)
		}
		all.Wait()
		if took := time.Since(began); admitted.Load()+refused.Load() != 2000 || took.Round(time.Second) != suspectLookupWait {
			t.Errorf("%d lookups were admitted in %v", admitted.Load(), took)
		}
	})
}

func BenchmarkRateLimiter(b *testing.B) {
	l, now := newRateLimiter[userKey](requestsPerS, requestsBurst), time.Now()
	for b.Loop() {
		now = now.Add(time.Second / requestsPerS)
		if err := l.consume(userKey{"W1", "U1"}, now); err != nil {
			b.Fatal(err)
		}
	}
}
