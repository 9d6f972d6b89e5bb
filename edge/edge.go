// Package edge implements the proxy that clients connect to. It terminates TLS and WebSockets,
// verifies tokens locally, and looks up each workspace's cell in its own copy of the routing table.
// It forwards socket traffic over links, and API requests over HTTP/3, to one of the cell's
// gateways. A client's socket survives gateway failures, cell failures and workspace moves, because
// the edge tracks each session's cursors and resumes the session on another gateway. The edge never
// calls the control plane.
//
// The tests refer to these invariants by number:
//
//	E1 A session receives its hello first, and then each channel's changes exactly once
//	   and in rev order, across any number of links.
//	E2 A slow socket is closed with a code that tells the client to resume. It never
//	   delays another socket or a lane.
//	E3 Every post accepted from a socket gets a response: from the cell or, after
//	   HoldMax, an error reporting that its outcome is unknown. Retries use the same key,
//	   keep the session's order and precede newer posts.
//	E4 Only the edge asserts a caller's identity to a cell. Parley-* headers from a
//	   client are never forwarded.
//
// Lock order: lane, session, one of the session's parts (requests, presence, retries or send
// queue), peer. The pool's mutex is held on its own.
package edge

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/edge/relay"
	"parley/internal/admission"
	"parley/internal/admission/throttle"
	"parley/internal/auth/pki"
	"parley/internal/auth/token"
	"parley/internal/cache"
	"parley/internal/problem"
	"parley/internal/server/observe"
	"parley/internal/server/tracing"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/regions"
	"parley/slack/api"
)

// Routes is the edge's local copy of its region's registry, implemented by regions.Registry. All
// reads are served from memory.
type Routes interface { //nolint:interfacebloat // all methods access the same registry table
	Route(ws topology.WorkspaceID) (topology.Route, bool)
	Prefer(r topology.Route) bool
	Merge(rs []topology.Route) int
	Gateways(cell topology.CellID) []regions.Gateway
	Cells() []regions.Cell
	Edges() []regions.Edge
	Keys() []token.Key
	Connected() bool
	Changed() <-chan struct{}
}

// Deps holds an edge's dependencies.
type Deps struct {
	Routes   Routes
	Identity *pki.Bundle           // certificate with the edge role
	Metrics  prometheus.Registerer // nil disables metrics
	Log      *slog.Logger          // nil discards logs
	Tracer   *tracing.Tracer       // nil disables tracing
	Importer Importer              // nil disables imports from the admin pages
	Load     *admission.Monitor    // nil never slows file transfers
	Process  *observe.Process      // nil disables the probes of gateways, and with them evacuation
}

// Edge is an edge server. Create it with New and call Run once. For a graceful shutdown, call Drain
// before canceling Run's context.
type Edge struct {
	cfg               Config
	routes            *routeTable
	verifier          *token.Verifier
	identity          *pki.Bundle
	verifiedKeys      sync.Map    // signing key statements with a verified control plane signature
	sawSignedKey      atomic.Bool // at least one signed key has been seen
	cells             *cellClient // HTTP/3 to gateways
	peers             *pool       // links to gateways
	sockets           *sockets
	observer          *observer // nil without Deps.Process
	transfers         *transfers
	inFlight          inFlight
	rates             *requestRates
	document          openAPICache
	local             *localListener
	slack             *api.Adapter
	importer          Importer
	tickets           token.Tickets
	signIns           signInCache
	slugs             slugCache
	edgeOrigins       edgeOrigins
	authLimiter       *rateLimiter[string]               // authentication failures, per IP address
	lookupLimiter     *rateLimiter[topology.WorkspaceID] // credential lookups from addresses over that limit
	warnLimiter       *rateLimiter[warning]              // log lines that clients can cause
	credentialLimiter *rateLimiter[userKey]              // tickets, sign-in links and session keys, per user
	metrics           *metrics
	log               *slog.Logger
	tracer            *tracing.Tracer

	addr     string
	bound    chan struct{} // closed when addr is known
	draining atomic.Bool
	serving  atomic.Bool
	wg       sync.WaitGroup

	upgradeWarning sync.Once
}

