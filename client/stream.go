package client

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Event is one server event: what it starts with, and its bytes to decode.
type Event struct {
	chat.Envelope
	Raw []byte
}

// Stream keeps a socket open at one of several edges. It counts every channel's
// rev: a change comes once, in order, over however many sockets it takes, and a
// hole, which must not be, ends the socket and is repaired by a resume.
//
// I1 Per channel, the revs handed over are c+1, c+2 … from the cursor c on,
// unless a reset event lies between. I2 A cursor moves when its event is handed
// over, never before.
type Stream struct {
	edges    []*Client
	log      *slog.Logger
	out      chan Event
	observer Observer
	sockets  uint64 // opened so far; Run's alone
	timeouts int    // edges in a row that did not answer in time; Run's alone

	mu           sync.Mutex
	socket       *Socket       // nil while there is none
	changed      chan struct{} // closed and renewed when it changes
	waiters      map[string]chan postResult
	cursors      map[topology.ChannelID]topology.Rev
	shouldResume bool // a hello was had: from then on sockets resume
}

const (
	// initialOpenTimeout is how long an edge has to open a socket and say hello, before the
	// next one is tried: one that hangs accepts and says nothing. Two ways across an
	// ocean and back, and a take-over in the cell, fit in. When no edge is that quick
	// they are all busy, and get twice the time at the next round, up to openMax.
	initialOpenTimeout = 4 * time.Second
	maxOpenTimeout     = 15 * time.Second
)

// openTimeout is how long the next edge has.
func (s *Stream) openTimeout() time.Duration {
	return min(maxOpenTimeout, initialOpenTimeout<<min(s.timeouts/len(s.edges), 8))
}

// streamQueueMax bounds events that were read and not yet taken by Next.
const streamQueueMax = 256

// NewStream makes a stream over edges, in order of preference. Cursors, if not
// nil, are those of a former stream. Run does the work.
func NewStream(edges []*Client, cursors map[topology.ChannelID]topology.Rev, log *slog.Logger) (*Stream, error) {
	if len(edges) == 0 {
		return nil, problem.Field("edges", "at least one edge is needed")
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &Stream{
		edges: edges, log: log, out: make(chan Event, streamQueueMax), observer: nopObserver{},
		changed: make(chan struct{}), waiters: map[string]chan postResult{}, cursors: maps.Clone(cursors), shouldResume: cursors != nil,
	}
	if s.cursors == nil {
		s.cursors = make(map[topology.ChannelID]topology.Rev)
	}
	return s, nil
}

// Events hands over the events; it is closed when Run returns.
func (s *Stream) Events() <-chan Event { return s.out }

// Cursors is a copy of how far each channel has come.
func (s *Stream) Cursors() map[topology.ChannelID]topology.Rev {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.cursors)
}

// Send sends a frame on the present socket; Unavailable while there is none.
func (s *Stream) Send(f chat.ClientFrame) error {
	s.mu.Lock()
	socket := s.socket
	s.mu.Unlock()
	if socket == nil {
		return problem.New(problem.Unavailable, "not connected; connecting again")
	}
	return socket.Send(f)
}

// Run connects, and connects again, until ctx ends or the token is refused.
func (s *Stream) Run(ctx context.Context) error {
	defer close(s.out)
	failures := 0
	var target dialTarget // the first edge
	for {
		received, next, err := s.serve(ctx, target)
		if ctx.Err() != nil {
			if next.socket != nil {
				_ = next.socket.Close() // nobody will read it
			}
			return nil
		}
		if IsGone(err) {
			return err
		}
		s.log.Info("socket ended; connecting again", "err", err)
		if target = next; target.socket != nil {
			failures = 0
			continue
		}
		if failures++; received {
			failures = 0
		}
		if err := sleep.For(ctx, backoff(failures)); err != nil {
			return nil
		}
	}
}

func (s *Stream) edge(index int) *Client { return s.edges[index%len(s.edges)] }

