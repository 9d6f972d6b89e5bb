package gateway

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/link"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// peer is the link.Handler for one link from an edge. Session and group state is scoped to that
// link.
type peer struct {
	g            *Gateway
	edge         topology.EdgeID
	incarnation  topology.Incarnation
	conn         atomic.Pointer[link.Conn]      // set by the first call to Frames
	groups       atomic.Uint64                  // last group ID assigned
	opens        atomic.Uint64                  // total sessions opened
	catchUpLocks [frame.Lanes + 1]chan struct{} // per-lane lock for sending catch-up

	mu       sync.Mutex
	sessions map[topology.SessionID]*session
	moved    map[topology.WorkspaceID]uint64 // value of opens when Moved was last sent
	dead     bool
}

func newPeer(g *Gateway, h frame.Hello) *peer {
	p := &peer{
		g: g, edge: h.Edge, incarnation: h.Incarnation, sessions: map[topology.SessionID]*session{}, moved: map[topology.WorkspaceID]uint64{},
	}
	for i := range p.catchUpLocks {
		p.catchUpLocks[i] = make(chan struct{}, 1)
	}
	return p
}

// close closes the link. A link that has not delivered any frames yet is left to its liveness
// check.
func (p *peer) close(reason error) {
	if c := p.conn.Load(); c != nil {
		c.Close(reason)
	}
}

func (p *peer) sendDraining() {
	p.sendControl(frame.Draining{AfterMS: uint64(p.g.cfg.DrainAfter.Milliseconds())}) //nolint:gosec // DrainAfter is positive
	p.flush()
}

// Catch-up waits while a lane's backlog is at least an eighth of the size that would close the
// link. This leaves room for concurrent catch-ups and live events.
const (
	backlogBytesMax     = link.LaneBytesMax / 8
	backlogPollInterval = 5 * time.Millisecond
)

// lockLane acquires the lane's catch-up lock and waits until the lane has capacity (G4). This lock
// must be acquired before follower.mu.
func (p *peer) lockLane(ctx context.Context, lane int) (release func(), err error) {
	lock := p.catchUpLocks[lane]
	select {
	case lock <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := p.waitForCapacity(ctx, lane); err != nil {
		<-lock
		return nil, err
	}
	return func() { <-lock }, nil
}

func (p *peer) waitForCapacity(ctx context.Context, lane int) error {
	c := p.conn.Load()
	if c == nil || c.Pending(lane) < backlogBytesMax {
		return ctx.Err()
	}
	c.Flush()
	t := time.NewTicker(backlogPollInterval)
	defer t.Stop()
	for c.Pending(lane) >= backlogBytesMax {
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// movedMax limits the size of peer.moved.
const movedMax = 10_000

// sendMoved notifies the edge that this cell does not serve the session's workspace. One Moved
// frame covers all of the workspace's sessions, so it is skipped if one was sent after s was
// opened.
func (p *peer) sendMoved(s *session, f frame.Moved) {
	p.mu.Lock()
	sent := p.moved[f.Workspace] >= s.number
	if !sent {
		if len(p.moved) >= movedMax {
			clear(p.moved)
		}
		p.moved[f.Workspace] = p.opens.Load()
	}
	p.mu.Unlock()
	if !sent {
		p.sendControl(f)
		p.flush()
	}
}

// sendMoving announces a workspace's target cell if the edge supports the Moving frame.
func (p *peer) sendMoving(f frame.Moving) {
	if c := p.conn.Load(); c != nil && c.Moving() {
		p.sendControl(f)
		p.flush()
	}
}

// sendControl queues a frame that has no revs on the control lane.
func (p *peer) sendControl(f frame.Frame) { p.send(frame.Control, 0, f) }

// send queues a frame, with its stored revs converted to timeline t. It ignores a closed link, which
// Closed handles.
func (p *peer) send(lane int, t topology.Timeline, f frame.Frame) {
	c := p.conn.Load()
	if c == nil {
		return
	}
	if t != 0 {
		f = toWire(f, t, p.g.eventRevs)
	}
	if err := c.Send(lane, f); err != nil && c.Err() == nil {
		p.g.log.Warn("failed to send frame", "edge", string(p.edge), "err", err)
	}
}

// flush transmits the queued frames. Under load it delays briefly to batch them with later frames.
func (p *peer) flush() {
	if c := p.conn.Load(); c != nil {
		c.FlushWithin(link.Gather(p.g.postsInFlight.Load()))
	}
}

func (p *peer) find(id topology.SessionID) *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sessions[id]
}

// Frames implements link.Handler. It never blocks; slow operations run in separate goroutines.
func (p *peer) Frames(c *link.Conn, lane int, fs []frame.Frame) {
	if p.conn.Swap(c) == nil {
		p.g.peers.add(p)
		if p.g.admission.isDraining() {
			p.sendDraining()
		}
	}
	for _, f := range fs {
		if !p.handleFrame(f) {
			c.Close(problem.New(problem.Invalid, "unexpected frame %s from edge on lane %d", frame.Name(f), lane))
			return
		}
	}
	p.flush()
}

func (p *peer) handleFrame(f frame.Frame) bool {
	switch f := f.(type) {
	case frame.Open:
		p.open(f)
	case frame.Resume:
		if s := p.find(f.Session); s != nil {
			s.resume(f.Cursors, f.Last)
		}
	case frame.ResumeGroup:
		for _, id := range f.Sessions {
			if s := p.find(id); s != nil {
				s.resume([]frame.Cursor{{Channel: f.Channel, Rev: f.Rev}}, false)
			}
		}
	case frame.Close:
		if s := p.find(f.Session); s != nil {
			s.close()
		}
	case frame.Activity:
		if s := p.find(f.Session); s != nil {
			s.setActive(f.Active)
		}
	case frame.PresenceSubscribe:
		if s := p.find(f.Session); s != nil {
			p.g.presence.watcher.handleSubscribe(s, f.Users)
		}
	case frame.Post:
		if s := p.find(f.Session); s != nil {
			s.post(f)
		}
	case frame.MarkRead:
		if s := p.find(f.Session); s != nil {
			s.markRead(f)
		}
	case frame.Typing:
		if s := p.find(f.Session); s != nil {
			s.typing(f.Channel)
		}
	default:
		return false
	}
	return true
}

// open starts a session. Reusing an open session's ID is a protocol error by the edge; the new
// session replaces the old one as if Close had been sent.
func (p *peer) open(f frame.Open) {
	if old := p.find(f.Session); old != nil {
		old.close()
	}
	s := newSession(p, f)
	g := p.g
	if reason := g.admission.admit(); reason != nil {
		p.sendControl(frame.Refused{Session: f.Session, Kind: reason.Kind, Detail: reason.Msg, RetryMS: retryMS})
		return
	}
	p.mu.Lock()
	dead := p.dead
	p.sessions[f.Session] = s
	p.mu.Unlock()
	if dead {
		s.close()
		return
	}
	g.tasks.spawn(s.start)
}

// retryMS is how long an edge should wait before retrying a refused session, in milliseconds.
const retryMS = 1000

// Closed implements link.Handler. It closes all of the link's sessions.
func (p *peer) Closed(_ *link.Conn, err error) {
	p.mu.Lock()
	p.dead = true
	all := make([]*session, 0, len(p.sessions))
	for _, s := range p.sessions {
		all = append(all, s)
	}
	p.mu.Unlock()
	for _, s := range all {
		s.close()
	}
	p.g.peers.remove(p)
	p.g.log.Info("link closed", "edge", string(p.edge), "sessions", len(all), "err", err)
}
