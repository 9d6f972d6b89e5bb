package edge

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/server/pauses"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/frame"
	"parley/regions"
)

// gatewayLink is the link.Handler for one connection to a gateway. Attachments and groups are
// scoped to that connection.
type gatewayLink struct {
	pool      *pool
	peer      *peer
	gateway   regions.Gateway
	createdAt time.Time
	path      *relayedPath  // nil if the link is direct
	drained   atomic.Bool   // the gateway sent Draining
	ready     chan struct{} // closed once conn, incarnation and abandoned are set
	conn      *link.Conn
	// incarnation comes from the gateway's Welcome. abandoned is set if the gateway belongs to the
	// wrong cell.
	incarnation  topology.Incarnation
	abandoned    bool
	lanes        [frame.Lanes + 1]lane
	pendingOpens atomic.Int64 // attachments that the gateway has not accepted yet

	mu          sync.Mutex
	attachments map[topology.SessionID]*attachment
	byWorkspace map[topology.WorkspaceID]map[*attachment]struct{}
	dead        bool
}

// frameBatch collects the actions caused by one batch of frames. They run after the batch, without
// locks, so each socket is flushed once regardless of how many frames it received.
type frameBatch struct {
	groups []*group // groups with frames not yet delivered to their members
	wake   []*clientSocket
	repair []*attachment
	retry  []*attachment // to reattach after a backoff
	move   []*attachment // to reattach immediately

	rejected []rejection
}

// rejection is a session that must be closed, and the reason.
type rejection struct {
	s   *session
	err error
}

func newGatewayLink(p *peer) *gatewayLink {
	return &gatewayLink{
		pool: p.pool, peer: p, gateway: p.gateway, createdAt: time.Now(), ready: make(chan struct{}),
		attachments: map[topology.SessionID]*attachment{}, byWorkspace: map[topology.WorkspaceID]map[*attachment]struct{}{},
	}
}

// queue buffers frames until the next flush. It ignores a closed link, which Closed handles.
func (w *gatewayLink) queue(lane int, fs ...frame.Frame) {
	if err := w.conn.Send(lane, fs...); err != nil && w.conn.Err() == nil {
		w.pool.log.Warn("failed to send frame", "gateway", string(w.gateway.ID), "err", err)
	}
}

func (w *gatewayLink) flush() { w.conn.Flush() }

// lazyFlushDelay is how long a frame that no user waits for, such as a read mark, may wait for others to share its packet.
const lazyFlushDelay = 25 * time.Millisecond

func (w *gatewayLink) flushSoon() { w.conn.FlushWithin(lazyFlushDelay) }

func (w *gatewayLink) send(lane int, fs ...frame.Frame) {
	w.queue(lane, fs...)
	w.flush()
}

// openEnded records that an attachment was accepted or detached, which makes room for another.
func (w *gatewayLink) openEnded() {
	w.pendingOpens.Add(-1)
	sleep.Wake(w.peer.wake)
}

func (w *gatewayLink) find(id topology.SessionID) *attachment {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.attachments[id]
}

// add registers an attachment. It returns false if the link has closed.
func (w *gatewayLink) add(a *attachment) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dead {
		return false
	}
	w.attachments[a.id] = a
	ws := a.s.credential.workspace
	if w.byWorkspace[ws] == nil {
		w.byWorkspace[ws] = map[*attachment]struct{}{}
	}
	w.byWorkspace[ws][a] = struct{}{}
	return true
}

func (w *gatewayLink) drop(a *attachment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.attachments, a.id)
	ws := a.s.credential.workspace
	delete(w.byWorkspace[ws], a)
	if len(w.byWorkspace[ws]) == 0 {
		delete(w.byWorkspace, ws)
	}
}

func (w *gatewayLink) all() []*attachment {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(make([]*attachment, 0, len(w.attachments)), maps.Values(w.attachments))
}

// stranded returns the attachments of the workspaces that the routes have assigned to another cell.
func (w *gatewayLink) stranded() (as []*attachment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ws, attached := range w.byWorkspace {
		if r, ok := w.pool.routes.Route(ws); ok && r.Cell != w.gateway.Cell && r.Cell != regions.Nowhere {
			as = slices.AppendSeq(as, maps.Keys(attached))
		}
	}
	return as
}

func (w *gatewayLink) ofWorkspace(ws topology.WorkspaceID) []*attachment {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(make([]*attachment, 0, len(w.byWorkspace[ws])), maps.Keys(w.byWorkspace[ws]))
}

