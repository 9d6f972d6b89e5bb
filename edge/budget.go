package edge

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"parley/internal/problem"
	"parley/internal/topology"
)

// budgetTimeout is how long a file transfer waits for a slot or for memory.
const budgetTimeout = 10 * time.Second

// budget is a pool of units that file transfers share. A workspace's share is half of it.
type budget struct {
	units                 *semaphore.Weighted
	perUser, perWorkspace int

	mu          sync.Mutex
	byUser      map[userKey]int // units held or awaited
	byWorkspace map[topology.WorkspaceID]int
}

func newBudget(total, perUser int) *budget {
	return &budget{
		units: semaphore.NewWeighted(int64(total)), perUser: perUser, perWorkspace: total / 2,
		byUser: map[userKey]int{}, byWorkspace: map[topology.WorkspaceID]int{},
	}
}

// withinShare reports whether a user may take another unit. Concurrent callers can exceed a share
// slightly, but never the total.
func (b *budget) withinShare(user userKey) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byUser[user] < b.perUser && b.byWorkspace[user.workspace] < b.perWorkspace
}

// acquire waits for one unit, regardless of the user's share.
func (b *budget) acquire(ctx context.Context, user userKey) error {
	b.count(user, 1)
	ctx, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	if err := b.units.Acquire(ctx, 1); err != nil {
		b.count(user, -1)
		return &problem.Error{Kind: problem.Unavailable, Msg: "this edge is busy with other file transfers; try again", RetryAfter: 5 * time.Second, Cause: err}
	}
	return nil
}

// tryAcquire takes one unit if it is free and within the user's share.
func (b *budget) tryAcquire(user userKey) bool {
	if !b.withinShare(user) || !b.units.TryAcquire(1) {
		return false
	}
	b.count(user, 1)
	return true
}

func (b *budget) release(user userKey, n int) {
	b.units.Release(int64(n))
	b.count(user, -n)
}

func (b *budget) count(user userKey, delta int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byUser[user] += delta; b.byUser[user] == 0 {
		delete(b.byUser, user)
	}
	if b.byWorkspace[user.workspace] += delta; b.byWorkspace[user.workspace] == 0 {
		delete(b.byWorkspace, user.workspace)
	}
}
