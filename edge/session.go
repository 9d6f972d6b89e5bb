package edge

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// session is one client socket. It outlives the gateways that serve it. Each time it is opened on a
// gateway it gets a new attachment with a new ID, so late frames for an earlier attachment are
// ignored.
type session struct {
	number  uint64 // identifies the session in logs
	claims  token.Claims
	ws      *websocket.Conn
	conn    *upgradedConn // the connection as seen by gorilla
	raw     net.Conn      // the underlying connection, used for writes
	out     sendQueue
	owner   *sockets
	resume  bool // the client announced a resume frame
	bucket  bucket
	closing atomic.Bool // further client frames are ignored

	// Poller state for non-TLS sockets. A TLS socket has a reader goroutine instead.
	br         *bufio.Reader // gorilla's reader; has a buffer only while the socket is being read
	loop       *pollLoop
	slot       int32
	watched    bool        // registered with the loop's epoll instance
	deferFlush bool        // the poll loop is the reader and flushes links after the iteration
	parked     atomic.Bool // the socket has no reader until it becomes readable
	aborted    atomic.Bool // the connection is closed, and a reader must clean up

	lastSeen      atomic.Int64 // when the last client frame arrived, in Unix ns
	lastPing      atomic.Int64 // when the edge last sent a ping, in Unix ns
	drainDeadline atomic.Int64 // when a draining edge closes the socket, in Unix ns; 0 if unset
	abortDeadline atomic.Int64 // when to abort after sending the close frame, in Unix ns; 0 if unset

	mu            sync.Mutex
	att           *attachment // nil while not attached to a gateway
	detachedSince time.Time   // zero while open on a gateway
	notBefore     time.Time   // earliest time of the next attach attempt
	refusals      int         // consecutive refusals by gateways
	closed        bool
	helloAt       time.Time // zero until the hello is sent
	resumed       bool      // the client's resume frame has arrived
	idle          bool      // the client reported that its user is idle
	cursors       cursors
	lastEventAt   time.Time                       // latest event in the session's channels, as of the last detach
	awaiting      map[topology.ChannelID]struct{} // resume cursors that are not yet live or rejected
	pending       []*pendingRequest               // requests awaiting a response, sent or not, in request order
	presence      *presenceSubscription           // nil until the client subscribes
	pendingBytes  int
	nextReq       uint64
	repairs       int
	repairsAt     time.Time
}

// attachment binds a session to one gateway link, which never changes. opened is guarded by the
// session's mu.
type attachment struct {
	id     topology.SessionID
	s      *session
	link   *gatewayLink
	opened bool
}

// pendingRequest is a post or mark_read request that has no response yet.
type pendingRequest struct {
	req           uint64
	id            string // the client's frame ID
	lane          int
	bytes         int
	build         func(topology.SessionID) frame.Frame
	sent          bool // sent to some gateway, so it may have been applied
	sentToCurrent bool // sent on the current attachment
	deadline      time.Time
	trace         *tracing.Span // nil if not traced
}

// push queues a frame, or starts closing the socket if the queue is full. It reports whether the
// caller must flush.
func (s *session) push(f []byte) (wake bool) {
	wake, full := s.out.push(f)
	if full {
		s.owner.metrics.slow.Inc()
		s.closing.Store(true)
		return s.out.close(false, slowWriteTimeout, closeFrame(closeResume, "client is too slow; reconnect and resume"))
	}
	return wake
}

// slowWriteTimeout limits each write while a slow socket is being closed. The queued events are
// still sent, so that a slow client resumes from later cursors.
const slowWriteTimeout = 2 * time.Second

// send queues an event and starts the writer.
func (s *session) send(event any) { s.sendFrame(wsFrame(opText, chat.Encode(event))) }

func (s *session) sendFrame(f []byte) {
	if s.push(f) {
		s.flush(nil)
	}
}

// closeTimeout is how long a client has to reply to a close frame.
const closeTimeout = time.Second

// write runs in the writer goroutine. It finishes a partial write and then drains the queue.
func (s *session) write(unwritten []byte) {
	last, err := s.out.write(unwritten, &s.owner.buffers)
	switch {
	case err != nil:
		s.abort()
	case last:
		s.abortDeadline.Store(time.Now().Add(closeTimeout).UnixNano())
		s.out.markFinished()
	}
}