// New validates the configuration and returns an edge. It performs no I/O.
func New(cfg Config, deps Deps) (*Edge, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(deps); err != nil {
		return nil, err
	}
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler))
	log := deps.Log.With("edge", string(cfg.ID))
	m := newMetrics(deps.Metrics)
	e := &Edge{
		cfg: cfg, routes: newRouteTable(deps.Routes, cfg.ColdCells), verifier: &token.Verifier{}, identity: deps.Identity,
		authLimiter:       newRateLimiter[string](authFailuresPerS, authFailuresBurst),
		credentialLimiter: newRateLimiter[userKey](ticketsPerS, ticketsBurst).countedIn(m, "credential_rate"),
		lookupLimiter:     newRateLimiter[topology.WorkspaceID](suspectLookupsPerS, suspectLookupsPerS).countedIn(m, "lookup_rate"),
		warnLimiter:       newRateLimiter[warning](warningsPerS, warningsBurst), inFlight: newInFlight(m),
		signIns: newSignInCache(), slugs: slugCache{entries: cache.New[string, cachedSlug](slugCacheSize)},
		metrics: m, log: log, bound: make(chan struct{}), local: newLocalListener(), importer: deps.Importer,
	}
	e.peers = newPool(cfg, e.routes, deps.Identity, e.metrics, log)
	e.cells = newCellClient(e.peers, deps.Identity)
	e.transfers = newTransfers(e.metrics)
	e.transfers.receiveLimiter, e.transfers.sendLimiter = throttle.New(deps.Load.Idle), throttle.New(deps.Load.Idle)
	e.cells.onKeysFetched = e.loadKeys
	e.sockets = newSockets(cfg, e.peers, e.verifier, e.metrics, log)
	e.rates, e.sockets.load = e.sockets.rates, deps.Load
	e.tracer, e.sockets.tracer = deps.Tracer, deps.Tracer
	e.slack = e.newSlackAdapter(deps.Metrics)
	if deps.Process != nil {
		e.observer = newObserver(e, deps.Process)
		e.sockets.observer = e.observer
	}
	return e, nil
}

// Addr returns the address that clients connect to, including the assigned port. It blocks until
// Run has bound it.
func (e *Edge) Addr() string {
	<-e.bound
	return e.addr
}

// Run listens, calls ready and serves until ctx is done. It then closes all sockets and links and
// waits for them to finish.
func (e *Edge) Run(ctx context.Context, ready func()) error {
	ln, err := e.cfg.Net.ListenTCP(ctx, e.cfg.Listen)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot listen on edge address %s; check whether another process is using it", e.cfg.Listen)
	}
	if len(e.cfg.ProxyProtocolFrom) > 0 {
		ln = proxyListener{ln, e}
	}
	workCtx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // links and requests must outlive the sockets
	defer cancel()
	if err := e.startRelay(workCtx); err != nil {
		return errors.Join(err, ln.Close())
	}
	e.addr = ln.Addr().String()
	close(e.bound)
	e.transfers.background = workCtx
	e.loadKeys()
	e.peers.start(workCtx)
	e.wg.Go(func() { e.watchRoutes(workCtx) })
	e.wg.Go(func() { e.cells.bootstrap(workCtx, e.cfg.ColdEvery) })
	e.wg.Go(func() { e.cells.restoreDirectPaths(workCtx, e.cfg.DirectEvery) })
	e.wg.Go(func() { e.sockets.run(workCtx) })
	e.wg.Go(func() { e.peers.run(workCtx) })
	if e.observer != nil {
		e.wg.Go(func() { e.observer.run(workCtx) })
	}
	srv := e.newServer(workCtx)
	failed := make(chan error, 1)
	e.wg.Go(func() {
		if e.cfg.PlainHTTP {
			failed <- srv.Serve(ln)
			return
		}
		failed <- srv.ServeTLS(transportListener{ln}, "", "")
	})
	for _, l := range append([]net.Listener{e.local}, e.cfg.Listeners...) {
		e.wg.Go(func() { _ = srv.Serve(l) }) // returns only at shutdown
	}
	e.wg.Go(func() { e.deliverToHTTPApps(workCtx) })
	e.serving.Store(true)
	e.log.Info("edge started", "region", string(e.cfg.Region), "addr", e.addr, "server", e.cfg.PublicURL)
	if ready != nil {
		ready()
	}
	select {
	case <-ctx.Done():
		err = nil
	case err = <-failed:
	}
	e.serving.Store(false)
	e.stop(srv, cancel)
	return err
}

