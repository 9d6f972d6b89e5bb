// Package api serves the control plane's RPCs: the control API for operators, the console's sign-in, and the
// services for machines. A follower forwards requests to the leader. Automatic rebalancing and migration
// batches are here too, because they plan and start moves with the code of the RPCs.
package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/pass"
	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/panics"
)

// API headers in addition to those of the Connect protocol.
const (
	// HeaderConsistency set to "stale" lets the receiving node serve a read from its local state.
	HeaderConsistency = "Parley-Consistency"
	// headerFrom carries the original client address of a forwarded request.
	headerFrom = "Parley-From"
)

// API limits and timeouts.
const (
	messageBytesMax = 4 << 20
	headerBytesMax  = 64 << 10
	progressTimeout = 30 * time.Second // for a single read or write of a message
	shutdownTimeout = 3 * time.Second
)

// Server serves the control API.
type Server struct {
	n          *node.Node
	lead       *leader.Leader
	errors     *connect.ErrorWriter
	scopes     map[string]state.Scope // by RPC name
	stopping   chan struct{}          // closed at shutdown to end open streams
	rebalancer *rebalance.Rebalancer
	plans      planCache
	batches    batchList
	backups    backupSessions
	upgrading  upgradeProgress
	announcing sync.Map     // by machine: a *sync.Mutex that serializes its announcements
	service    http.Handler // ControlService, wrapped in authentication and authorization
}

// New returns the API server of a node. It performs no I/O.
func New(n *node.Node, lead *leader.Leader) *Server {
	a := &Server{
		n: n, lead: lead, errors: connect.NewErrorWriter(), scopes: requiredScopes(), rebalancer: rebalance.New(),
		stopping: make(chan struct{}), batches: batchList{next: make(chan *migrationBatch)},
	}
	_, service := controlv1connect.NewControlServiceHandler(a, a.handlerOptions()...)
	a.service = a.authenticate(service)
	lead.AddCollector(newRebalanceCollector(a))
	return a
}

func (a *Server) handlerOptions() []connect.HandlerOption {
	return []connect.HandlerOption{
		connect.WithInterceptors(errorInterceptor{a.n.Log}),
		connect.WithReadMaxBytes(messageBytesMax), connect.WithSendMaxBytes(messageBytesMax),
	}
}

// Run serves the API until ctx is done. It calls listening once its ports are open.
func (a *Server) Run(ctx context.Context, listening func()) error {
	tlsConfig := a.n.Deps.Identity.Open()
	l, err := a.n.Deps.Net.ListenTCP(ctx, a.n.Config.APIAddr)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot listen on %s: is another process using it?", a.n.Config.APIAddr)
	}
	srv := &http.Server{
		Handler: a.handler(), TLSConfig: tlsConfig, ReadHeaderTimeout: node.HeaderTimeout, IdleTimeout: node.IdleTimeout, MaxHeaderBytes: headerBytesMax,
		HTTP2:    &http.HTTP2Config{SendPingTimeout: node.PingAfter, PingTimeout: node.PingAfter}, // ends the watches of failed hosts
		ErrorLog: panics.ServerLog(a.n.Log), ConnState: a.n.Deps.Identity.WatchHTTP(),
	}
	listeners := []net.Listener{l}
	if m := a.n.Config.Machine; m != nil && m.LocalAddr != "" {
		local, err := a.n.Deps.Net.ListenTCP(ctx, m.LocalAddr)
		if err != nil {
			return errors.Join(problem.Wrap(err, problem.Unavailable, "cannot listen on %s: is another process using it?", m.LocalAddr), l.Close())
		}
		listeners = append(listeners, local)
	}
	served := make(chan error, len(listeners))
	for _, l := range listeners {
		if a.n.Config.PlainHTTP {
			go func() { served <- srv.Serve(newDualListener(l, tlsConfig)) }()
		} else {
			go func() { served <- srv.ServeTLS(l, "", "") }()
		}
	}
	listening()
	select {
	case err := <-served:
		return errors.Join(err, srv.Close())
	case <-ctx.Done():
	}
	close(a.stopping)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := srv.Shutdown(stop); err != nil {
		_ = srv.Close() // force-close the remaining connections
	}
	for range listeners {
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			return err
		}
	}
	return nil
}