// close closes the socket gracefully. It sends the queued frames, then events, then a close frame
// with code.
func (s *session) close(code uint16, reason string, events ...any) {
	fs := make([][]byte, 0, len(events)+1)
	for _, e := range events {
		fs = append(fs, wsFrame(opText, chat.Encode(e)))
	}
	s.closeWithFrames(append(fs, closeFrame(code, reason))...)
}

// closeWithFrames is like close but takes encoded frames, the last of which must be a close frame.
func (s *session) closeWithFrames(fs ...[]byte) {
	s.closing.Store(true)
	if s.out.close(false, writeTimeout, fs...) {
		s.flush(nil)
	}
	s.owner.release(s)
}

// closeRejected closes the socket of a user who has been denied access.
func (s *session) closeRejected(err error) {
	s.close(closeRefused, string(problem.KindOf(err)), errorEvent("", err))
}

// checkRevoked returns an error if the hello shows that the session's token predates a sign-out or
// that its sign-in was revoked. The cell cannot check this because it does not know which
// credential opened the socket.
func (s *session) checkRevoked(hello []byte) error {
	if !bytes.Contains(hello, []byte(`"signed_out_ts"`)) && !bytes.Contains(hello, []byte(`"ended_sessions"`)) { // fast path: most users have no revocations
		return nil
	}
	var h chat.Hello
	if err := json.Unmarshal(hello, &h); err != nil {
		return nil //nolint:nilerr // sendHello logs the decoding error
	}
	if err := checkSignInRevoked(s.claims, h.Ended); err != nil {
		return err
	}
	if h.SignedOutTS == nil || s.claims.Issued.After(h.SignedOutTS.Time()) {
		return nil
	}
	return problem.New(problem.Unauthentic, "the token was revoked; get a new one")
}

// closeDeleted closes the socket because its workspace has been deleted.
func (s *session) closeDeleted() {
	err := errDeleted()
	s.close(closeRefused, problem.Show(err), errorEvent("", err))
}

// sendError responds to a client frame with an error event. The session stays open.
func (s *session) sendError(id string, err error) {
	s.owner.metrics.refused.WithLabelValues(string(problem.KindOf(err))).Inc()
	s.send(errorEvent(id, err))
}

func errorEvent(id string, err error) chat.ErrorEvent {
	d := problem.DocumentOf(err)
	e := chat.ErrorEvent{Type: chat.TypeError, ID: id, Kind: string(d.Kind), Detail: d.Detail, Field: d.Field, Outcome: d.Outcome}
	if p, ok := errors.AsType[*problem.Error](err); ok {
		e.RetryMS = p.RetryAfter.Milliseconds()
	}
	return e
}

// sendHello queues the session's first hello and initializes the cursors from it. Without those
// cursors, a link failure before the first event would leave a gap. The caller must hold s.mu.
func (s *session) sendHello(payload []byte, now time.Time) (wake bool) {
	var h chat.Hello
	if err := json.Unmarshal(payload, &h); err != nil {
		s.owner.log.Warn("failed to decode hello event", "session", s.number, "err", err)
	}
	s.helloAt = now
	s.cursors = slices.Grow(s.cursors, len(h.Channels)+1)
	s.initCursor(chat.UserCursor, topology.Rev(h.URev))
	if !s.resume {
		for _, c := range h.Channels {
			s.initCursor(c.ID, c.Rev)
		}
	}
	return s.out.open(wsFrame(opText, payload))
}

func (s *session) initCursor(ch topology.ChannelID, rev topology.Rev) {
	if s.cursors.find(ch) == nil {
		s.cursors.put(&cursor{channel: ch, rev: rev})
	}
}

// bucket is a token bucket. It is not safe for concurrent use; a session's bucket is used only by
// its reader.
type bucket struct {
	perS, burst float64
	tokens      float64
	at          time.Time
	refused     int // consecutive rejections
}

// allow consumes a token if one is available. Otherwise it returns the time until the next one.
func (b *bucket) allow(now time.Time) (ok bool, wait time.Duration) {
	b.tokens = min(b.burst, b.tokens+now.Sub(b.at).Seconds()*b.perS)
	b.at = now
	if b.tokens < 1 {
		b.refused++
		return false, time.Duration((1 - b.tokens) / b.perS * float64(time.Second))
	}
	b.tokens--
	b.refused = 0
	return true, 0
}
