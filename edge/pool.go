package edge

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/failpoint"
	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/topology"
	"parley/internal/wire/frame"
	"parley/regions"
)

// pool is the edge's gateways and the sessions that look for one.
type pool struct {
	cfg      Config
	routes   *routeTable
	identity *pki.Bundle
	metrics  *metrics
	log      *slog.Logger
	sessions atomic.Uint64 // ids of attachments
	// inFlight is how much all sessions hold: with few nothing waits for anything.
	inFlight atomic.Int64
	flushers *flushers
	wg       sync.WaitGroup

	mu         sync.Mutex
	ctx        context.Context //nolint:containedctx // of run; nil before and after: peers are started within it
	peers      map[topology.GatewayID]*peer
	unassigned []*session  // at no gateway, none wanted them yet
	retryTimer *time.Timer // for their next look
	wake       chan struct{}
}

func newPool(cfg Config, t *routeTable, id *pki.Bundle, m *metrics, log *slog.Logger) *pool {
	return &pool{
		cfg: cfg, routes: t, identity: id, metrics: m, log: log, flushers: newFlushers(),
		peers: map[topology.GatewayID]*peer{}, retryTimer: time.NewTimer(assignRetryInterval), wake: make(chan struct{}, 1),
	}
}

const (
	// assignRetryInterval is the pause before a session without a gateway asks again: the
	// table may know better by then, or a gateway be back.
	assignRetryInterval = 100 * time.Millisecond
	// repairsMax within repairsWindow: a session that needs more is closed and
	// comes back with its own cursors.
	repairsMax    = 20
	repairsWindow = time.Minute
)

// start lets sessions be homed; run follows.
func (p *pool) start(ctx context.Context) {
	p.mu.Lock()
	p.ctx = ctx
	p.mu.Unlock()
}

// run homes seekers until ctx ends, then closes all links and waits.
func (p *pool) run(ctx context.Context) {
	defer p.retryTimer.Stop()
	for {
		select {
		case <-ctx.Done():
			p.stop()
			return
		case <-p.retryTimer.C:
		case <-p.wake:
		}
		p.mu.Lock()
		ss := p.unassigned
		p.unassigned = nil
		p.mu.Unlock()
		p.assign(ss...)
	}
}

func (p *pool) stop() {
	p.mu.Lock()
	p.ctx = nil
	p.unassigned = nil
	p.mu.Unlock()
	p.wg.Wait()
}

// routesChanged lets seekers look again at once, and peers that have left go.
func (p *pool) routesChanged() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// assign finds gateways for sessions that have none, or makes them wait. Those that go
// to one gateway are opened together, the busiest first, so that it resumes them by channel.
func (p *pool) assign(ss ...*session) {
	now := time.Now()
	var to []*peer
	for _, s := range busiestFirst(ss) {
		if q := p.assignOne(s, now); q != nil && !slices.Contains(to, q) {
			to = append(to, q)
		}
	}
	for _, q := range to {
		q.notify()
	}
}

// assignOne makes one session wait at the gateway that it is for, or for the next look: nil.
func (p *pool) assignOne(s *session, now time.Time) *peer {
	s.mu.Lock()
	skip, early := s.closed || s.att != nil, now.Before(s.notBefore)
	s.mu.Unlock()
	if skip {
		return nil
	}
	if early {
		p.assignLater(s)
		return nil
	}
	if p.routes.deleted(s.claims.Workspace) {
		s.closeDeleted()
		return nil
	}
	if r, ok := p.routes.Route(s.claims.Workspace); ok {
		ranked := rank(p.routes.gateways(r.Cell), s.claims.User, func(g regions.Gateway) bool { return p.shouldAvoid(g, now) })
		if len(ranked) > 0 && !p.inBackoff(ranked[0], now) {
			q := p.peerOf(ranked[0])
			q.enqueue(s)
			return q
		}
	}
	p.assignLater(s)
	return nil
}

// preconnect has links made to a cell that sessions are about to be moved to.
func (p *pool) preconnect(cell topology.CellID, as []*attachment) {
	now := time.Now()
	known := p.routes.gateways(cell)
	var to []*peer
	for _, a := range as {
		ranked := rank(known, a.s.claims.User, func(g regions.Gateway) bool { return p.shouldAvoid(g, now) })
		if len(ranked) == 0 {
			return
		}
		if q := p.peerOf(ranked[0]); !slices.Contains(to, q) {
			to = append(to, q)
		}
	}
	for _, q := range to {
		q.preconnect()
	}
}

// assignLater makes a session wait for the next look.
func (p *pool) assignLater(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx == nil {
		return
	}
	if p.unassigned = append(p.unassigned, s); len(p.unassigned) == 1 {
		p.retryTimer.Reset(assignRetryInterval)
	}
}

func (p *pool) findPeer(g regions.Gateway) *peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peers[g.ID]
}

