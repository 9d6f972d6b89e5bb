package workday

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/backoff"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// These follow "Writing a reliable client" in docs/api/protocol.md.
const (
	helloTimeout    = 4 * time.Second
	maxHelloTimeout = 15 * time.Second
	// silenceTimeout is how long a client that waits for a response keeps a socket on which nothing arrives.
	silenceTimeout = 1500 * time.Millisecond
)

// socket is a user's connection. After a reconnect it resumes, and repeats the requests without a response.
type socket struct {
	g    *Generator
	user int // index in Company.Users

	mu        sync.Mutex
	edge      int             // index in Config.Edges
	conn      *websocket.Conn // nil unless a session is open
	cursors   map[topology.ChannelID]uint64
	displayed *channel // whose members' presence the socket subscribes to
	pending   map[uint64]request
	lastID    uint64
	closing   bool      // the generator has closed conn
	resuming  int       // channels that have yet to resume
	resumeAt  time.Time // when the current reconnect was scheduled; zero if there is none
}

type request struct {
	action    Action
	scheduled time.Time
	frame     chat.ClientFrame
}

func newSocket(g *Generator, user int) *socket {
	return &socket{g: g, user: user, edge: user % len(g.cfg.Edges), pending: map[uint64]request{}}
}

func (s *socket) edgeURL() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.g.cfg.Edges[s.edge]
}

// run keeps the socket connected until ctx is done. It sends the result of the first attempt to opened, and
// returns if that failed.
func (s *socket) run(ctx context.Context, opened chan<- error) {
	conn, err := s.open(ctx, connectTimeout)
	if opened <- err; err != nil {
		return
	}
	for conn != nil {
		s.receive(ctx, conn)
		conn = s.reopen(ctx)
	}
}

// reopen tries the edges in turn. It returns nil when ctx is done.
func (s *socket) reopen(ctx context.Context) *websocket.Conn {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		conn, err := s.open(ctx, min(helloTimeout<<min(attempt/len(s.g.cfg.Edges), 2), maxHelloTimeout))
		if err == nil {
			return conn
		}
		s.mu.Lock()
		s.changeEdge()
		s.mu.Unlock()
		_ = sleep.For(ctx, backoff.Policy{First: 50 * time.Millisecond, Max: 2 * time.Second, Jitter: 1}.Delay(attempt)) // the loop checks ctx
	}
	return nil
}

// changeEdge selects any other edge. The caller must hold s.mu.
func (s *socket) changeEdge() {
	if n := len(s.g.cfg.Edges); n > 1 {
		s.edge = (s.edge + 1 + rand.IntN(n-1)) % n
	}
}

// open connects, resumes if the socket has cursors, and waits for the hello.
func (s *socket) open(ctx context.Context, timeout time.Duration) (*websocket.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resume, target := s.resumeFrame(), "ws"+strings.TrimPrefix(s.edgeURL(), "http")+"/connect"
	if resume != nil {
		target += "?resume=1"
	}
	dialer := websocket.Dialer{TLSClientConfig: s.g.cfg.TLS, ReadBufferSize: 1024, WriteBufferSize: 1024}
	conn, res, err := dialer.DialContext(ctx, target, http.Header{"Authorization": {"Bearer " + s.g.cfg.Company.Users[s.user].Token}})
	if res != nil {
		_ = res.Body.Close() // gorilla has replaced the body with a buffer
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // interrupts the calls below
	if resume != nil {
		err = conn.WriteJSON(resume)
	}
	var hello chat.Hello
	var first []byte
	if err == nil {
		_, first, err = conn.ReadMessage()
	}
	if err == nil && (json.Unmarshal(first, &hello) != nil || hello.Type != chat.TypeHello) {
		err = errors.New("the first event is not hello: " + string(first))
	}
	if !stop() || err != nil {
		return nil, errors.Join(err, ctx.Err(), conn.Close())
	}
	conn.SetPingHandler(func(data string) error { // the default gives up after a second
		return conn.WriteControl(websocket.PongMessage, []byte(data), time.Now().Add(responseTimeout))
	})
	s.begin(conn, hello)
	return conn, nil
}

func (s *socket) resumeFrame() *chat.ClientFrame {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cursors == nil {
		return nil
	}
	f := &chat.ClientFrame{Type: chat.TypeResume, Cursors: make(map[topology.ChannelID]topology.Rev, len(s.cursors))}
	for c, rev := range s.cursors {
		f.Cursors[c] = topology.Rev(rev)
	}
	return f
}

// begin starts a session.
func (s *socket) begin(conn *websocket.Conn, hello chat.Hello) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn, s.closing, s.resuming = conn, false, len(s.cursors)-1
	if s.cursors == nil {
		s.cursors = map[topology.ChannelID]uint64{chat.UserCursor: uint64(hello.URev)}
		for _, c := range hello.Channels {
			s.cursors[c.ID] = uint64(c.Rev)
			if known := s.g.channels[c.ID]; known != nil {
				s.displayed = known
			}
		}
	}
	if s.displayed != nil {
		s.write(s.g.presenceFrame(s.displayed))
	}
	for _, id := range slices.Sorted(maps.Keys(s.pending)) {
		s.write(s.pending[id].frame)
	}
}