// shutdownTimeout is how long in-flight requests have to finish at shutdown.
const shutdownTimeout = 3 * time.Second

func (e *Edge) stop(srv *http.Server, cancel context.CancelFunc) {
	e.slack.Close()
	e.sockets.closeAll(closeGoingAway, "the edge is shutting down", writeTimeout)
	ctx, done := context.WithTimeout(context.Background(), shutdownTimeout)
	defer done()
	if err := srv.Shutdown(ctx); err != nil {
		_ = srv.Close() // abort the remaining requests
	}
	cancel()
	e.wg.Wait()
	e.cells.close()
	e.peers.paths.close()
}

// startRelay relays for other edges until ctx is done, if a relay address is configured.
func (e *Edge) startRelay(ctx context.Context) error {
	if e.cfg.RelayListen == "" {
		return nil
	}
	ln, err := e.cfg.Net.ListenTCP(ctx, e.cfg.RelayListen)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot listen on relay address %s; check whether another process is using it", e.cfg.RelayListen)
	}
	s := &relay.Server{TLS: e.identity.Server(pki.RoleEdge), Net: e.cfg.Net, Allowed: e.routes.hasGatewayAt, Log: e.log}
	s.Identity = e.identity
	e.wg.Go(func() { s.Serve(ctx, ln) })
	return nil
}

// Drain asks all clients to reconnect to another edge, spread over Config.DrainSpread, and closes
// the sockets that miss their deadline. It returns when no sockets remain or ctx is done. /readyz
// fails as soon as Drain starts, but requests and existing sockets are still served.
func (e *Edge) Drain(ctx context.Context) error {
	e.draining.Store(true)
	var bots sync.WaitGroup
	defer bots.Wait()
	bots.Go(func() { e.slack.Drain(ctx) })
	return e.sockets.drain(ctx, e.cfg.DrainSpread)
}

// Shed gradually asks most clients to reconnect to another edge, and returns once it has asked them or ctx is done. It
// closes no socket. Calling it before a short Drain spreads out the TLS handshakes on the other edges.
func (e *Edge) Shed(ctx context.Context) { e.sockets.shed(ctx) }

// loadKeys updates the token verifier with the current signing keys.
func (e *Edge) loadKeys() {
	e.routes.dropBootstrapKeys()
	e.verifier.SetKeys(append(e.trustedKeys(e.routes.keys()), e.cfg.ColdKeys...))
}

// trustedKeys returns the signing keys that the control plane has signed. Older control plane
// builds do not sign keys, so all keys are trusted until the first valid signature is seen. After
// that, a key is trusted only if it has been seen with a signature, even if an older leader
// republishes it without one.
func (e *Edge) trustedKeys(keys []token.Key) []token.Key {
	var trusted []token.Key
	for _, k := range keys {
		statement := string(k.Statement())
		if _, known := e.verifiedKeys.Load(statement); known {
			trusted = append(trusted, k)
			continue
		}
		if len(k.Signature) == 0 {
			continue
		}
		if err := e.identity.Signed([]byte(statement), k.Signer, k.Signature, pki.RoleControl); err != nil {
			e.log.Warn("signing key has an invalid control plane signature", "kid", k.KID, "err", err)
			continue
		}
		e.verifiedKeys.Store(statement, true)
		trusted = append(trusted, k)
	}
	if len(trusted) == 0 && !e.sawSignedKey.Load() {
		return keys
	}
	e.sawSignedKey.Store(true)
	return trusted
}

// watchRoutes applies registry changes, such as new signing keys and gateways.
func (e *Edge) watchRoutes(ctx context.Context) {
	for {
		changed := e.routes.Changed()
		e.loadKeys()
		e.edgeOrigins.update(e.registeredOrigins(), time.Now())
		e.peers.routesChanged()
		if sleep.Until(ctx, changed) != nil {
			return
		}
	}
}
