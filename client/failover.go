package client

import (
	"context"
	"encoding/json"
	"math/rand/v2"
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
	edge *Client
	err  error
}

// handleGoaway connects to another edge within the time limit of a goaway event. It retries until
// an edge sends a hello or socketCtx is done, which means that the old socket has closed. The
// caller keeps reading the old socket in the meantime.
func (s *Stream) handleGoaway(ctx, socketCtx context.Context, index int, raw []byte) dialTarget {
	var g chat.GoawayEvent
	if json.Unmarshal(raw, &g) == nil && g.AfterMS > 0 { // reconnect immediately if the event is malformed
		_ = sleep.For(socketCtx, rand.N(time.Duration(g.AfterMS)*time.Millisecond)/2) // if the old socket closes first, dial immediately
	}
	return s.dialOthers(ctx, socketCtx, index, len(s.edges))
}

// dialOthers makes rounds of hedged attempts at the edges after index, until one sends a hello. It starts
// no new round once retryCtx is done.
func (s *Stream) dialOthers(ctx, retryCtx context.Context, index, attempts int) dialTarget {
	others := make([]*Client, attempts) // the current edge comes after the others
	for n := range others {
		others[n] = s.edge(index + 1 + n)
	}
	for round := 0; ; round++ {
		w := dialHedged(ctx, others)
		w.index += index + 1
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

// dialHedged returns a socket to the first edge that sends a hello, or a nil socket if all fail.
// All other attempts have finished when it returns.
func dialHedged(ctx context.Context, edges []*Client) dialTarget {
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		dialTarget
		err error
	}
	results := make(chan result)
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
				socket, err := edges[at].dialAndAwaitHello(ctx)
				results <- result{dialTarget{index: at, socket: socket}, err}
			}()
			next.Reset(hedgeDelay)
		case r := <-results:
			finished++
			if r.err == nil {
				r.failed = failed
				return r.dialTarget
			}
			failed = append(failed, dialFailure{edges[r.index], r.err})
			next.Reset(0)
		}
	}
	return dialTarget{failed: failed}
}

// dialAndAwaitHello opens a resuming socket and waits for its hello, which the next Read returns.
func (c *Client) dialAndAwaitHello(ctx context.Context) (*Socket, error) {
	ctx, cancel := context.WithTimeout(ctx, initialOpenTimeout)
	defer cancel()
	socket, err := c.Dial(ctx, true)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	err = socket.peek()
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = socket.Close() // err already has the cause
		return nil, err
	}
	return socket, nil
}