// receive handles events until the connection closes.
func (s *socket) receive(ctx context.Context, conn *websocket.Conn) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // the read below reports errors
	_, event, err := conn.ReadMessage()
	for ; err == nil; _, event, err = conn.ReadMessage() {
		s.handle(event)
	}
	_ = conn.Close() // it has failed already
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = nil
	switch {
	case s.closing || ctx.Err() != nil:
	case s.g.down.Load() == int64(s.edge):
		s.changeEdge()
	default:
		s.g.recorder.update(func(r *recorder) { r.result.Broken, r.result.BrokenBy = r.result.Broken+1, err.Error() })
	}
}

// write sends a frame if a session is open. The caller must hold s.mu.
func (s *socket) write(f chat.ClientFrame) {
	conn := s.conn
	if conn == nil {
		return
	}
	if conn.SetWriteDeadline(time.Now().Add(responseTimeout)) != nil || conn.WriteMessage(websocket.TextMessage, chat.Encode(f)) != nil {
		_ = conn.Close() // receive reconnects
	}
	if f.ID != "" && s.g.silent.Load() && s.g.down.Load() == int64(s.edge) { // a live edge would answer a ping
		time.AfterFunc(silenceTimeout, func() { _ = conn.Close() })
	}
}

// notify sends a frame that has no response.
func (s *socket) notify(f chat.ClientFrame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write(f)
}

// request sends a frame, and records the action when the response arrives.
func (s *socket) request(a Action, scheduled time.Time, f chat.ClientFrame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a == Heartbeat && s.conn == nil {
		return
	}
	if a != Heartbeat { // they continue after a run
		s.g.inFlight.Add(1)
	}
	s.lastID++
	f.ID = strconv.FormatUint(s.lastID, 10)
	s.pending[s.lastID] = request{a, scheduled, f}
	s.write(f)
}

func (s *socket) ping(scheduled time.Time) {
	s.request(Heartbeat, scheduled, chat.ClientFrame{Type: chat.TypePing})
}

// display subscribes to the presence of a channel's members.
func (s *socket) display(c *channel, scheduled time.Time) {
	s.mu.Lock()
	s.displayed = c
	s.mu.Unlock()
	s.request(Presence, scheduled, s.g.presenceFrame(c))
}

// reconnect closes the connection, unless the socket is reconnecting already.
func (s *socket) reconnect(scheduled time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.resumeAt.IsZero() {
		s.g.inFlight.Add(1)
		s.resumeAt, s.closing = scheduled, true
		_ = s.conn.Close() // receive reconnects
	}
}

// finish records the end of a request. The caller must hold s.mu.
func (s *socket) finish(id uint64, end ending) (r request, ok bool) {
	if r, ok = s.pending[id]; !ok {
		return r, false
	}
	delete(s.pending, id)
	if r.action != Heartbeat {
		s.g.inFlight.Add(-1)
	}
	s.g.recorder.record(r.action, s.g.isDisplaced(s.user), r.scheduled, end)
	return r, true
}

// finishReconnect records the end of a scheduled reconnect, if there is one. The caller must hold s.mu.
func (s *socket) finishReconnect(end ending) {
	if !s.resumeAt.IsZero() {
		s.g.recorder.record(Reconnect, s.g.isDisplaced(s.user), s.resumeAt, end)
		s.resumeAt = time.Time{}
		s.g.inFlight.Add(-1)
	}
}

// expire records what is still in progress as timed out. A heartbeat may have been sent just now.
func (s *socket) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.pending {
		if r.action != Heartbeat || time.Since(r.scheduled) > responseTimeout {
			s.finish(id, ending{timedOut: true})
		}
	}
	s.finishReconnect(ending{timedOut: true})
}

// missing returns the number of changes that only other sockets have seen.
func (s *socket) missing() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, rev := range s.cursors {
		if c := s.g.channels[id]; c != nil {
			n += int64(max(c.head.Load(), rev) - rev) //nolint:gosec // revs are below 2^53
		}
	}
	return n
}
