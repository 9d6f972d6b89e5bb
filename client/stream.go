package client

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Event is a server event: its decoded envelope and its raw JSON.
type Event struct {
	chat.Envelope
	Raw []byte
}

// Stream maintains a socket to one of several edges. It tracks each channel's rev to deliver every
// change exactly once and in order, across reconnects. Gaps should never occur; if one does, the
// stream closes the socket and resumes.
//
// Invariants:
//
//	I1 From cursor c, a channel's delivered revs are c+1, c+2, and so on, unless a reset
//	   event intervenes.
//	I2 A cursor advances only after its event has been delivered.
type Stream struct {
	edges    []*Client
	log      *slog.Logger
	out      chan Event
	observer Observer
	sockets  uint64 // sockets opened so far; accessed only by Run
	timeouts int    // consecutive connection timeouts; accessed only by Run
	// pongTimeout outlasts a socket, because the next one uses the same network. Only one replace runs at a time.
	pongTimeout time.Duration
	promptSince time.Time // of the latest slow pong, or the latest change of pongTimeout
	// notBefore holds, for each edge, the end of the delay that its last refusal asked for. Only Run
	// accesses it.
	notBefore map[*Client]time.Time

	idle            atomic.Bool // see SetActive
	activityChanged chan struct{}
	ackOverdue      chan struct{} // a post has waited for slowAck

	mu           sync.Mutex
	socket       *Socket       // nil while disconnected
	changed      chan struct{} // closed and replaced when socket changes
	waiters      map[string]chan postResult
	cursors      map[topology.ChannelID]topology.Rev
	shouldResume bool // set after the first hello; later sockets resume
}

const (
	// initialOpenTimeout is how long an edge has to accept a socket and send the hello before the
	// next edge is tried, since a hung edge accepts connections but never responds. It covers two
	// intercontinental round trips and a shard failover. If every edge times out, they are assumed
	// to be overloaded and the timeout doubles each round, up to maxOpenTimeout.
	initialOpenTimeout = 4 * time.Second
	maxOpenTimeout     = 15 * time.Second
)

// openTimeout returns the timeout for the next connection attempt.
func (s *Stream) openTimeout() time.Duration {
	return backoff.Policy{First: initialOpenTimeout, Max: maxOpenTimeout}.Exact(s.timeouts / len(s.edges))
}

// streamQueueMax is the capacity of the Events channel.
const streamQueueMax = 256

// NewStream returns a stream that uses edges in order of preference. If cursors is not nil, the
// stream resumes from them. Call Run to connect.
func NewStream(edges []*Client, cursors map[topology.ChannelID]topology.Rev, log *slog.Logger) (*Stream, error) {
	if len(edges) == 0 {
		return nil, problem.Field("edges", "at least one edge is needed")
	}
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	s := &Stream{
		edges: edges, log: log, out: make(chan Event, streamQueueMax), observer: nopObserver{}, activityChanged: make(chan struct{}, 1),
		changed: make(chan struct{}), waiters: map[string]chan postResult{}, cursors: maps.Clone(cursors), shouldResume: cursors != nil,
		notBefore: map[*Client]time.Time{}, ackOverdue: make(chan struct{}, 1), pongTimeout: minPongTimeout,
	}
	if s.cursors == nil {
		s.cursors = make(map[topology.ChannelID]topology.Rev)
	}
	return s, nil
}

// Events returns the channel of server events. It is closed when Run returns.
func (s *Stream) Events() <-chan Event { return s.out }

// Cursors returns a copy of the current cursors.
func (s *Stream) Cursors() map[topology.ChannelID]topology.Rev {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.cursors)
}

// Send sends a frame on the current socket. It returns an Unavailable error while disconnected.
func (s *Stream) Send(f chat.ClientFrame) error {
	s.mu.Lock()
	socket := s.socket
	s.mu.Unlock()
	if socket == nil {
		return problem.New(problem.Unavailable, "not connected; reconnecting")
	}
	return socket.Send(f)
}

