package edge

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"parley/internal/auth/pki"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/wire/frame"
	"parley/regions"
)

// peer manages the link to one gateway and the queue of sessions to open on it.
type peer struct {
	pool    *pool
	wake    chan struct{}
	running bool // guarded by pool.mu
	queue   openQueue

	mu                 sync.Mutex
	gateway            regions.Gateway
	link               *gatewayLink // nil while disconnected
	backoffUntil       time.Time
	failures           int
	draining           bool // the gateway sent Draining
	drainedIncarnation topology.Incarnation
	idleSince          time.Time
	wantLink           bool // connect ahead of an expected move
}

const (
	// dialTimeout limits one attempt to establish a link.
	dialTimeout = 3 * time.Second
	// minBackoff and maxBackoff bound the exponential backoff after a gateway failure.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// maxFailureWarnings limits the warnings about a gateway that stays down.
	maxFailureWarnings = 5
	// stableLinkAge is how long a link must stay up for the backoff to reset.
	stableLinkAge = 5 * time.Second
	// probeInterval is how often a failed gateway is checked. It gets sessions again once it
	// responds, or if there is no alternative.
	probeInterval = 250 * time.Millisecond
	// linkIdleTimeout is how long a link without sessions stays open.
	linkIdleTimeout = 2 * time.Minute
)

func (q *peer) update(g regions.Gateway) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gateway.Incarnation != g.Incarnation { // the gateway has restarted, so reset its failure state
		q.failures, q.backoffUntil, q.draining = 0, time.Time{}, false
	}
	q.gateway = g
}

func (q *peer) shouldAvoid(g regions.Gateway, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if g.Incarnation != q.gateway.Incarnation {
		return false
	}
	return now.Before(q.backoffUntil) || q.draining || q.isDown()
}

// isDown reports whether the gateway has failed and has not reconnected since. Sessions assigned to
// it would have to wait for a dial to a dead host. The caller must hold q.mu.
func (q *peer) isDown() bool { return q.link == nil && q.failures > 0 }

// probe reconnects to a failed gateway if its backoff has elapsed and it is still registered.
func (q *peer) probe(ctx context.Context) {
	q.mu.Lock()
	due := q.isDown() && !q.draining && time.Now().After(q.backoffUntil)
	g := q.gateway
	q.mu.Unlock()
	if due && slices.ContainsFunc(q.pool.routes.gateways(g.Cell), func(o regions.Gateway) bool { return o.ID == g.ID }) {
		q.connect(ctx)
	}
}

func (q *peer) inBackoff(now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return now.Before(q.backoffUntil)
}

// enqueue queues a session to be opened on this gateway. The caller must call notify afterwards. If
// the gateway is down, enqueue only requests a link and returns false, so that the session can
// follow a failover without waiting for the dial to time out.
func (q *peer) enqueue(s *session) bool {
	q.mu.Lock()
	down := q.isDown()
	q.mu.Unlock()
	if down {
		q.preconnect()
		return false
	}
	s.queuedOn.Store(q)
	switch channels, idle := s.idleChannels(); {
	case idle:
		q.queue.add(s, priorityIdle, channels)
	case s.awaitsHelloPatiently():
		q.queue.add(s, priorityPatient, nil)
	default:
		q.queue.add(s, priorityConnecting, nil)
	}
	switch { // after add, so that a concurrent request cannot be missed
	case s.requests.hasPost():
		q.queue.promote(s, priorityPost)
	case !s.requests.empty():
		q.queue.promote(s, priorityWaiting)
	}
	return true
}

// currentLink returns the link to the gateway, or nil.
func (q *peer) currentLink() *gatewayLink {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.link
}

// preconnect requests a link before any session needs it.
func (q *peer) preconnect() {
	q.mu.Lock()
	q.wantLink = true
	q.mu.Unlock()
	sleep.Wake(q.wake)
}

// recordFailure starts a jittered exponential backoff. The caller must hold q.mu.
func (q *peer) recordFailure() {
	q.backoffUntil = time.Now().Add(backoff.Policy{First: minBackoff, Max: maxBackoff, Jitter: 0.5}.Delay(q.failures))
	q.failures++
}

func (q *peer) handleLinkClosed(w *gatewayLink) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.link != w {
		return
	}
	q.link = nil
	if w.drained.Load() {
		return // a close after Draining is not a failure
	}
	if time.Since(w.createdAt) > stableLinkAge {
		q.failures = 0
	}
	q.recordFailure()
}

// run connects on demand and opens the queued sessions as fast as the gateway responds.
func (q *peer) run(ctx context.Context) {
	idle := time.Tick(linkIdleTimeout / 4)
	probe := time.Tick(probeInterval)
	defer q.disconnect()
	var stalled <-chan time.Time // nil unless sessions wait for room
	for {
		ignoreWindow := false
		select {
		case <-ctx.Done():
			return
		case <-q.wake:
		case <-stalled:
			ignoreWindow, stalled = true, nil
		case <-probe:
			q.probe(ctx)
			continue
		case <-idle:
			q.closeIdle()
			continue
		}
		for ctx.Err() == nil && q.openNextBatch(ctx, ignoreWindow) {
			ignoreWindow, stalled = false, nil
		}
		if stalled == nil && q.queue.len() > 0 {
			stalled = time.After(openWindowTimeout)
		}
	}
}

// disconnect closes the link at shutdown and waits for it.
func (q *peer) disconnect() {
	w := q.currentLink()
	if w != nil {
		w.conn.Close(nil)
		w.conn.Wait()
	}
}

