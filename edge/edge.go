// Package edge is the way in for clients: it terminates TLS and WebSockets,
// verifies tokens itself, finds the cell of a workspace in its own copy of the
// routes, and carries sockets over links and requests over HTTP/3 to one of the
// cell's gateways. A client's socket survives the gateway, the cell and a move
// of the workspace: the edge knows each session's cursors and resumes it
// elsewhere. Nothing here calls the control plane.
//
// Invariants, which the tests name:
//
//	E1 A session gets the changes of a channel in order of rev, each once, over
//	   any number of links; it gets its hello before anything else.
//	E2 A slow socket is closed with a code that tells the client to resume; it
//	   never delays another socket or a lane.
//	E3 A post that was accepted from a socket is answered: by the cell, or after
//	   the hold time by an error that says that its outcome is unknown. It is sent
//	   again with the same key, in the session's order, before newer posts.
//	E4 A cell is told who the caller is by the edge alone: what a client sends
//	   under the Parley- headers never gets through.
//
// Lock order: lane before session before peer; pool alone.
package edge

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/regions"
)

// Routes is the edge's own copy of its region's registry: regions.Registry.
// All reads are from memory.
type Routes interface { //nolint:interfacebloat // one table; its reads are what an edge knows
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

// Deps is what an edge works on.
type Deps struct {
	Routes   Routes
	Identity *pki.Bundle           // role edge
	Metrics  prometheus.Registerer // nil: none
	Log      *slog.Logger          // nil: discarded
	Tracer   *tracing.Tracer       // nil: nothing is traced
}

// Edge is one edge process. New, then Run once; Drain before Run's ctx ends.
type Edge struct {
	cfg               Config
	routes            *routeTable
	verifier          *token.Verifier
	identity          *pki.Bundle
	verifiedKeys      sync.Map    // statements of signing keys that the control plane has signed
	sawSignedKey      atomic.Bool // there is one
	cells             *cellClient // HTTP/3 to gateways
	peers             *pool       // links to gateways
	sockets           *sockets
	tickets           token.Tickets
	signIns           signInCache
	edgeOrigins       sync.Map              // origins of edges that are or were registered
	authLimiter       *rateLimiter[string]  // tokens, by address
	requestLimiter    *rateLimiter[userKey] // by person
	credentialLimiter *rateLimiter[userKey] // tickets, by person
	metrics           *metrics
	log               *slog.Logger
	tracer            *tracing.Tracer

	addr     string
	bound    chan struct{} // closed when addr is known
	draining atomic.Bool
	serving  atomic.Bool
	wg       sync.WaitGroup
}

// New checks the configuration; it touches nothing.
func New(cfg Config, deps Deps) (*Edge, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(deps); err != nil {
		return nil, err
	}
	if deps.Log == nil {
		deps.Log = slog.New(slog.DiscardHandler)
	}
	log := deps.Log.With("edge", string(cfg.ID))
	e := &Edge{
		cfg: cfg, routes: newRouteTable(deps.Routes, cfg.ColdCells), verifier: &token.Verifier{}, identity: deps.Identity,
		authLimiter: newRateLimiter[string](authFailuresPerS, authFailuresBurst), requestLimiter: newRateLimiter[userKey](requestsPerS, requestsBurst), credentialLimiter: newRateLimiter[userKey](ticketsPerS, ticketsBurst),
		metrics: newMetrics(deps.Metrics), log: log, bound: make(chan struct{}),
	}
	e.peers = newPool(cfg, e.routes, deps.Identity, e.metrics, log)
	e.cells = newCellClient(e.peers, deps.Identity)
	e.cells.onKeysFetched = e.loadKeys
	e.sockets = newSockets(cfg, e.peers, e.verifier, e.metrics, log)
	e.tracer, e.sockets.tracer = deps.Tracer, deps.Tracer
	return e, nil
}

// Addr is where clients connect, with the port that was got. It waits until Run
// has bound it.
func (e *Edge) Addr() string {
	<-e.bound
	return e.addr
}

// Run listens, calls ready, and serves until ctx ends; then it closes every
// socket and link and waits for all of it.
func (e *Edge) Run(ctx context.Context, ready func()) error {
	ln, err := e.cfg.Net.ListenTCP(ctx, e.cfg.Listen)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "edge address %s can't be listened on: is another process using it?", e.cfg.Listen)
	}
	e.addr = ln.Addr().String()
	close(e.bound)
	workCtx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // links and requests end after the sockets
	defer cancel()
	e.loadKeys()
	e.peers.start(workCtx)
	e.wg.Go(func() { e.watchRoutes(workCtx) })
	e.wg.Go(func() { e.cells.bootstrap(workCtx, e.cfg.ColdEvery) })
	e.wg.Go(func() { e.sockets.run(workCtx) })
	e.wg.Go(func() { e.peers.run(workCtx) })
	srv := e.newServer(workCtx)
	failed := make(chan error, 1)
	e.wg.Go(func() {
		if e.cfg.PlainHTTP {
			failed <- srv.Serve(ln)
			return
		}
		failed <- srv.ServeTLS(ln, "", "")
	})
	e.serving.Store(true)
	e.log.Info("the edge serves", "region", string(e.cfg.Region), "addr", e.addr, "server", e.cfg.PublicURL)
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

// shutdownTimeout bounds how long requests under way may take at the end.
const shutdownTimeout = 3 * time.Second

func (e *Edge) stop(srv *http.Server, cancel context.CancelFunc) {
	e.sockets.closeAll(closeGoingAway, "the edge stops", writeTimeout)
	ctx, done := context.WithTimeout(context.Background(), shutdownTimeout)
	defer done()
	if err := srv.Shutdown(ctx); err != nil {
		_ = srv.Close() // requests that would not end are cut
	}
	cancel()
	e.wg.Wait()
	e.cells.close()
}

// Drain asks all sockets to go elsewhere, spread over Config.DrainSpread, and
// returns when they are gone, or closes the rest when ctx or the spread ends.
// /readyz fails from its start. Requests and sockets are served meanwhile.
func (e *Edge) Drain(ctx context.Context) error {
	e.draining.Store(true)
	return e.sockets.drain(ctx, e.cfg.DrainSpread)
}

// loadKeys gives the verifier the present signing keys.
func (e *Edge) loadKeys() {
	e.routes.dropBootstrapKeys()
	e.verifier.SetKeys(append(e.trustedKeys(e.routes.keys()), e.cfg.ColdKeys...))
}

// trustedKeys are those signing keys that the control plane has signed. An earlier build of it signs none:
// all count until the first signature was seen, and then those that had one while a later build led.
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
			e.log.Warn("a signing key is not taken", "kid", k.KID, "err", err)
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

// watchRoutes acts on changes of the table: new keys, other gateways.
func (e *Edge) watchRoutes(ctx context.Context) {
	for {
		changed := e.routes.Changed()
		e.loadKeys()
		e.recordEdgeOrigins()
		e.peers.routesChanged()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
