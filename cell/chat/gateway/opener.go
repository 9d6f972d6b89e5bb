package gateway

import (
	"context"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
)

const (
	// openBatchMax is the most sessions whose data is loaded together.
	openBatchMax = 128
	// A worker continues after these times, so that a blocked session or a shard without an owner does not delay the others.
	turnTimeout, followTimeout = 5 * time.Millisecond, time.Second
)

// opener opens sessions in bulk where that is bound by the CPU, as it is with embedded stores. A worker loads
// the data of a batch, and then runs one session at a time, so that posts do not queue behind hundreds of them.
type opener struct {
	maxWorkers int // 0 runs all sessions concurrently
	dir        Directory
	tasks      *taskGroup
	accounts   *accountChecker
	followers  *followerSet
	run        func(openRequest)

	mu      sync.Mutex
	queue   []openRequest // bounded by the session limit
	workers int
}

// openRequest is a session that is about to open.
type openRequest struct {
	*session

	endUrgent func()
	endTurn   func() // lets the worker continue; idempotent
	// account was read when accountChecker.version was accountVersion. It is nil unless it was preloaded.
	account        *directory.User
	accountPlace   topology.Place
	accountVersion uint64
}

func (o *opener) add(r openRequest) {
	if o.maxWorkers == 0 {
		r.endTurn = func() {}
		o.tasks.Go(func(context.Context) { o.run(r) })
		return
	}
	o.mu.Lock()
	o.queue = append(o.queue, r)
	start := o.workers < o.maxWorkers
	if start {
		o.workers++
	}
	o.mu.Unlock()
	if start {
		o.tasks.Go(o.work)
	}
}

// take removes the next batch. If it is empty, the worker must return.
func (o *opener) take() []openRequest {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := min(len(o.queue), openBatchMax)
	batch := o.queue[:n:n]
	if o.queue = o.queue[n:]; n == 0 {
		o.queue = nil
		o.workers--
	}
	return batch
}

func (o *opener) work(ctx context.Context) {
	timeout := time.NewTimer(turnTimeout)
	defer timeout.Stop()
	for batch := o.take(); len(batch) > 0; batch = o.take() {
		if len(batch) > 1 {
			o.preload(ctx, batch)
		}
		for _, r := range batch {
			ended := make(chan struct{})
			r.endTurn = sync.OnceFunc(func() { close(ended) })
			o.tasks.Go(func(context.Context) { o.run(r) })
			timeout.Reset(turnTimeout)
			select {
			case <-ended:
			case <-timeout.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// preload reads the accounts of a batch, and caches its channel lists and the heads of its channels. After a failure,
// each session reads what it needs, which costs more, so a slow query may finish.
func (o *opener) preload(ctx context.Context, batch []openRequest) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	users := map[topology.WorkspaceID][]topology.UserID{}
	for _, r := range batch {
		users[r.open.Workspace] = append(users[r.open.Workspace], r.open.User)
	}
	for ws, us := range users {
		version := o.accounts.version.Load()
		w, err := o.dir.Workspace(ctx, ws)
		if err != nil || !w.Open() {
			continue
		}
		accounts, channels, err := o.dir.PreloadSessions(ctx, w.Place(), us)
		if err != nil {
			continue
		}
		for i := range batch {
			if account, ok := accounts[batch[i].open.User]; ok && batch[i].open.Workspace == ws {
				batch[i].account, batch[i].accountPlace, batch[i].accountVersion = &account, w.Place(), version
			}
		}
		refs := make([]topology.ChannelRef, len(channels))
		for i, ch := range channels {
			refs[i] = topology.ChannelRef{Place: w.Place(), Channel: ch}
		}
		o.followers.warm(ctx, refs)
	}
}

// warm loads the heads of channels that sessions are about to follow. It waits for at most followTimeout.
func (r *followerSet) warm(ctx context.Context, refs []topology.ChannelRef) {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	fs, _ := r.follow(ctx, refs) // nil after an error
	releaseAll(fs)               // they stay for followerIdleTTL
}