func (p *pool) shouldAvoid(g regions.Gateway, now time.Time) bool {
	q := p.findPeer(g)
	return q != nil && q.shouldAvoid(g, now)
}

// linkDone is closed when the present link to a gateway ends; nil if there is none.
func (p *pool) linkDone(g regions.Gateway) <-chan struct{} {
	q := p.findPeer(g)
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.link == nil {
		return nil
	}
	return q.link.conn.Done()
}

func (p *pool) inBackoff(g regions.Gateway, now time.Time) bool {
	q := p.findPeer(g)
	return q != nil && q.inBackoff(now)
}

// peerOf is the peer of a gateway, made and started if need be.
func (p *pool) peerOf(g regions.Gateway) *peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.peers[g.ID]
	if q == nil {
		q = &peer{pool: p, wake: make(chan struct{}, 1)}
		p.peers[g.ID] = q
	}
	q.update(g)
	if !q.running && p.ctx != nil {
		q.running = true
		ctx := p.ctx
		p.wg.Go(func() { q.run(ctx) })
	}
	return q
}

// detach takes a session from its gateway, with its cursors as they are then.
// tell says that the gateway lives and has to know. It reports false if another
// did it before.
func (p *pool) detach(a *attachment, sendClose bool) bool {
	s := a.s
	s.mu.Lock()
	if s.att != a {
		s.mu.Unlock()
		return false
	}
	s.att = nil
	if s.detachedSince.IsZero() {
		s.detachedSince = time.Now()
	}
	for _, h := range s.pending {
		h.sentToCurrent = false
	}
	var grouped []*cursor
	groups := make([]*group, 0, len(s.cursors))
	for _, c := range s.cursors {
		if c.group != nil {
			grouped, groups = append(grouped, c), append(groups, c.group)
		}
	}
	if failpoint.Mutant(failpoint.TrustOldLink) { // it goes on to take what comes from there
		for i, c := range s.cursors {
			s.cursors[i] = &cursor{channel: c.channel, rev: c.rev}
			if c.group != nil {
				s.cursors[i].rev = c.group.rev
			}
		}
		s.mu.Unlock()
		return true
	}
	s.mu.Unlock()
	a.link.drop(a)
	if sendClose {
		a.link.send(frame.Control, frame.Close{Session: a.id})
	}
	for i, c := range grouped {
		l := groups[i].lane
		l.mu.Lock()
		s.mu.Lock()
		if c.group == groups[i] {
			if at := c.group.lastEventAt; at.After(s.lastEventAt) {
				s.lastEventAt = at
			}
			c.group.remove(c)
		}
		s.mu.Unlock()
		l.mu.Unlock()
	}
	return true
}

// reattach takes sessions from their gateway to those that the routes name now.
func (p *pool) reattach(as []*attachment, sendClose bool) {
	ss := make([]*session, 0, len(as))
	for _, a := range as {
		if p.detach(a, sendClose) {
			p.metrics.reattached.Inc()
			ss = append(ss, a.s)
		}
	}
	p.assign(ss...)
}

// reattachWithBackoff takes a session from a gateway that does not serve it, though the
// routes say so. It goes on after a pause that grows, so that a gateway and a
// table that disagree are not asked in a tight loop.
func (p *pool) reattachWithBackoff(a *attachment) {
	s := a.s
	s.mu.Lock()
	delay := min(assignRetryInterval<<min(s.refusals, 10), maxBackoff)
	s.refusals++
	s.notBefore = time.Now().Add(delay/2 + rand.N(delay))
	s.mu.Unlock()
	if p.detach(a, true) {
		p.metrics.reattached.Inc()
		p.assignLater(s)
	}
}

// repair resumes a session that missed something on its link.
func (p *pool) repair(a *attachment) {
	s := a.s
	now := time.Now()
	s.mu.Lock()
	if now.Sub(s.repairsAt) > repairsWindow {
		s.repairs, s.repairsAt = 0, now
	}
	s.repairs++
	overLimit := s.repairs > repairsMax
	s.mu.Unlock()
	p.metrics.repaired.Inc()
	if overLimit {
		s.close(closeResume, "repaired too often: connect again and resume")
		return
	}
	if p.detach(a, true) {
		p.assign(s)
	}
}

// handleLinkClosed is the end of a link: its sessions go elsewhere.
func (p *pool) handleLinkClosed(w *gatewayLink, err error) {
	w.peer.handleLinkClosed(w)
	p.metrics.links.Dec()
	as := w.all()
	logFn := p.log.Warn
	if errors.Is(err, link.ErrClosed) { // on purpose: it was idle, or one side stops
		logFn = p.log.Info
	}
	logFn("a link ended", "gateway", string(w.gateway.ID), "err", err, "sessions", len(as))
	p.reattach(as, false)
}