func (a *Server) handler() http.Handler {
	mux := http.NewServeMux()
	// Authenticate after forwarding, because a follower may not have the newest tokens yet.
	mux.Handle("/"+controlv1connect.ControlServiceName+"/", a.withCORS(a.forwardToLeader(a.service)))
	path, console := controlv1connect.NewConsoleServiceHandler(&consoleAPI{Server: a}, a.handlerOptions()...)
	mux.Handle(path, a.withCORS(a.forwardToLeader(withClientAddr(console))))
	a.registerRestores(mux)
	a.registerDiagnostics(mux)
	a.registerMachineServices(mux)
	if a.n.Deps.Console != nil {
		mux.Handle("/", a.n.Deps.Console)
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := a.n.Ready(); err != nil {
			http.Error(w, problem.Show(err), http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusOK)
	})
	mux.HandleFunc("GET "+pathDiskSpace, a.handleDiskSpace)
	mux.HandleFunc("GET "+node.PathPeer, a.handlePeerStatus)
	mux.HandleFunc("POST "+node.PathJoin, a.handleJoin)
	mux.HandleFunc("GET "+node.PathKnows+"{type}", a.handleEntrySupport)
	registry := a.n.Deps.Metrics
	if registry == nil {
		registry = prometheus.NewRegistry()
	}
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return withDeadlines(withRequestID(a.refuseRevoked(mux)))
}

type callerKey struct{}

func callerOf(ctx context.Context) node.CallerInfo {
	who, _ := ctx.Value(callerKey{}).(node.CallerInfo) // authenticate sets it for every RPC
	return who
}

// authenticate is middleware that requires an operator token or console credential with the scope
// for the RPC.
func (a *Server) authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t, who, err := a.identifyCaller(r)
		if err == nil {
			err = a.authorize(t, who, r)
		}
		if err != nil {
			a.writeError(w, r, err)
			return
		}
		who.Request = requestID(r.Context())
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, who)))
	})
}

// identifyCaller returns the caller of a request and the operator token that grants its
// permissions.
func (a *Server) identifyCaller(r *http.Request) (t state.OperatorToken, who node.CallerInfo, err error) {
	secret, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	who.From = clientAddr(r)
	inner, inProcess := r.Context().Value(inProcessKey{}).(node.CallerInfo)
	_, cookieErr := r.Cookie(cookieName)
	switch {
	case inProcess:
		who = inner
		if a.n.FSM.Read(func(s *state.State) { t, ok = s.Tokens[inner.Token] }); !ok {
			err = problem.New(problem.Unauthentic, "the operator token was revoked")
		}
	case pass.Is(secret), !ok && cookieErr == nil:
		who.Console = true
		_, t, err = a.sessionOf(r.Header)
	case !ok:
		err = problem.New(problem.Unauthentic, "an operator token is required: Authorization: Bearer …")
	default:
		if a.n.FSM.Read(func(s *state.State) { t, ok = s.Operator(secret) }); !ok {
			err = cmp.Or(a.n.CheckMachineHasLeader(), error(problem.New(problem.Unauthentic, "unknown or revoked operator token")))
		}
	}
	who.Actor, who.Token = t.Name, t.ID
	return t, who, err
}

func (a *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	if a.errors.IsSupported(r) {
		maps.Copy(w.Header(), problem.Headers(err)) // not as error metadata, which gRPC would send as trailers
		_ = a.errors.Write(w, r, connectError(err)) // the client may have disconnected
		return
	}
	problem.Write(w, err)
}

