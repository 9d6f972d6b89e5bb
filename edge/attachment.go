package edge

import (
	"encoding/json"
	"time"

	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// gatewayBinding records which gateway serves a session. A session has at most one attachment, and
// gets no new one after it has closed. The session's mu guards it.
type gatewayBinding struct {
	current       *attachment // nil while not attached to a gateway
	detachedSince time.Time   // zero while open on a gateway
	closed        bool
}

func (b *gatewayBinding) needsGateway() bool { return !b.closed && b.current == nil }

// markOpened records that the gateway has accepted the current attachment.
func (b *gatewayBinding) markOpened() { b.detachedSince = time.Time{} }

// awaitsOpened reports whether a is the current attachment and its gateway has not accepted it yet.
func (b *gatewayBinding) awaitsOpened(a *attachment) bool {
	return b.current == a && !b.detachedSince.IsZero()
}

// detach removes a if it is the current attachment, and reports whether it was.
func (b *gatewayBinding) detach(a *attachment) bool {
	if b.current != a {
		return false
	}
	b.current = nil
	if b.detachedSince.IsZero() {
		b.detachedSince = time.Now()
	}
	return true
}

// detachedFor returns how long the session has not been open on any gateway.
func (b *gatewayBinding) detachedFor(now time.Time) time.Duration {
	if b.detachedSince.IsZero() {
		return 0
	}
	return now.Sub(b.detachedSince)
}

// close prevents further attachments and returns the current one, if any.
func (b *gatewayBinding) close() *attachment {
	b.closed = true
	return b.current
}

// attachment binds a session to one gateway link. It is immutable. Each time a session is opened it
// gets a new attachment with a new ID, so late frames for an earlier one are ignored.
type attachment struct {
	id   topology.SessionID
	s    *session
	link *gatewayLink
}

// needsGateway reports whether the session is neither attached nor closed.
func (s *session) needsGateway() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.binding.needsGateway()
}

// lastEventAt returns the time of the latest event in the session's channels in Unix ns, as of the
// last detach.
func (s *session) lastEventAt() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.lastEventAt
}

// idleChannels returns the channels of a session that only has to continue its stream. idle is false if the client
// is waiting for its hello or for its resume.
func (s *session) idleChannels() (channels []topology.ChannelID, idle bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stream.started() || s.stream.expectsResume() || len(s.stream.awaiting) > 0 {
		return nil, false
	}
	channels = make([]topology.ChannelID, 0, len(s.stream.cursors))
	for _, c := range s.stream.cursors {
		if c.channel != chat.UserCursor {
			channels = append(channels, c.channel)
		}
	}
	return channels, true
}

// promote raises the session's priority if it is queued for a gateway.
func (s *session) promote(to openPriority) {
	if q := s.queuedOn.Load(); q != nil {
		q.queue.promote(s, to)
		sleep.Wake(q.wake)
	}
}

// attach makes a the session's attachment and queues its Open frame, unless the session is closed
// or already attached.
func (a *attachment) attach(epoch topology.Epoch) (sessionOpen, bool) {
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.binding.needsGateway() {
		return sessionOpen{}, false
	}
	if !a.link.add(a) { // the link has just closed
		a.link.pool.assignLater(s)
		return sessionOpen{}, false
	}
	s.binding.current = a
	s.queuedOn.Store(nil)
	a.link.pendingOpens.Add(1)
	o := sessionOpen{a: a, frame: frame.Open{Session: a.id, Workspace: s.credential.workspace, User: s.credential.user, Epoch: epoch}}
	o.cursors, o.resume = s.stream.prepareOpen(&o.frame)
	a.link.queue(frame.Control, o.frame) // under the lock, so that Open precedes the client's resume frame
	return o, true
}

// handleOpened sends the client its first hello, and the gateway everything that waited for it.
func (a *attachment) handleOpened(hello []byte, batch *frameBatch) {
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.binding.awaitsOpened(a) {
		return
	}
	if err := s.credential.checkRevoked(hello); err != nil {
		batch.rejected = append(batch.rejected, rejection{s, err})
		return
	}
	s.binding.markOpened()
	a.link.openEnded()
	s.retries.resetRefusals()
	reopened := s.stream.started()
	s.presence.connect(a, reopened)
	if !reopened {
		s.sendHello(hello, batch)
	}
	s.requests.connect(a, time.Now())
	a.link.flush()
}

// sendHello starts the stream and queues the session's first hello. The caller must hold s.mu.
func (s *session) sendHello(payload []byte, batch *frameBatch) {
	var h chat.Hello
	if err := json.Unmarshal(payload, &h); err != nil {
		s.owner.log.Warn("failed to decode hello event", "session", s.number, "err", err)
	}
	s.stream.start(&h, time.Now())
	if s.socket.pushHello(wsFrame(opText, payload)) {
		batch.wake = append(batch.wake, &s.socket)
	}
}

// handleSessionFrame delivers an event to one session.
func (a *attachment) handleSessionFrame(f frame.SessionFrame, batch *frameBatch) {
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.binding.current == a && s.stream.advance(f) && len(f.Payload) > 0 {
		batch.push(&s.socket, textFrameInPlace(f.Payload))
	}
}

// join adds the session to a group. It returns false if the session's cursor differs from the
// group's rev, in which case the session must be repaired. The caller must hold the lane's mu.
func (a *attachment) join(g *group) bool {
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.binding.current != a {
		return true
	}
	rev, ok := s.stream.join(g, a)
	if !ok {
		s.owner.log.Warn("session cursor does not match group rev; resuming session", "session", s.number,
			"channel", string(g.channel), "rev", uint64(rev), "group_rev", uint64(g.rev))
	}
	return ok
}

// leave unsubscribes the session from a group's channel. The caller must hold the lane's mu.
func (a *attachment) leave(g *group) {
	s := a.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.binding.current == a {
		s.stream.leave(g)
	}
}

// ungroup saves the rev of a group that has dropped all members in c, one of the session's cursors.
// The caller must hold the lane's mu.
func (a *attachment) ungroup(c *cursor) {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	c.ungroup()
}

// detach removes the session from its gateway and saves its current cursors. If sendClose is true,
// it also notifies the gateway. It returns false if the attachment was already detached.
func (a *attachment) detach(sendClose bool) bool {
	s := a.s
	s.mu.Lock()
	if s.binding.awaitsOpened(a) {
		a.link.openEnded()
	}
	if !s.binding.detach(a) {
		s.mu.Unlock()
		return false
	}
	s.socket.deadlines.checkSoon()
	s.requests.disconnect()
	s.presence.disconnect()
	memberships := s.stream.memberships()
	if failpoint.Mutant(failpoint.TrustOldLink) { // injected bug: keep accepting events from the old link
		s.stream.forkCursors()
		s.mu.Unlock()
		return true
	}
	s.mu.Unlock()
	a.link.drop(a)
	if sendClose {
		a.link.send(frame.Control, frame.Close{Session: a.id})
	}
	for _, m := range memberships {
		m.group.lane.mu.Lock()
		s.mu.Lock()
		s.stream.suspend(m)
		s.mu.Unlock()
		m.group.lane.mu.Unlock()
	}
	return true
}
