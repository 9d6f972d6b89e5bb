package directory

import (
	"context"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// batcher combines concurrent per-user lookups into one query. After a gateway failure or a move,
// hundreds of sessions open concurrently, and each runs the same query for its own user.
type batcher[V any] struct {
	load func(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]V, error)

	mu       sync.Mutex
	inFlight int               // number of running queries
	waiters  []*batchWaiter[V] // callers waiting for the next query
}

type batchWaiter[V any] struct {
	key  userKey
	v    V
	ok   bool
	err  error
	done chan struct{}
}

const (
	// maxInFlight is the number of concurrent queries beyond which callers are batched.
	maxInFlight = 2
	// maxBatchSize limits the number of IDs in one batched query.
	maxBatchSize = 64
	// batchTimeout limits a batched query, which can outlive its callers.
	batchTimeout = 10 * time.Second
)

// get returns the value for a user, from a query that starts after this call. ok is false if the
// query returns nothing for the user.
func (t *batcher[V]) get(ctx context.Context, p topology.Place, u topology.UserID) (v V, ok bool, err error) {
	t.mu.Lock()
	if t.inFlight < maxInFlight {
		t.inFlight++
		t.mu.Unlock()
		defer t.startNext(ctx)
		vs, err := t.load(ctx, p, []topology.UserID{u})
		v, ok = vs[u]
		return v, ok, err
	}
	q := &batchWaiter[V]{key: userKey{p, u}, done: make(chan struct{})}
	t.waiters = append(t.waiters, q)
	t.mu.Unlock()
	select {
	case <-q.done:
		return q.v, q.ok, q.err
	case <-ctx.Done():
		return v, false, problem.Wrap(ctx.Err(), problem.Unavailable, "the request timed out or was canceled; try again")
	}
}

// startNext starts a query for the next batch of waiters, or releases the query slot if there are
// none.
func (t *batcher[V]) startNext(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiters) == 0 {
		t.inFlight--
		return
	}
	p := t.waiters[0].key.Place
	var batch, remaining []*batchWaiter[V]
	for _, q := range t.waiters {
		if len(batch) < maxBatchSize && q.key.Place == p {
			batch = append(batch, q)
		} else {
			remaining = append(remaining, q)
		}
	}
	t.waiters = remaining
	go t.runBatch(context.WithoutCancel(ctx), p, batch) // exits within batchTimeout
}

func (t *batcher[V]) runBatch(ctx context.Context, p topology.Place, qs []*batchWaiter[V]) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	defer t.startNext(ctx)
	us, seen := make([]topology.UserID, 0, len(qs)), map[topology.UserID]bool{}
	for _, q := range qs {
		if u := q.key.user; !seen[u] {
			seen[u] = true
			us = append(us, u)
		}
	}
	vs, err := t.load(ctx, p, us)
	for _, q := range qs {
		q.v, q.ok = vs[q.key.user]
		q.err = err
		close(q.done)
	}
}
