package edge

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/auth/pki"
	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/regions"
)

// pool manages the edge's gateway links and assigns sessions to them.
type pool struct {
	cfg      Config
	routes   *routeTable
	identity *pki.Bundle
	metrics  *metrics
	log      *slog.Logger
	sessions atomic.Uint64 // last attachment ID assigned
	pending  pendingCounts
	flushers *flushers
	paths    paths
	// evacuated is updated by the observer.
	evacuated observe.Evacuated
	wg        sync.WaitGroup

	mu         sync.Mutex
	ctx        context.Context //nolint:containedctx // peers run under it; nil before start and after stop
	peers      map[topology.GatewayID]*peer
	unassigned []*session  // sessions waiting for another assignment attempt
	retryTimer *time.Timer // triggers that attempt
	wake       chan struct{}
}

func newPool(cfg Config, t *routeTable, id *pki.Bundle, m *metrics, log *slog.Logger) *pool {
	p := &pool{
		cfg: cfg, routes: t, identity: id, metrics: m, log: log,
		peers: map[topology.GatewayID]*peer{}, retryTimer: time.NewTimer(assignRetryInterval), wake: make(chan struct{}, 1),
	}
	p.flushers = newFlushers(&p.pending.posts)
	p.paths = paths{pool: p, relayed: map[topology.GatewayID]*relayedPath{}}
	return p
}

// assignRetryInterval is the delay before retrying a session that has no gateway. By then the routes
// may have changed or a gateway may have recovered.
const assignRetryInterval = 100 * time.Millisecond

// start enables session assignment. It must be called before run.
func (p *pool) start(ctx context.Context) {
	p.mu.Lock()
	p.ctx = ctx
	p.mu.Unlock()
}

// run retries unassigned sessions until ctx is done, then waits for all links to close.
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

// routesChanged moves the sessions whose workspace has changed cell. A cell that was failed over
// may still be connected without knowing it, so it would never redirect them.
func (p *pool) routesChanged() {
	p.mu.Lock()
	peers := slices.Collect(maps.Values(p.peers))
	p.mu.Unlock()
	for _, q := range peers {
		if w := q.currentLink(); w == nil {
			q.reassignWaiting()
		} else if as := w.stranded(); len(as) > 0 {
			p.reattach(as, false)
			w.closeLater(as)
		}
	}
	p.retryUnassigned()
}

// retryUnassigned retries the unassigned sessions immediately.
func (p *pool) retryUnassigned() {
	sleep.Wake(p.wake)
}

// assign picks a gateway for each detached session, or schedules a retry. Sessions for the same
// gateway are opened in batches, busiest first, so that they can be resumed per channel.
func (p *pool) assign(ss ...*session) {
	now := time.Now()
	var to []*peer
	for _, s := range busiestFirst(ss) {
		if q := p.assignOne(s, now); q != nil && !slices.Contains(to, q) {
			to = append(to, q)
		}
	}
	for _, q := range to {
		sleep.Wake(q.wake)
	}
}

// assignOne queues a session on its preferred gateway and returns that peer. It returns nil if the
// session needs no gateway or has been scheduled for a retry.
func (p *pool) assignOne(s *session, now time.Time) *peer {
	if !s.needsGateway() {
		return nil
	}
	if s.retries.inBackoff(now) {
		p.assignLater(s)
		return nil
	}
	if p.routes.deleted(s.credential.workspace) {
		s.closeDeleted()
		return nil
	}
	if r, ok := p.routes.Route(s.credential.workspace); ok {
		ranked := rank(p.routes.gateways(r.Cell), s.credential.user, func(g regions.Gateway) bool { return p.shouldAvoid(g, now) })
		if len(ranked) > 0 && !p.inBackoff(ranked[0], now) {
			q := p.peerOf(ranked[0])
			if q.enqueue(s) {
				return q
			}
		}
	}
	p.assignLater(s)
	return nil
}