// Frames implements link.Handler.
func (w *gatewayLink) Frames(_ *link.Conn, laneNo int, fs []frame.Frame) {
	<-w.ready // closed immediately after Dial returns
	if w.abandoned {
		return
	}
	l := &w.lanes[laneNo]
	batch := &l.batch
	if laneNo == frame.Control {
		for _, f := range fs {
			w.handleControlFrame(f, batch)
		}
	} else {
		l.mu.Lock()
		for _, f := range fs {
			w.handleLaneFrame(l, f, batch)
		}
		batch.deliver()
		l.mu.Unlock()
	}
	w.pool.flushers.flush(batch.wake)
	for _, a := range batch.repair {
		w.pool.repair(a)
	}
	for _, a := range batch.retry {
		w.pool.reattachWithBackoff(a)
	}
	if len(batch.move) > 0 {
		w.pool.reattach(batch.move, false)
		w.closeLater(batch.move)
	}
	for _, d := range batch.rejected {
		d.s.closeRejected(d.err)
	}
	batch.reset()
}

// movedCloseDelay postpones the Close frames for sessions that the gateway itself redirected. This
// lets them reopen first on the new gateway, which may share the machine. The old gateway sends
// them nothing in the meantime.
const movedCloseDelay = 250 * time.Millisecond

func (w *gatewayLink) closeLater(as []*attachment) {
	closes := make([]frame.Frame, len(as))
	for i, a := range as {
		closes[i] = frame.Close{Session: a.id}
	}
	time.AfterFunc(movedCloseDelay, func() {
		if w.conn.Err() == nil {
			w.send(frame.Control, closes...)
		}
	})
}

// push queues a frame for a socket, which is flushed after the batch.
func (b *frameBatch) push(c *clientSocket, f []byte) {
	if c.push(f) {
		b.wake = append(b.wake, c)
	}
}

// reset empties the batch, keeping its buffers for reuse.
func (b *frameBatch) reset() {
	clear(b.wake)
	*b = frameBatch{groups: b.groups[:0], wake: b.wake[:0]}
}

// Closed implements link.Handler.
func (w *gatewayLink) Closed(_ *link.Conn, err error) {
	<-w.ready
	if w.abandoned {
		return
	}
	w.mu.Lock()
	w.dead = true
	w.mu.Unlock()
	w.pool.handleLinkClosed(w, err)
}

// handleLaneFrame handles a frame from a channel's or user's lane. The caller must hold l.mu.
func (w *gatewayLink) handleLaneFrame(l *lane, f frame.Frame, batch *frameBatch) {
	switch f := f.(type) {
	case frame.GroupFrame:
		if g := l.groups[f.Group]; g != nil {
			w.handleGroupFrame(g, f, batch)
		}
		return
	case frame.Answer: // responses are not ordered relative to events
		if a := w.find(f.Session); a != nil && a.s.handleResponse(a, f, batch) {
			batch.retry = append(batch.retry, a)
		}
		return
	}
	batch.deliver() // deliver buffered events first, because the frames below may change group membership
	switch f := f.(type) {
	case frame.SessionFrame:
		if a := w.find(f.Session); a != nil {
			a.handleSessionFrame(f, batch)
		}
	case frame.GroupOpen:
		if l.groups == nil {
			l.groups = map[frame.GroupID]*group{}
		}
		if l.groups[f.Group] == nil { // ignore a duplicate
			l.groups[f.Group] = &group{lane: l, channel: f.Channel, rev: f.Rev}
		}
	case frame.Join:
		if g := l.groups[f.Group]; g != nil {
			w.handleJoin(g, f, batch)
		}
	case frame.Leave:
		if g := l.groups[f.Group]; g != nil {
			w.handleLeave(g, f)
		}
	case frame.GroupClose:
		if g := l.groups[f.Group]; g != nil {
			g.removeAll()
			delete(l.groups, f.Group)
		}
	default:
		w.conn.Close(problem.New(problem.Invalid, "unexpected frame %s on a channel lane", frame.Name(f)))
	}
}

