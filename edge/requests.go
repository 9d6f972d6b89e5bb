package edge

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/server/tracing"
	"parley/internal/wire/frame"
)

// pendingBytesMax limits the total text size of a session's unacknowledged posts.
const pendingBytesMax = 1 << 20

// pendingCounts counts the pending requests of all sessions, and the posts among them. Batching delays apply only when
// there are many.
type pendingCounts struct{ requests, posts atomic.Int64 }

func (c *pendingCounts) add(r *pendingRequest, n int64) {
	if c.requests.Add(n); r.isPost() {
		c.posts.Add(n)
	}
}

// requestQueue holds a session's requests until their responses arrive. The gateway on which the
// session is open has been sent every request in the queue, once and in order (E3).
type requestQueue struct {
	total *pendingCounts // of the edge, including pending

	mu      sync.Mutex
	target  *attachment       // nil unless the session is open on a gateway
	pending []*pendingRequest // oldest first
	bytes   int
	lastReq uint64
	refused *refusedPosts // nil unless the session is in a backoff; see postBackoff
}

// pendingRequest is a post or mark_read request that has no response yet.
type pendingRequest struct {
	id        string      // the client's frame ID
	body      frame.Frame // a Post or MarkRead, without Session and Req
	lane      int
	bytes     int
	submitted time.Time     // when its timeout began
	restarted bool          // submitted is when a gateway accepted the session
	before    time.Duration // how long it had waited by then
	trace     *tracing.Span // nil if not traced

	req   uint64
	sends int // to gateways; it may have been applied by any of them
}

// submit adds a request, unless the queue already holds limit requests or too much text. If the
// session is open, it queues the request on the link, which it returns for the caller to flush.
func (q *requestQueue) submit(r *pendingRequest, limit int) (*gatewayLink, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.isPost() && q.refused != nil && len(q.refused.ids) < limit {
		q.refused.ids = append(q.refused.ids, r.id)
		r.trace.End(q.refused.err)
		return nil, nil
	}
	if len(q.pending) >= limit || len(q.pending) > 0 && q.bytes+r.bytes > pendingBytesMax {
		return nil, &problem.Error{Kind: problem.Exhausted, Msg: "too many requests are in flight on this connection", RetryAfter: time.Second}
	}
	q.total.add(r, 1)
	q.lastReq++
	r.req = q.lastReq
	q.bytes += r.bytes
	q.pending = append(q.pending, r)
	if q.target == nil {
		return nil, nil
	}
	r.sendTo(q.target)
	return q.target.link, nil
}

// connect queues all pending requests on the link of a, and directs new ones there. The caller must
// flush the link.
func (q *requestQueue) connect(a *attachment, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.target = a
	for _, r := range q.pending {
		if !r.restarted { // a failover must not use up the time that the new gateway has to respond
			r.submitted, r.restarted, r.before = now, true, now.Sub(r.submitted)
		}
		r.sendTo(a)
	}
}

// disconnect holds back new requests and ignores responses until the next connect.
func (q *requestQueue) disconnect() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.target = nil
}

// complete removes and returns the request that f responds to, or nil if there is none. If the
// gateway no longer serves the workspace, the request stays pending and moved is true.
func (q *requestQueue) complete(a *attachment, f *frame.Answer) (r *pendingRequest, moved bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.IndexFunc(q.pending, func(r *pendingRequest) bool { return r.req == f.Req })
	if q.target != a || i < 0 {
		return nil, false
	}
	if f.Body.Kind == problem.Moved {
		return nil, true
	}
	r = q.pending[i]
	q.remove(i, i+1)
	return r, false
}

// expire removes and returns the requests that are older than timeout. It also returns the age of
// the oldest remaining request.
func (q *requestQueue) expire(now time.Time, timeout time.Duration) (expired []*pendingRequest, oldest time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.pending {
		if age := now.Sub(r.submitted); age <= timeout {
			oldest = age
			break
		}
		expired = append(expired, r)
	}
	if len(expired) > 0 {
		q.remove(0, len(expired))
	}
	return expired, oldest
}

// discard drops all requests.
func (q *requestQueue) discard() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(0, len(q.pending))
}

func (q *requestQueue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending) == 0 && (q.refused == nil || len(q.refused.ids) == 0)
}

func (q *requestQueue) hasPost() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.pending, (*pendingRequest).isPost)
}

// remove deletes pending[i:j]. The caller must hold q.mu.
func (q *requestQueue) remove(i, j int) {
	for _, r := range q.pending[i:j] {
		q.bytes -= r.bytes
		q.total.add(r, -1)
	}
	q.pending = slices.Delete(q.pending, i, j)
}

func (r *pendingRequest) isPost() bool {
	_, ok := r.body.(frame.Post)
	return ok
}

func (r *pendingRequest) sendTo(a *attachment) {
	r.sends++
	a.link.queue(r.lane, r.frame(a))
}

// frame builds the link frame for the request, including the trace context if the gateway supports
// it.
//
//nolint:ireturn // Frame is a closed sum type
func (r *pendingRequest) frame(a *attachment) frame.Frame {
	switch f := r.body.(type) {
	case frame.Post:
		f.Session, f.Req = a.id, r.req
		if r.trace != nil {
			f.Trace = r.trace.Parent()
		}
		return f
	case frame.MarkRead:
		f.Session, f.Req = a.id, r.req
		return f
	default:
		return f
	}
}
