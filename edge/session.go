package edge

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"parley/internal/auth/token"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// session connects one client socket to a gateway, and outlives the gateways that serve it. Its
// parts are stored inline, because an edge holds a session for every idle connection.
type session struct {
	number        uint64 // identifies the session in logs
	owner         *sockets
	credential    credential
	socket        clientSocket
	frameLimit    rate.Limiter
	framesRefused int // consecutive frames over the limit; used only by the socket's reader
	requests      requestQueue
	presence      clientPresence
	retries       attachRetries
	queuedOn      atomic.Pointer[peer] // the peer in whose queue the session waits, if any

	// mu guards both fields, because only frames for the current attachment may advance the stream.
	mu      sync.Mutex
	binding gatewayBinding
	stream  eventStream
}

// newSession returns a session whose socket the caller must initialize. resume means that the
// client announced a resume frame.
func newSession(k *sockets, c token.Claims, resume bool, now time.Time) *session {
	return &session{
		number: k.next.Add(1), owner: k, credential: credentialOf(c),
		frameLimit: *rate.NewLimiter(rate.Limit(k.cfg.FramesPerS), k.cfg.FramesBurst),
		requests:   requestQueue{total: &k.pool.pending},
		binding:    gatewayBinding{detachedSince: now},
		stream:     eventStream{resumeAnnounced: resume},
	}
}

// socketClosing implements socketHandler. It detaches the session from its gateway for good.
func (s *session) socketClosing() {
	s.mu.Lock()
	a := s.binding.close()
	s.mu.Unlock()
	s.requests.discard()
	if a != nil {
		a.detach(true)
	}
}

// socketClosed implements socketHandler.
func (s *session) socketClosed() { s.owner.remove(s) }

// closeRejected closes the socket of a user who has been denied access.
func (s *session) closeRejected(err error) {
	s.socket.close(closeRefused, string(problem.KindOf(err)), errorEvent("", err))
}

// closeDeleted closes the socket because its workspace has been deleted.
func (s *session) closeDeleted() {
	err := errDeleted()
	s.socket.close(closeRefused, problem.Show(err), errorEvent("", err))
}

// sendError responds to a client frame with an error event. The session stays open.
func (s *session) sendError(id string, err error) {
	s.owner.metrics.refused.WithLabelValues(string(problem.KindOf(err))).Inc()
	s.socket.send(errorEvent(id, err))
}

func errorEvent(id string, err error) chat.ErrorEvent {
	d := problem.DocumentOf(err)
	e := chat.ErrorEvent{Type: chat.TypeError, ID: id, Kind: string(d.Kind), Detail: d.Detail, Field: d.Field, Outcome: d.Outcome}
	if p, ok := errors.AsType[*problem.Error](err); ok {
		e.RetryMS = p.RetryAfter.Milliseconds()
	}
	return e
}

// enforceDeadlines fails the requests that have timed out, pings a silent client, and closes the
// socket if one of its deadlines has passed.
func (s *session) enforceDeadlines(now time.Time) {
	cfg, deadlines := &s.owner.cfg, &s.socket.deadlines
	silent := deadlines.silence(now)
	// This precedes the reads below, so that it cannot overwrite a checkSoon for a change that they miss.
	deadlines.skipUntil.Store(now.Add(min(cfg.Heartbeat-silent, s.credential.expires.Time().Sub(now))).UnixNano())
	responseWait := s.expireRequests(now)
	s.mu.Lock()
	closed, gatewayWait := s.binding.closed, s.binding.detachedFor(now)
	started, resumeOverdue := s.stream.started(), s.stream.resumeOverdue(now)
	waiting := !s.binding.detachedSince.IsZero() || s.stream.expectsResume()
	hasLink := s.binding.current != nil || s.queuedOn.Load() != nil
	s.mu.Unlock()
	if !started {
		s.reportWaiting(now, hasLink, gatewayWait)
	}
	if waiting || !s.requests.empty() || deadlines.drain.isSet() || deadlines.abort.isSet() {
		deadlines.checkSoon()
	}
	if max(gatewayWait, responseWait) >= minPause && !closed {
		s.owner.metrics.pauses.observeSocket(s.credential.workspace, gatewayWait, responseWait, now)
		s.owner.metrics.waits.record(s.credential.workspace, max(gatewayWait, responseWait))
	}
	switch {
	case deadlines.abort.passed(now):
		s.socket.abort()
	case closed:
	case deadlines.drain.passed(now):
		s.socket.close(closeGoingAway, "the edge is shutting down")
	case s.credential.expired(now):
		s.socket.close(closeToken, "the token has expired", errorEvent("", problem.New(problem.Unauthentic, "the token has expired")))
	case silent > 3*cfg.Heartbeat:
		s.socket.close(closeResume, "heartbeat timed out")
	case resumeOverdue:
		err := problem.Field("type", "no resume frame was received within %s of connecting with resume=1", chat.ResumeWait)
		s.socket.close(closeMisuse, "no resume frame", errorEvent("", err))
	case gatewayWait > cfg.HomelessMax:
		s.socket.close(closeResume, "the workspace's cell can't be reached", errorEvent("", problem.New(problem.Unavailable, "the workspace's cell can't be reached")))
	case silent > cfg.Heartbeat && deadlines.claimPing(now, cfg.Heartbeat) && started: // nothing may be sent before the hello
		s.socket.sendFrame(wsFrame(opPing, nil))
	}
}

// revalidate closes the socket if its workspace was deleted or its token's issuer or signing key was revoked.
func (s *session) revalidate() {
	switch {
	case s.owner.pool.routes.deleted(s.credential.workspace):
		s.closeDeleted()
	case s.credential.keyRevoked(s.owner.verifier):
		s.socket.close(closeToken, "the token's issuer or signing key was revoked", errorEvent("", errTokenRevoked()))
	}
}