// handleControlFrame handles a frame from the control lane.
func (w *gatewayLink) handleControlFrame(f frame.Frame, batch *frameBatch) {
	switch f := f.(type) {
	case frame.Opened:
		if a := w.find(f.Session); a != nil {
			a.handleOpened(f.Payload, batch)
		}
	case frame.Refused:
		if a := w.find(f.Session); a != nil {
			w.handleRefused(a, f, batch)
		}
	case frame.Draining:
		w.peer.handleDraining(w, time.Duration(min(f.AfterMS, uint64(maxDrainTimeout.Milliseconds())))*time.Millisecond) //nolint:gosec // capped at maxDrainTimeout
	case frame.Moved:
		w.handleMoved(f, batch)
	case frame.Changed:
		w.peer.queue.promoteMembers(f.Channel)
		sleep.Wake(w.peer.wake)
	case frame.Moving:
		if r, ok := w.pool.routes.Route(f.Workspace); ok && r.Cell == w.gateway.Cell { // only the owning cell may announce a move
			w.pool.preconnect(f.Cell, w.ofWorkspace(f.Workspace))
		}
	case frame.Answer:
		if a := w.find(f.Session); a != nil && a.s.handleResponse(a, f, batch) {
			batch.retry = append(batch.retry, a)
		}
	case frame.SessionFrame:
		if a := w.find(f.Session); a != nil {
			a.handleSessionFrame(f, batch)
		}
	default:
		w.conn.Close(problem.New(problem.Invalid, "unexpected frame %s on the control lane", frame.Name(f)))
	}
}

// maxDrainTimeout caps the drain period that a gateway may request.
const maxDrainTimeout = 5 * time.Minute

func (w *gatewayLink) handleRefused(a *attachment, f frame.Refused, batch *frameBatch) {
	if w.isOutage(a.s, f) {
		a.s.socket.close(closeResume, "the workspace is unavailable", errorEvent("", &problem.Error{Kind: f.Kind, Msg: f.Detail, RetryAfter: cellapi.OutageRetry}))
		return
	}
	switch f.Kind {
	case problem.Moved, problem.Unavailable, problem.Unknown, problem.Internal, problem.Exhausted, problem.Full, problem.NotOwner, problem.Fenced:
		w.pool.log.Info("gateway refused session; will retry", "gateway", string(w.gateway.ID),
			"session", a.s.number, "workspace", string(a.s.credential.workspace), "err", f.Detail)
		if f.Kind == problem.Exhausted { // the workspace has had its share, so an early retry only adds load
			a.s.retries.postpone(time.Now(), time.Duration(min(f.RetryMS, uint64(maxBackoff.Milliseconds())))*time.Millisecond) //nolint:gosec // capped at maxBackoff
		}
		batch.retry = append(batch.retry, a)
	default:
		a.s.closeRejected(problem.New(f.Kind, "%s", f.Detail))
	}
}

// outageRefusals is how often a session is retried before its client learns of an outage. The
// retries take about a second, which paces clients that reconnect without a delay.
const outageRefusals = 3

// isOutage reports whether a refusal means that the session cannot be served until an operator
// intervenes. The client then gets the reason without waiting for HomelessMax.
func (w *gatewayLink) isOutage(s *session, f frame.Refused) bool {
	if f.Kind != problem.Unavailable || f.RetryMS < uint64(cellapi.OutageRetry.Milliseconds()) || w.pool.hasServingGateway(w.gateway) { //nolint:gosec // a positive constant
		return false
	}
	return s.retries.refusedAtLeast(outageRefusals)
}

// handleMoved updates the route and reattaches the workspace's sessions in the owning cell.
func (w *gatewayLink) handleMoved(f frame.Moved, batch *frameBatch) {
	now := time.Now()
	w.pool.metrics.pauses.record(f.Workspace, pauses.Move, now, now) // attribute adjacent waits to the move
	cell := f.Cell
	if cell == "" {
		cell = w.gateway.Cell
	}
	r, ok := w.pool.routes.Route(f.Workspace)
	if !ok || f.Epoch > r.Epoch && r.Cell == w.gateway.Cell { // only the owning cell may change an existing route
		w.pool.routes.Prefer(topology.Route{Workspace: f.Workspace, Cell: cell, Epoch: f.Epoch})
		batch.move = append(batch.move, w.ofWorkspace(f.Workspace)...)
		return
	}
	if r.Cell != w.gateway.Cell { // the route has already been updated
		batch.move = append(batch.move, w.ofWorkspace(f.Workspace)...)
		return
	}
	batch.retry = append(batch.retry, w.ofWorkspace(f.Workspace)...)
}