// openNextBatch opens one batch of queued sessions, if the link has room for it, and reports whether it did.
func (q *peer) openNextBatch(ctx context.Context, ignoreWindow bool) (opened bool) {
	q.mu.Lock()
	w, wantLink, queued := q.link, q.wantLink, q.queue.len()
	q.wantLink = false
	q.mu.Unlock()
	if queued == 0 {
		if wantLink && w == nil && !q.inBackoff(time.Now()) {
			q.connect(ctx)
		}
		return false
	}
	if w == nil { // the sessions stay queued during the dial, so that a new route can take them
		if w = q.connect(ctx); w == nil {
			q.reassignWaiting()
			return false
		}
	}
	pending := int(w.pendingOpens.Load())
	batch := q.queue.take(func(p openPriority) int {
		if ignoreWindow || p.window()-pending >= minOpenBatch {
			return openBatch
		}
		return 0
	})
	w.openAll(batch)
	return len(batch) > 0
}

// reassignWaiting assigns the queued sessions according to the current routes.
func (q *peer) reassignWaiting() {
	q.pool.assign(q.queue.take(func(openPriority) int { return math.MaxInt })...)
}

// validForCell reports whether a certificate identity may act for cell. A certificate that names no
// cell is valid for any.
func validForCell(id pki.Identity, cell topology.CellID) bool {
	return id.Cell == "" || id.Cell == cell
}

func (q *peer) connect(ctx context.Context) *gatewayLink {
	q.mu.Lock()
	w := newGatewayLink(q)
	q.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	p := q.pool
	via := p.cfg.Net
	if w.path = p.paths.current(w.gateway); w.path != nil {
		via = w.path.links
	}
	conn, welcome, err := link.Dial(ctx, link.DialConfig{
		Addr: w.gateway.LinkAddr, TLS: p.identity.Client(pki.RoleGateway), Identity: p.identity, Handler: w, Log: p.log,
		Hello:    frame.Hello{Edge: p.cfg.ID, Region: p.cfg.Region, Incarnation: p.cfg.Incarnation},
		ResetKey: p.cfg.ResetKey, Liveness: p.cfg.Liveness, Net: via,
	})
	if err == nil && (welcome.Cell != w.gateway.Cell || !validForCell(conn.Peer(), w.gateway.Cell)) { // another cell now uses this address
		w.abandoned = true
		close(w.ready)
		err = problem.New(problem.Conflict, "the address belongs to a gateway of another cell (%s)", welcome.Cell)
		conn.Close(err)
	}
	q.mu.Lock()
	if err != nil {
		q.recordFailure()
		level := slog.LevelWarn
		if q.failures > maxFailureWarnings {
			level = slog.LevelDebug
		}
		q.mu.Unlock()
		p.paths.failed(w.gateway, w.path, err)
		if ctx.Err() == nil || errors.Is(ctx.Err(), context.DeadlineExceeded) {
			p.log.Log(ctx, level, "failed to connect to gateway", "gateway", string(w.gateway.ID), "addr", w.gateway.LinkAddr, "err", err)
		}
		return nil
	}
	w.conn, w.incarnation = conn, welcome.Incarnation
	q.link = w
	if q.draining && q.drainedIncarnation != welcome.Incarnation {
		q.draining = false // the gateway has restarted
	}
	q.mu.Unlock()
	p.metrics.links.Inc()
	close(w.ready)
	p.log.Info("link established", "gateway", string(welcome.Gateway), "cell", string(welcome.Cell), "addr", w.gateway.LinkAddr,
		"relayed", w.path != nil)
	p.retryUnassigned()
	return w
}

// closeIdle closes the link if it has had no sessions for linkIdleTimeout.
func (q *peer) closeIdle() {
	w := q.currentLink()
	if w == nil {
		return
	}
	w.mu.Lock()
	empty := len(w.attachments) == 0
	w.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case !empty || q.queue.len() > 0:
		q.idleSince = time.Time{}
	case q.idleSince.IsZero():
		q.idleSince = time.Now()
	case time.Since(q.idleSince) > linkIdleTimeout:
		q.idleSince = time.Time{}
		w.conn.Close(nil)
	}
}

// handleDraining starts moving the gateway's sessions to other gateways, spread over the time that
// it allows.
func (q *peer) handleDraining(w *gatewayLink, within time.Duration) {
	q.mu.Lock()
	q.draining, q.drainedIncarnation = true, w.incarnation
	duplicate := w.drained.Swap(true)
	q.mu.Unlock()
	p := q.pool
	p.mu.Lock()
	ctx := p.ctx
	p.mu.Unlock()
	if duplicate || ctx == nil {
		return
	}
	p.log.Info("gateway is draining", "gateway", string(w.gateway.ID), "dur", within)
	p.wg.Go(func() { p.drainLink(ctx, w, within*3/4) })
}

// drainSteps is the number of batches in which a draining gateway's sessions are moved.
const drainSteps = 50

func (p *pool) drainLink(ctx context.Context, w *gatewayLink, within time.Duration) {
	tick := time.NewTicker(max(within/drainSteps, time.Millisecond))
	defer tick.Stop()
	for left := drainSteps; ; left = max(left-1, 1) {
		as := w.all()
		if len(as) == 0 && left == 1 {
			return // the gateway closes the link
		}
		p.reattach(as[:(len(as)+left-1)/left], true)
		select {
		case <-ctx.Done():
			return
		case <-w.conn.Done():
			return
		case <-tick.C:
		}
	}
}