// Run connects and keeps reconnecting until ctx is done or the token is rejected.
func (s *Stream) Run(ctx context.Context) error {
	defer close(s.out)
	failures := 0
	var target dialTarget // the zero value selects the first edge
	for {
		received, next, err := s.serve(ctx, target)
		if ctx.Err() != nil {
			if next.socket != nil {
				_ = next.socket.Close() // the socket will not be used
			}
			return nil
		}
		if IsGone(err) {
			return err
		}
		s.log.Info("socket closed; reconnecting", "err", err)
		if delay := refusalDelay(err); delay > 0 {
			s.notBefore[s.edge(target.index)] = time.Now().Add(delay)
		}
		if target = next; target.socket != nil {
			failures = 0
			continue
		}
		if failures++; received {
			failures = 0
		}
		target.index = s.firstAvailable(target.index)
		if err := sleep.For(ctx, retryDelay(failures)+s.remainingDelay(target.index)); err != nil {
			return nil
		}
	}
}

// firstAvailable returns the first edge from index on that may be dialed now or, if all have asked for a
// delay, the one whose delay ends first.
func (s *Stream) firstAvailable(index int) int {
	best := index
	for n := range s.edges {
		if s.remainingDelay(best) > 0 && s.notBefore[s.edge(index+n)].Before(s.notBefore[s.edge(best)]) {
			best = index + n
		}
	}
	return best
}

func (s *Stream) remainingDelay(index int) time.Duration {
	return max(time.Until(s.notBefore[s.edge(index)]), 0)
}

func (s *Stream) edge(index int) *Client { return s.edges[index%len(s.edges)] }

// serve runs one socket until it closes, dialing first if target has none. It returns whether any
// event was received, and the next target, which may already be connected after a goaway or a silence.
func (s *Stream) serve(ctx context.Context, target dialTarget) (received bool, next dialTarget, err error) {
	next = dialTarget{index: target.index + 1}
	s.mu.Lock()
	resume := s.shouldResume
	s.mu.Unlock()
	edge := s.edge(target.index)
	socket, err := s.open(ctx, edge, resume, target.socket)
	if err != nil {
		return false, next, err
	}
	s.sockets++
	s.observer.Opened(s.sockets, socket.to.endpoint.url.String(), resume)
	defer func() { s.observer.Closed(s.sockets, err) }()
	defer func() { _ = socket.Close() }() // err already has the cause
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer stop()
	if resume {
		cursors := s.Cursors()
		s.observer.Resumed(s.sockets, cursors)
		if err := socket.Resume(cursors); err != nil {
			return false, next, err
		}
	}
	s.setSocket(socket)
	defer s.setSocket(nil)
	socketCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go s.heartbeat(socketCtx, socket)
	greeted, goaways, replacement := make(chan struct{}), make(chan []byte, 1), make(chan dialTarget, 1)
	go func() {
		replacement <- s.replace(ctx, socketCtx, dialTarget{index: target.index, socket: socket}, greeted, goaways)
		_ = socket.Close() // unblock the reader so that it switches to the new socket
	}()
	received, err = s.readLoop(ctx, socket, resume, greeted, goaways)
	cancel()
	next = <-replacement
	for _, f := range next.failed {
		s.observer.Failed(f.url, f.err)
	}
	return received, next, err
}

// readLoop processes a socket's events until an error occurs, and reports whether it processed any. It
// closes greeted after the first one, and passes on the first goaway.
func (s *Stream) readLoop(ctx context.Context, socket *Socket, resumed bool, greeted chan<- struct{}, goaways chan<- []byte) (received bool, err error) {
	var refusal error // set if the last event gave a delay before reconnecting
	for {
		raw, e, err := s.read(socket, !received)
		if err != nil {
			return received, cmp.Or(refusal, err)
		}
		refusal = socketRefusal(e, raw)
		s.observer.Came(s.sockets, raw)
		if e.Type == chat.TypeGoaway {
			select {
			case goaways <- raw:
			default:
			}
			continue
		}
		if err := s.handleEvent(ctx, Event{Envelope: e, Raw: raw}, resumed); err != nil {
			return received, err
		}
		if !received && e.Type != chat.TypeError { // a refused socket must not reset the backoff
			received = true
			close(greeted)
		}
	}
}

