package directory

import (
	"context"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// When a gateway ends, or a workspace comes from another cell, hundreds of sessions open at once,
// and each asks the same of its own user. together has the engine asked once for many of them.
type batcher[V any] struct {
	load func(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]V, error)

	mu       sync.Mutex
	inFlight int               // questions
	waiters  []*batchWaiter[V] // who came since
}

type batchWaiter[V any] struct {
	key  userKey
	v    V
	ok   bool
	err  error
	done chan struct{}
}

const (
	// maxInFlight is how many are under way before others wait and go together.
	maxInFlight = 2
	// maxBatchSize is how many users one question is about.
	maxBatchSize = 64
	// batchTimeout bounds it: whoever asked may have gone.
	batchTimeout = 10 * time.Second
)

// get answers for a user, by a question that begins after this call; ok is false if there is no
// answer.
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
		return v, false, problem.Wrap(ctx.Err(), problem.Unavailable, "the request took too long; try again")
	}
}

// startNext has those who wait asked for, or ends a question.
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
	go t.runBatch(context.WithoutCancel(ctx), p, batch) // ends within togetherMax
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
