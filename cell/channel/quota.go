package channel

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"parley/internal/problem"
	"parley/internal/topology"
)

// quotas keeps how many posts each workspace may make, so that one that posts
// without measure is slowed down and its neighbours are not.
type quotas struct {
	perS  float64 // 0 = no limit
	burst int

	mu       sync.Mutex
	limiters map[topology.WorkspaceID]*rate.Limiter
}

// maxLimiters bounds the workspaces that are remembered. Beyond it those that have
// their whole burst again, which says all there is to know of them, are forgotten.
const maxLimiters = 10_000

func newQuotas(perS float64, burst int) *quotas {
	return &quotas{perS: perS, burst: burst, limiters: map[topology.WorkspaceID]*rate.Limiter{}}
}

// consume takes one post off the workspace's quota; kind Exhausted when none is left.
func (q *quotas) consume(ws topology.WorkspaceID, now time.Time) error {
	if q.perS == 0 {
		return nil
	}
	r := q.limiter(ws, now).ReserveN(now, 1)
	wait := r.DelayFrom(now)
	if wait == 0 {
		return nil
	}
	r.CancelAt(now)
	return &problem.Error{Kind: problem.Exhausted, Msg: "the workspace posts more than its quota allows; try again a little later", RetryAfter: wait}
}

func (q *quotas) limiter(ws topology.WorkspaceID, now time.Time) *rate.Limiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.limiters[ws]
	if l == nil {
		if len(q.limiters) >= maxLimiters {
			q.evictIdle(now)
		}
		l = rate.NewLimiter(rate.Limit(q.perS), q.burst)
		q.limiters[ws] = l
	}
	return l
}

// evictIdle forgets those that are at rest, or all, should none be.
func (q *quotas) evictIdle(now time.Time) {
	for ws, l := range q.limiters {
		if l.TokensAt(now) >= float64(q.burst) {
			delete(q.limiters, ws)
		}
	}
	if len(q.limiters) >= maxLimiters {
		clear(q.limiters)
	}
}
