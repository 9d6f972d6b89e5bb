package msglog

import (
	"context"
	"slices"
	"sync"

	"parley/internal/problem"
	"parley/internal/topology"
)

// confirmer coalesces fence reads. One read runs at a time and serves exactly the callers that
// joined before it started. It covers only their shards: reading all rows would be by far the most
// expensive read of a post, about ten times the cost of one row in Cassandra.
//
// A caller must not join a read in progress, which may have read the fence row before the caller's
// write finished (invariant 3 of Log). Callers perform the reads themselves, so there is no
// background goroutine to manage.
type confirmer struct {
	reading chan struct{} // capacity 1: held while reading

	mu   sync.Mutex
	next *round // the round that new callers join; nil if no caller is waiting
}

// round is one fence read, shared by the callers that joined it.
type round struct {
	shards []topology.Shard // distinct shards to read; owned by the leader once joining has ended
	done   chan struct{}    // closed after fences and err are set
	fences []Fence
	err    error
}

// readFences reads the fences of some shards.
type readFences func(ctx context.Context, shards ...topology.Shard) ([]Fence, error)

// fences returns the result of a read that started after this call. The result covers shard and
// possibly others. An error may come from the context of another caller that led the read, so the
// caller should retry while its own context is live.
func (c *confirmer) fences(ctx context.Context, shard topology.Shard, read readFences) ([]Fence, error) {
	r := c.join(shard)
	select {
	case <-r.done:
	case c.reading <- struct{}{}:
		c.lead(ctx, r, read)
		<-c.reading
	case <-ctx.Done():
		return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "timed out confirming shard ownership")
	}
	return r.fences, r.err
}

func (c *confirmer) join(shard topology.Shard) *round {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = &round{done: make(chan struct{})}
	}
	if !slices.Contains(c.next.shards, shard) {
		c.next.shards = append(c.next.shards, shard)
	}
	return c.next
}

// lead closes r to new callers and performs its read, unless another leader already has. The caller
// must hold c.reading. It then finds r either finished or still open, because a leader finishes its
// round before releasing c.reading.
func (c *confirmer) lead(ctx context.Context, r *round, read readFences) {
	c.mu.Lock()
	if c.next != r {
		c.mu.Unlock()
		return
	}
	c.next = nil
	c.mu.Unlock()
	r.fences, r.err = read(ctx, r.shards...)
	close(r.done)
}
