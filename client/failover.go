package client

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/url"
	"time"

	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

// hedgeDelay is how long a dial after a goaway runs before the next edge is dialed in parallel. A
// hung edge adds at most this delay, and a slow edge can still win.
const hedgeDelay = time.Second

// dialTarget is the edge that a stream uses next.
type dialTarget struct {
	index  int     // index into Stream.edges, modulo its length
	socket *Socket // nil if not connected yet
	failed []dialFailure
}

// dialFailure is a failed connection attempt.
type dialFailure struct {
	url string
	err error
}

// handleGoaway connects to another edge within the time limit of a goaway event. It retries until
// an edge sends a hello or socketCtx is done, which means that the old socket has closed. The
// caller keeps reading the old socket in the meantime.
func (s *Stream) handleGoaway(ctx, socketCtx context.Context, index int, raw []byte) dialTarget {
	var g chat.GoawayEvent
	if json.Unmarshal(raw, &g) == nil && g.AfterMS > 0 { // reconnect immediately if the event is malformed
		_ = sleep.For(socketCtx, rand.N(time.Duration(g.AfterMS)*time.Millisecond)/2) // if the old socket closes first, dial immediately
	}
	return s.dialOthers(ctx, socketCtx, index, 1)
}

// dialOthers makes rounds of hedged attempts at the edges after index, until one sends a hello. A round has at least
// minAttempts, and one for each endpoint. It starts no new round once retryCtx is done.
func (s *Stream) dialOthers(ctx, retryCtx context.Context, index, minAttempts int) dialTarget {
	for round := 0; ; round++ {
		routes, indexes := s.routesAfter(index, minAttempts)
		w := dialHedged(ctx, routes)
		w.index = indexes[w.index]
		if w.socket != nil {
			return w
		}
		shortest := maxRetryAfter
		for _, f := range w.failed {
			shortest = min(shortest, refusalDelay(f.err))
		}
		if sleep.For(retryCtx, shortest+retryDelay(round)) != nil {
			return w
		}
	}
}

// routesAfter returns the endpoints of all edges, with the index of each one's edge. The edge at index comes last.
func (s *Stream) routesAfter(index, minAttempts int) (routes []route, indexes []int) {
	for n := 1; n <= len(s.edges) || len(routes) < minAttempts; n++ {
		c := s.edge(index + n)
		for _, e := range c.endpoints.all() {
			routes, indexes = append(routes, route{c, e}), append(indexes, index+n)
		}
	}
	return routes, indexes
}

// dialHedged returns a socket to the first edge that sends a hello, or a nil socket if all fail.
// It starts no attempt while an edge waits for the cell. All others have finished when it returns.
func dialHedged(ctx context.Context, edges []route) dialTarget {
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		dialTarget
		err error
	}
	results, waiting := make(chan result), make(chan struct{}, 1)
	started, finished := 0, 0
	defer func() {
		cancel()
		for ; finished < started; finished++ {
			if r := <-results; r.socket != nil {
				_ = r.socket.Close() // this attempt lost the race
			}
		}
	}()
	next := time.NewTimer(0)
	defer next.Stop()
	var failed []dialFailure
	for finished < len(edges) {
		select {
		case <-next.C:
			if started == len(edges) {
				continue
			}
			at := started
			started++
			go func() {
				socket, err := edges[at].dialAndAwaitHello(ctx, func() { sleep.Wake(waiting) })
				results <- result{dialTarget{index: at, socket: socket}, err}
			}()
			next.Reset(hedgeDelay)
		case <-waiting:
			next.Reset(initialOpenTimeout)
		case r := <-results:
			finished++
			if r.err == nil {
				r.failed = failed
				return r.dialTarget
			}
			failed = append(failed, dialFailure{edges[r.index].endpoint.url.String(), r.err})
			next.Reset(0)
		}
	}
	return dialTarget{failed: failed}
}

// dialAndAwaitHello opens a resuming socket and waits for its hello, which the next Read returns.
func (r route) dialAndAwaitHello(ctx context.Context, onWaiting func()) (*Socket, error) {
	socket, err := r.dialBefore(ctx, true, time.Now().Add(initialOpenTimeout))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	raw, e, err := socket.readFirst(onWaiting)
	socket.peeked = &peeked{raw, e}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = socket.Close() // err already has the cause
		return nil, err
	}
	return socket, nil
}

// dialBefore opens a socket that accepts waiting events. The deadline also applies to its first event.
func (r route) dialBefore(ctx context.Context, resume bool, deadline time.Time) (*Socket, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	socket, err := r.dial(ctx, url.Values{"waiting": {"1"}}, resume)
	if err == nil {
		socket.readTimeout = max(time.Until(deadline), time.Millisecond)
	}
	return socket, err
}