// socketRefusal returns the error in an event that refuses the socket itself for some time, and otherwise nil.
func socketRefusal(e chat.Envelope, raw []byte) error {
	if e.Type != chat.TypeError || e.ID != "" {
		return nil
	}
	var event chat.ErrorEvent
	if json.Unmarshal(raw, &event) == nil && refusalDelay(event.Err()) > 0 {
		return event.Err()
	}
	return nil
}

// open dials the edge if socket is nil, and sets the read timeout for the hello.
func (s *Stream) open(ctx context.Context, edge *Client, resume bool, socket *Socket) (*Socket, error) {
	if socket != nil {
		return socket, nil
	}
	first, _ := edge.endpoints.first()
	deadline := time.Now().Add(s.openTimeout())
	socket, err := route{edge, first}.dialBefore(ctx, resume, deadline)
	if err != nil {
		if !time.Now().Before(deadline) {
			s.timeouts++
		}
		s.observer.Failed(first.url.String(), err)
	}
	return socket, err
}

// read returns the socket's next event. After the first event, the idle timeout replaces the hello
// timeout.
func (s *Stream) read(socket *Socket, first bool) ([]byte, chat.Envelope, error) {
	if !first {
		return socket.Read()
	}
	raw, e, err := socket.readFirst(func() {})
	switch {
	case err == nil:
		socket.readTimeout, s.timeouts = idleTimeout, 0
	case timedOut(err):
		s.timeouts++
		socket.to.endpoints.avoid(socket.to.endpoint, socket.machineURL)
	}
	return raw, e, err
}

// handleEvent delivers an event, unless it is a duplicate, and advances its cursor.
func (s *Stream) handleEvent(ctx context.Context, e Event, resumed bool) error {
	key, rev := e.ChannelID, e.Rev
	if e.URev != 0 && e.Type == chat.TypeChannel {
		key, rev = chat.UserCursor, topology.Rev(e.URev)
	}
	s.mu.Lock()
	cursor, known := s.cursors[key]
	s.mu.Unlock()
	switch {
	case e.Type == chat.TypeHello:
		return s.handleHello(ctx, e, resumed)
	case e.Type == chat.TypeAck, e.Type == chat.TypeError: // the rev in a response does not advance the cursor
		if s.resolveWaiter(e) {
			return nil
		}
		if e.Type == chat.TypeError && e.ID == "" { // the user is not in the channel, and a later join starts over
			s.mu.Lock()
			delete(s.cursors, key)
			s.mu.Unlock()
		}
		return s.deliver(ctx, e)
	case e.Type == chat.TypeResumed, e.Type == chat.TypeReset:
	case rev == 0:
		return s.deliver(ctx, e)
	case known && rev <= cursor:
		return nil
	case known && rev > cursor+1 && key != chat.UserCursor:
		return problem.New(problem.Unavailable, "event gap in channel %s: rev jumped from %d to %d; resuming", key, cursor, rev)
	}
	if err := s.deliver(ctx, e); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if isChannelLost(e) {
		delete(s.cursors, e.ChannelID)
	}
	s.cursors[key] = rev
	return nil
}

// isChannelLost reports whether e removes a channel from the user's list. The channel's rev keeps
// advancing without the user, so its cursor must start over if the user rejoins.
func isChannelLost(e Event) bool {
	if e.Type != chat.TypeChannel || e.URev == 0 {
		return false
	}
	var c chat.ChannelEvent
	return json.Unmarshal(e.Raw, &c) == nil && c.Event == chat.ChannelLost
}

// handleHello delivers a hello and, on the first connection, initializes the cursors from it.
func (s *Stream) handleHello(ctx context.Context, e Event, resumed bool) error {
	var h chat.Hello
	if err := json.Unmarshal(e.Raw, &h); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot decode the hello event")
	}
	if err := s.deliver(ctx, e); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !resumed {
		s.cursors[chat.UserCursor] = topology.Rev(h.URev)
		for _, c := range h.Channels {
			s.cursors[c.ID] = c.Rev
		}
	}
	s.shouldResume = true
	return nil
}

func (s *Stream) deliver(ctx context.Context, e Event) error {
	select {
	case s.out <- e:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
