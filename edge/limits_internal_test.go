package edge

import (
	"net/http"
	"net/http/httptest"
	"strconv"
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
			lookupLimiter: newRateLimiter[topology.WorkspaceID](suspectLookupsPerS, suspectLookupsPerS), rates: newRequestRates(newMetrics(nil)),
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

func TestRequestRates_EveryCallerCountsAgainstTheWorkspace(t *testing.T) {
	l, now := newRequestRates(newMetrics(nil)), time.Now()
	drain := func(consume func() error) (n int) {
		for ; n <= workspaceRequestsBurst && consume() == nil; n++ {
		}
		return n
	}
	asUser := func(ws topology.WorkspaceID, u topology.UserID) int {
		return drain(func() error { return l.consume(userKey{ws, u}, now) })
	}
	service, user, withoutCredential, members := asUser("W1", ""), asUser("W1", "U"), 0, 0
	if service != serviceRequestsBurst || user != requestsBurst {
		t.Errorf("service tokens made %d requests, and a user %d", service, user)
	}
	for i := range 10 {
		withoutCredential += drain(func() error { return l.consumeAnonymous(addressKey{"W1", strconv.Itoa(i)}, now) })
	}
	for i := range 100 {
		members += asUser("W1", topology.UserID(strconv.Itoa(i)))
	}
	if withoutCredential == 0 || members < workspaceRequestsBurst/2-1 || service+user+withoutCredential+members != workspaceRequestsBurst {
		t.Errorf("%d requests without a credential left %d for members", withoutCredential, members)
	}
	if n := asUser("W2", "U"); n != requestsBurst {
		t.Errorf("a user of another workspace made %d requests", n)
	}
}

func TestSocketShares(t *testing.T) {
	const limit = 50_000
	open := func(s *socketShares, ws topology.WorkspaceID, prefix string, users, each int) (n int) {
		for range each {
			for u := range users {
				if s.acquire(userKey{ws, topology.UserID(prefix + strconv.Itoa(u))}) == nil {
					n++
				}
			}
		}
		return n
	}
	s := newSocketShares(limit)
	if n := open(s, "W1", "greedy", 50, socketsPerUser); n != limit*9/10 {
		t.Errorf("50 users opened %d sockets", n)
	}
	if same, other := open(s, "W1", "U", 100, 3), open(s, "W2", "U", 100, 3); same != 300 || other != 300 {
		t.Errorf("other users then opened %d of 300 sockets, and another workspace %d", same, other)
	}
	open(s, "W1", "many", limit, 1)
	if n := open(s, "W3", "U", 2000, 1); n != limit/50 {
		t.Errorf("a workspace with many users left %d sockets for a new one", n)
	}
	s.release(userKey{"W3", "U0"})
	if n := open(s, "W3", "U", 1, 2); n != 1 {
		t.Errorf("%d sockets replaced one that had closed", n)
	}
	if n := open(newSocketShares(limit), "W1", "U", limit/2, 3); n != limit {
		t.Errorf("the only workspace opened %d sockets", n)
	}
}

func BenchmarkRequestRates(b *testing.B) {
	l, now := newRequestRates(newMetrics(nil)), time.Now()
	for b.Loop() {
		now = now.Add(time.Second / requestsPerS)
		if err := l.consume(userKey{"W1", "U1"}, now); err != nil {
			b.Fatal(err)
		}
	}
}
