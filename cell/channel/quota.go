package channel

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"parley/internal/problem"
	"parley/internal/topology"
)

// quotas rate-limits posts per workspace, so that one busy workspace does not slow down the others.
type quotas struct {
	perS  float64 // 0 = no limit
	burst int

	mu       sync.Mutex
	limiters map[topology.WorkspaceID]*rate.Limiter
}

// maxLimiters limits the number of per-workspace rate limiters. At the limit, those with a full
// token bucket are evicted, which loses no state.
const maxLimiters = 10_000

func newQuotas(perS float64, burst int) *quotas {
	return &quotas{perS: perS, burst: burst, limiters: map[topology.WorkspaceID]*rate.Limiter{}}
}

// consume charges one post to the workspace's quota. It returns Exhausted if the rate limit is
// exceeded.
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
	return &problem.Error{Kind: problem.Exhausted, Msg: "the workspace has exceeded its rate limit for posts; try again shortly", RetryAfter: wait}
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

// evictIdle removes the limiters with a full token bucket, or all limiters if none is full.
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
