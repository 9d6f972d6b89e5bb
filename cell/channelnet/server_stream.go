package channelnet

import (
	"context"
	"errors"
	"sync"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"parley/cell/channel"
	cellv1 "parley/internal/gen/parley/cell/v1"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
)

// serverStream is the callee's side of one stream. A call has a goroutine of its own
// from its arrival to its answer.
type serverStream struct {
	s            *Server
	role         pki.Role
	sendHoldings bool          // tell them on this stream
	wake         chan struct{} // capacity 1: the sender should look
	large        chan struct{} // a slot for each large answer that is made or waits

	mu        sync.Mutex
	calls     map[uint64]context.CancelFunc // under way
	responses []*response                   // to be sent
}

// response is one that waits to be sent.
type response struct {
	*cellv1.Answer
	size int
	sent func() // called when it has left; nil = nobody waits for that
}

func newServerStream(s *Server, r pki.Role, sendHoldings bool) *serverStream {
	return &serverStream{
		s: s, role: r, sendHoldings: sendHoldings, wake: make(chan struct{}, 1), large: make(chan struct{}, maxLargeResponses),
		calls: map[uint64]context.CancelFunc{},
	}
}

// run serves until the caller or the connection ends. It has stopped every call's
// goroutine when it returns.
func (v *serverStream) run(ctx context.Context, st *connect.BidiStream[cellv1.ServeRequest, cellv1.ServeResponse]) error {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() {
		defer cancel()
		v.send(ctx, st.Send)
	})
	for {
		m, err := st.Receive()
		if err != nil {
			return streamError(err)
		}
		for _, number := range m.GetGivenUp() {
			v.cancelCall(number)
		}
		for _, c := range m.GetCalls() {
			if err := v.startCall(ctx, &work, c); err != nil {
				return err
			}
		}
	}
}

// streamError is the outcome of a stream that its caller, or the connection, has ended.
func streamError(err error) error {
	if ce, ok := errors.AsType[*connect.Error](err); ok && ce.Code() == connect.CodeResourceExhausted {
		return err // a message that is too large: the caller should know
	}
	return nil
}

// startCall begins a call.
func (v *serverStream) startCall(ctx context.Context, work *sync.WaitGroup, c *cellv1.Call) error {
	if _, hint := c.GetAsk().(*cellv1.Call_Wake); hint {
		if s := v.s.cluster.Own(topology.ServerID(c.GetServer())); s != nil {
			s.Wake()
		}
		return nil
	}
	number := c.GetNumber()
	ctx, cancel := context.WithTimeout(ctx, callTimeout(c))
	v.mu.Lock()
	_, duplicate := v.calls[number]
	busy := len(v.calls)+len(v.responses) >= 2*maxPendingCalls // the caller's own bound comes first
	if !duplicate && !busy {
		v.calls[number] = cancel
	}
	v.mu.Unlock()
	switch {
	case duplicate:
		cancel()
		return problem.New(problem.Invalid, "two calls under way have the number %d", number)
	case busy:
		cancel()
		v.enqueue(&response{Answer: &cellv1.Answer{Number: number, Problem: encodeError(errBusy())}})
		return nil
	}
	work.Go(func() {
		a := v.handle(ctx, c)
		a.Number = number
		v.mu.Lock()
		delete(v.calls, number)
		v.mu.Unlock()
		cancel()
		v.enqueue(a)
	})
	return nil
}

func (v *serverStream) cancelCall(number uint64) {
	v.mu.Lock()
	cancel := v.calls[number]
	v.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// handle carries a call out.
func (v *serverStream) handle(ctx context.Context, c *cellv1.Call) *response {
	a := &response{}
	if isLarge(c) {
		select {
		case v.large <- struct{}{}:
			a.sent = func() { <-v.large }
		case <-ctx.Done():
			a.Answer = errorResponse(ctx.Err())
			return a
		}
	}
	out, err := v.dispatch(ctx, c)
	if err != nil {
		out = errorResponse(err)
	}
	if a.size = proto.Size(out); a.size > maxResponseBytes-overheadBytes {
		out = errorResponse(problem.New(problem.TooLarge, "the answer has %d bytes; ask for less at once", a.size))
		a.size = proto.Size(out)
	}
	a.Answer = out
	return a
}

func errorResponse(err error) *cellv1.Answer { return &cellv1.Answer{Problem: encodeError(err)} }

func isLarge(c *cellv1.Call) bool {
	switch c.GetAsk().(type) {
	case *cellv1.Call_Changes, *cellv1.Call_Page, *cellv1.Call_Thread, *cellv1.Call_Import, *cellv1.Call_Adopt:
		return true
	default:
		return false
	}
}

func (v *serverStream) enqueue(a *response) {
	v.mu.Lock()
	v.responses = append(v.responses, a)
	v.mu.Unlock()
	select {
	case v.wake <- struct{}{}:
	default: // it will look, already
	}
}

// next is what the next message holds, nil if nothing waits.
func (v *serverStream) next() []*response {
	v.mu.Lock()
	defer v.mu.Unlock()
	n, bytes := 0, 0
	for n < len(v.responses) {
		if bytes += v.responses[n].size; n > 0 && bytes > batchBytes {
			break
		}
		n++
	}
	batch := v.responses[:n:n]
	if v.responses = v.responses[n:]; len(v.responses) == 0 {
		v.responses = nil
	}
	return batch
}

// send writes what waits, and the holdings when they change, until ctx ends or
// the connection breaks.
func (v *serverStream) send(ctx context.Context, write func(*cellv1.ServeResponse) error) {
	var tracker holdingsTracker
	for {
		m := &cellv1.ServeResponse{}
		if v.sendHoldings {
			m.Holdings = tracker.update(v.s.cluster)
		}
		batch := v.next()
		if len(batch) == 0 && m.Holdings == nil {
			select {
			case <-v.wake:
			case <-tracker.changed: // nil without holdings
			case <-ctx.Done():
				return
			}
			continue
		}
		for _, a := range batch {
			m.Answers = append(m.Answers, a.Answer)
		}
		err := write(m)
		for _, a := range batch {
			if a.sent != nil {
				a.sent()
			}
		}
		if err != nil {
			return
		}
	}
}

// holdingsTracker knows what a caller was told of the holdings.
type holdingsTracker struct {
	last    channel.Holdings
	changed <-chan struct{} // closed when there may be news
}

// update is the present state, or nil if it is what was told last.
func (t *holdingsTracker) update(c *channel.Cluster) *cellv1.Holdings {
	select {
	case <-t.changed:
	default:
		if t.changed != nil {
			return nil
		}
	}
	var current channel.Holdings
	current, t.changed = c.Holdings()
	if t.last != nil && equalHoldings(t.last, current) {
		return nil
	}
	t.last = current
	return encodeHoldings(current)
}