// requestHeader returns the request headers of the RPC whose handler received ctx.
func requestHeader(ctx context.Context) http.Header {
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		return call.RequestHeader()
	}
	return nil
}

// setResponseHeader sets a response header of the RPC whose handler received ctx.
func setResponseHeader(ctx context.Context, key, value string) {
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		call.ResponseHeader().Set(key, value)
	}
}

// readBarrier makes subsequent reads linearizable, unless the request allows stale reads.
func (a *Server) readBarrier(ctx context.Context) error {
	if requestHeader(ctx).Get(HeaderConsistency) == "stale" {
		return nil
	}
	return a.n.Linearizable()
}

// errorInterceptor converts RPC errors to Connect errors and logs them. Only internal errors are
// logged at error level.
type errorInterceptor struct{ log *slog.Logger }

// WrapUnary implements connect.Interceptor.
func (p errorInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, r)
		return res, p.convert(ctx, r.Spec().Procedure, err)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (p errorInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (p errorInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, c connect.StreamingHandlerConn) error {
		err := p.convert(ctx, c.Spec().Procedure, next(ctx, c))
		if e, ok := errors.AsType[*connect.Error](err); ok { // a stream error does not include the response headers
			e.Meta().Set(operator.HeaderRequest, requestID(ctx))
		}
		return err
	}
}

func (p errorInterceptor) convert(ctx context.Context, procedure string, err error) error {
	_, known := errors.AsType[*connect.Error](err)
	level := slog.LevelInfo
	switch {
	case err == nil:
		return nil
	case !known && problem.Is(err, problem.Internal):
		level = slog.LevelError
	case isReadOnly(procedure): // polling clients would flood the log
		level = slog.LevelDebug
	}
	p.log.Log(ctx, level, "RPC failed", "call", path.Base(procedure), "request", requestID(ctx), "by", callerOf(ctx).Actor, "err", err)
	return connectError(err)
}

func connectError(err error) error {
	if err == nil {
		return nil
	}
	_, called := errors.AsType[*connect.Error](err)
	if outer, explained := errors.AsType[*problem.Error](err); called && (!explained || !wrapsCallError(outer)) {
		return err
	}
	e := connect.NewError(operator.Code(problem.KindOf(err)), errors.New(problem.Show(err)))
	e.Meta().Set(operator.HeaderKind, string(problem.KindOf(err)))
	var p *problem.Error
	if errors.As(err, &p) && p.Field != "" {
		e.Meta().Set(operator.HeaderField, p.Field)
	}
	return e
}

// wrapsCallError reports whether p explains the failure of a call to another process, whose error must not replace it.
func wrapsCallError(p *problem.Error) bool {
	_, wraps := errors.AsType[*connect.Error](p)
	return wraps
}

// parsePage returns the start token and size of the requested page.
func parsePage(p *controlv1.Page) (after string, size int, err error) {
	const defaultSize, maxSize = 100, 1000
	switch n := p.GetSize(); {
	case n == 0:
		size = defaultSize
	case n < 0 || n > maxSize:
		return "", 0, problem.Field("page.size", "must be 1 to %d", maxSize)
	default:
		size = int(n)
	}
	return p.GetToken(), size, nil
}

// parseBackwardPage is like parsePage, for a list that descends by a number. The page has the items below before.
func parseBackwardPage(p *controlv1.Page) (before uint64, size int, err error) {
	token, size, err := parsePage(p)
	if err != nil || token == "" {
		return math.MaxUint64, size, err
	}
	if before, err = strconv.ParseUint(token, 10, 64); err != nil {
		return 0, 0, problem.Field("page.token", "must be a token returned with a previous page")
	}
	return before, size, nil
}

// trimPage truncates all to size items and returns the token of the next page, if any.
func trimPage[T any](all []T, size int, id func(T) string) ([]T, string) {
	if len(all) <= size {
		return all, ""
	}
	return all[:size], id(all[size-1])
}