// serve holds one socket, dialling it unless it is there; held says that it worked
// for a while, and next where to go on: when the edge asked to be left, a socket may
// be there already.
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
	s.observer.Opened(s.sockets, edge.base.String(), resume)
	defer func() { s.observer.Closed(s.sockets, err) }()
	defer func() { _ = socket.Close() }() // the reason is in err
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
	go heartbeat(socketCtx, socket)
	var replacement chan dialTarget // once the edge has asked to be left
	received, err = s.readLoop(ctx, socket, resume, func(goaway []byte) {
		if replacement != nil {
			return
		}
		replacement = make(chan dialTarget, 1)
		go func() {
			replacement <- s.handleGoaway(ctx, socketCtx, target.index, goaway)
			_ = socket.Close() // its reader goes on with the new one
		}()
	})
	if replacement != nil {
		cancel()
		next = <-replacement
		for _, f := range next.failed {
			s.observer.Failed(f.edge.base.String(), f.err)
		}
	}
	return received, next, err
}

// readLoop hands over what a socket says until it ends; held says that there was
// something.
func (s *Stream) readLoop(ctx context.Context, socket *Socket, resumed bool, onGoaway func(goaway []byte)) (received bool, err error) {
	for {
		raw, e, err := s.read(socket, !received)
		if err != nil {
			return received, err
		}
		s.observer.Came(s.sockets, raw)
		if e.Type == chat.TypeGoaway {
			onGoaway(raw)
			continue
		}
		if err := s.handleEvent(ctx, Event{Envelope: e, Raw: raw}, resumed); err != nil {
			return received, err
		}
		received = true
	}
}

// open dials an edge unless a socket is there, and sets the time for its hello.
func (s *Stream) open(ctx context.Context, edge *Client, resume bool, socket *Socket) (*Socket, error) {
	deadline := time.Now().Add(s.openTimeout())
	if socket == nil {
		var err error
		if socket, err = dialWithDeadline(ctx, edge, resume, deadline); err != nil {
			if !time.Now().Before(deadline) {
				s.timeouts++
			}
			s.observer.Failed(edge.base.String(), err)
			return nil, err
		}
	}
	socket.readTimeout = max(time.Until(deadline), time.Millisecond)
	return socket, nil
}

// read is the socket's next event; what came first ends the wait for a hello.
func (s *Stream) read(socket *Socket, first bool) ([]byte, chat.Envelope, error) {
	raw, e, err := socket.Read()
	switch {
	case err == nil:
		socket.readTimeout, s.timeouts = idleTimeout, 0
	case first && timedOut(err):
		s.timeouts++
	}
	return raw, e, err
}

// dialWithDeadline opens a socket, or gives up at a time.
func dialWithDeadline(ctx context.Context, edge *Client, resume bool, t time.Time) (*Socket, error) {
	ctx, cancel := context.WithDeadline(ctx, t)
	defer cancel()
	return edge.Dial(ctx, resume)
}

// handleEvent hands one event over, if it is new, and moves its cursor.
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
	case e.Type == chat.TypeAck, e.Type == chat.TypeError: // an answer's rev is no change
		if s.resolveWaiter(e) {
			return nil
		}
		return s.deliver(ctx, e)
	case e.Type == chat.TypeResumed, e.Type == chat.TypeReset:
	case rev == 0:
		return s.deliver(ctx, e)
	case known && rev <= cursor:
		return nil
	case known && rev > cursor+1 && key != chat.UserCursor:
		return problem.New(problem.Unavailable, "channel %s went from rev %d to %d; resuming", key, cursor, rev)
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

// isChannelLost reports whether an event says that the user has lost a channel: its revs
// go on without the user, and begin anew when the channel is gained again.
func isChannelLost(e Event) bool {
	if e.Type != chat.TypeChannel || e.URev == 0 {
		return false
	}
	var c chat.ChannelEvent
	return json.Unmarshal(e.Raw, &c) == nil && c.Event == chat.ChannelLost
}

// handleHello starts the cursors with the first hello; later ones only pass through.
func (s *Stream) handleHello(ctx context.Context, e Event, resumed bool) error {
	var h chat.Hello
	if err := json.Unmarshal(e.Raw, &h); err != nil {
		return problem.Wrap(err, problem.Internal, "the hello can't be decoded")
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

// heartbeat tells the edge that the user's client lives.
func heartbeat(ctx context.Context, s *Socket) {
	t := time.NewTicker(heartbeatInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			if s.Send(chat.ClientFrame{Type: chat.TypePing}) != nil {
				return // the reader sees it, too
			}
		}
	}
}

const heartbeatInterval = 10 * time.Second
