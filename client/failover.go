package client

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"time"

	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

// hedgeDelay is how long an edge alone is waited for when another one asks to be
// left: then the next is asked beside it. So an edge that hangs costs no more than
// this, and one that is only slow is not given up.
const hedgeDelay = time.Second

// dialTarget is where a stream goes on.
type dialTarget struct {
	index  int     // the edge's place in the stream's list, counted on
	socket *Socket // nil = to be dialled
	failed []dialFailure
}

// dialFailure is an edge that could not be gone to.
type dialFailure struct {
	edge *Client
	err  error
}

// handleGoaway goes within the time that a goaway gives: it finds an edge that says hello,
// and tries until gone says that the old socket, which is read all the while, has
// ended.
func (s *Stream) handleGoaway(ctx, socketCtx context.Context, index int, raw []byte) dialTarget {
	var g chat.GoawayEvent
	if json.Unmarshal(raw, &g) == nil && g.AfterMS > 0 { // an unreadable one is meant for now
		_ = sleep.For(socketCtx, rand.N(time.Duration(g.AfterMS)*time.Millisecond)/2) // ended early: the socket is gone, dial now
	}
	others := make([]*Client, len(s.edges)) // the one that asks to be left comes last
	for n := range others {
		others[n] = s.edge(index + 1 + n)
	}
	for round := 0; ; round++ {
		w := dialHedged(ctx, others)
		w.index += index + 1
		if w.socket != nil || sleep.For(socketCtx, backoff(round)) != nil {
			return w
		}
	}
}

// dialHedged is a socket at the first edge that says hello, or none. No attempt
// outlives it.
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
				_ = r.socket.Close() // it came second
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

// dialAndAwaitHello opens a socket that will resume, and has its hello: Read returns it.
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
		_ = socket.Close() // the reason is in err
		return nil, err
	}
	return socket, nil
}
