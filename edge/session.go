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

// session is one client socket. It outlives the gateways that serve it: each
// opening at a gateway is an attachment with an id of its own, so that what is
// still under way from an earlier one finds nobody.
type session struct {
	number  uint64 // for the log
	claims  token.Claims
	ws      *websocket.Conn
	conn    *upgradedConn // what gorilla has
	raw     net.Conn      // the same, to write to
	out     sendQueue
	owner   *sockets
	resume  bool // the client announced a resume frame
	bucket  bucket
	closing atomic.Bool // no more frames are taken from the client

	// A plain socket is read by its loop; one below TLS by a goroutine, and has
	// none of these.
	br         *bufio.Reader // gorilla's, with a buffer only while the socket is read
	loop       *pollLoop
	slot       int32
	watched    bool        // the loop's epoll instance knows the socket
	deferFlush bool        // its loop reads it, and flushes links at the end of its turn
	parked     atomic.Bool // nobody reads it, until it has something
	aborted    atomic.Bool // it was closed, and its reader has to notice

	lastSeen      atomic.Int64 // unix ns of the client's last sign of life
	lastPing      atomic.Int64 // unix ns of our last ping
	drainDeadline atomic.Int64 // unix ns by which a draining edge closes it; 0 = stays
	abortDeadline atomic.Int64 // unix ns by which it is cut, its close frame being out; 0 = not yet

	mu            sync.Mutex
	att           *attachment // nil: at no gateway
	detachedSince time.Time   // since when; zero while open at a gateway
	notBefore     time.Time   // of the next try
	refusals      int         // by gateways, in a row
	closed        bool
	helloAt       time.Time // when the hello was given; zero before
	resumed       bool      // the client's resume frame is here
	idle          bool      // the client said that its user is away
	cursors       cursors
	lastEventAt   time.Time                       // in its channels, last, as of its leaving the last gateway
	awaiting      map[topology.ChannelID]struct{} // resumed by the client, neither live nor passed over
	pending       []*pendingRequest               // sent to a gateway and not answered, or not yet sent; by Req
	pendingBytes  int
	nextReq       uint64
	repairs       int
	repairsAt     time.Time
}

// attachment is a session at a gateway. Its link is fixed; opened is guarded by
// the session's mu.
type attachment struct {
	id     topology.SessionID
	s      *session
	link   *gatewayLink
	opened bool
}

// pendingRequest is a client's post or mark that has no answer yet.
type pendingRequest struct {
	req           uint64
	id            string // the client's
	lane          int
	bytes         int
	build         func(topology.SessionID) frame.Frame
	sent          bool // to any gateway: its outcome is unknown until answered
	sentToCurrent bool // to the present one
	deadline      time.Time
	trace         *tracing.Span // nil = it isn't traced
}

// push queues an event for the socket. It reports whether the caller has to
// start the writer.
func (s *session) push(f []byte) (wake bool) {
	wake, full := s.out.push(f)
	if full {
		s.owner.metrics.slow.Inc()
		s.closing.Store(true)
		return s.out.close(false, slowWriteTimeout, closeFrame(closeResume, "too slow: connect again and resume"))
	}
	return wake
}

// slowWriteTimeout is how long a slow socket gets for each portion of what waits for it:
// a client that only reads slowly comes back with cursors further on.
const slowWriteTimeout = 2 * time.Second

// send queues an event and starts the writer.
func (s *session) send(event any) { s.sendFrame(wsFrame(opText, chat.Encode(event))) }

func (s *session) sendFrame(f []byte) {
	if s.push(f) {
		s.flush(nil)
	}
}

// closeTimeout is how long a client has to answer a close frame.
const closeTimeout = time.Second

// write writes rest, and runs while the queue has something.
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

// close closes the socket in order: what waits, then events, then the code.
func (s *session) close(code uint16, reason string, events ...any) {
	fs := make([][]byte, 0, len(events)+1)
	for _, e := range events {
		fs = append(fs, wsFrame(opText, chat.Encode(e)))
	}
	s.closeWithFrames(append(fs, closeFrame(code, reason))...)
}

// closeWithFrames does the same with frames, the last of which closes.
func (s *session) closeWithFrames(fs ...[]byte) {
	s.closing.Store(true)
	if s.out.close(false, writeTimeout, fs...) {
		s.flush(nil)
	}
	s.owner.release(s)
}

// closeRejected closes the socket because its user may not be served.
func (s *session) closeRejected(err error) {
	s.close(closeRefused, string(problem.KindOf(err)), errorEvent("", err))
}

// checkRevoked says why a hello is not for this session: its token was made before the user was signed
// out, or its sign-in has ended, which a cell can't know.
func (s *session) checkRevoked(hello []byte) error {
	if !bytes.Contains(hello, []byte(`"signed_out_ts"`)) && !bytes.Contains(hello, []byte(`"ended_sessions"`)) { // most were never
		return nil
	}
	var h chat.Hello
	if err := json.Unmarshal(hello, &h); err != nil {
		return nil //nolint:nilerr // greet tells of it
	}
	if err := checkSignInRevoked(s.claims, h.Ended); err != nil {
		return err
	}
	if h.SignedOutTS == nil || s.claims.Issued.After(h.SignedOutTS.Time()) {
		return nil
	}
	return problem.New(problem.Unauthentic, "the token was revoked; get a new one")
}

// closeDeleted closes the socket because its workspace is no more.
func (s *session) closeDeleted() {
	err := errDeleted()
	s.close(closeRefused, problem.Show(err), errorEvent("", err))
}

// sendError answers a client's frame with an error; the session goes on.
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

// sendHello gives the client its hello, once, and takes from it where a session that
// starts now is: without that a link that dies before its first event would
// leave a gap. The caller holds s.mu.
func (s *session) sendHello(payload []byte, now time.Time) (wake bool) {
	var h chat.Hello
	if err := json.Unmarshal(payload, &h); err != nil {
		s.owner.log.Warn("a hello could not be read", "session", s.number, "err", err)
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

// bucket is a token bucket, used by the reader alone.
type bucket struct {
	perS, burst float64
	tokens      float64
	at          time.Time
	refused     int // in a row
}

// allow reports whether one more frame is allowed now, else when.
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
