package drill

import (
	"slices"
	"sync"
	"time"

	"parley/chaos/check"
)

// postTimer times the swarm's posts from when they are due. The history lacks the time in which a post waits behind its user's
// earlier ones, so it has only one slow post per user and stall.
type postTimer struct {
	mu  sync.Mutex
	all []check.TimedPost
}

// begin adds a post, which counts as slow unless acked is called in time.
func (t *postTimer) begin() (acked func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := len(t.all)
	t.all = append(t.all, check.TimedPost{Due: time.Now()})
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.all[i].Fast = time.Since(t.all[i].Due) < check.SlowPost
	}
}

func (t *postTimer) posts() []check.TimedPost {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.all)
}