// preconnect establishes links to the gateways that the sessions will use after their workspace
// moves to cell.
func (p *pool) preconnect(cell topology.CellID, as []*attachment) {
	now := time.Now()
	known := p.routes.gateways(cell)
	var to []*peer
	for _, a := range as {
		ranked := rank(known, a.s.credential.user, func(g regions.Gateway) bool { return p.shouldAvoid(g, now) })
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

// assignLater schedules another assignment attempt for the session.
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
	return q != nil && q.shouldAvoid(g, now) || p.evacuated.HasGateway(g.Cell, g.ID)
}

// links returns the established links.
func (p *pool) links() (links []*gatewayLink) {
	p.mu.Lock()
	peers := slices.Collect(maps.Values(p.peers))
	p.mu.Unlock()
	for _, q := range peers {
		if w := q.currentLink(); w != nil {
			links = append(links, w)
		}
	}
	return links
}

// leaveEvacuated moves some sessions from each evacuated gateway to the other gateways of its cell.
func (p *pool) leaveEvacuated() {
	const batch = 500
	now := time.Now()
	usable := func(g regions.Gateway) bool { return !g.Draining && !p.shouldAvoid(g, now) }
	for _, w := range p.links() {
		if g := w.gateway; p.evacuated.HasGateway(g.Cell, g.ID) && slices.ContainsFunc(p.routes.gateways(g.Cell), usable) {
			as := w.all()
			p.reattach(as[:min(len(as), batch)], true)
		}
	}
}

// hasServingGateway reports whether the cell of g has another gateway that is not draining.
func (p *pool) hasServingGateway(g regions.Gateway) bool {
	return slices.ContainsFunc(p.routes.gateways(g.Cell), func(o regions.Gateway) bool { return o.ID != g.ID && !o.Draining })
}

// linkTo returns the current link to g, or nil if there is none.
func (p *pool) linkTo(g regions.Gateway) *link.Conn {
	q := p.findPeer(g)
	if q == nil {
		return nil
	}
	if w := q.currentLink(); w != nil {
		return w.conn
	}
	return nil
}

func (p *pool) inBackoff(g regions.Gateway, now time.Time) bool {
	q := p.findPeer(g)
	return q != nil && q.inBackoff(now)
}

// peerOf returns the gateway's peer, creating and starting it if necessary.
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

// reattach detaches sessions and assigns them to gateways according to the current routes.
func (p *pool) reattach(as []*attachment, sendClose bool) {
	ss := make([]*session, 0, len(as))
	for _, a := range as {
		if a.detach(sendClose) {
			p.metrics.reattached.Inc()
			ss = append(ss, a.s)
		}
	}
	p.assign(ss...)
}

// reattachWithBackoff detaches a session that its gateway refused despite the route. It retries
// with exponential backoff, to avoid a tight loop while the gateway and the routing table disagree.
func (p *pool) reattachWithBackoff(a *attachment) {
	a.s.retries.recordRefusal(time.Now())
	if a.detach(true) {
		p.metrics.reattached.Inc()
		p.assignLater(a.s)
	}
}

// repair reopens a session that missed events on its link, resuming from its cursors.
func (p *pool) repair(a *attachment) {
	p.metrics.repaired.Inc()
	if !a.s.retries.allowRepair(time.Now()) {
		a.s.socket.close(closeResume, "too many event gaps; reconnect and resume")
		return
	}
	if a.detach(true) {
		p.assign(a.s)
	}
}

// handleLinkClosed fails the link's sessions over to other gateways.
func (p *pool) handleLinkClosed(w *gatewayLink, err error) {
	if w.path != nil && errors.Is(err, link.ErrDead) { // a dial through a dead relay would have to time out
		p.paths.failed(w.gateway, w.path, err)
	}
	w.peer.handleLinkClosed(w)
	p.metrics.links.Dec()
	as := w.all()
	logFn := p.log.Warn
	if errors.Is(err, link.ErrClosed) { // deliberate: the link was idle or one side is shutting down
		logFn = p.log.Info
	}
	logFn("link closed", "gateway", string(w.gateway.ID), "err", err, "sessions", len(as))
	p.reattach(as, false)
}
