// Package h3 serves HTTP/3 between Parley's roles. Its API uses net/http types and does not expose
// quic-go.
package h3

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"parley/internal/auth/pki"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/transport/network"
	"parley/internal/transport/pathmtu"
)

// Connection limits and timeouts.
const (
	idleTimeout       = 30 * time.Second
	maxStreams        = 2048 // concurrent requests per connection; covers all file transfers of an edge
	shutdownTimeout   = 5 * time.Second
	maxHeaderBytes    = 64 << 10
	keepAliveInterval = 10 * time.Second
	handshakeTimeout  = 5 * time.Second
	// streamWindow lets a peer send a whole chunk of a file without waiting for a round trip.
	streamWindow     = 4<<20 + 64<<10
	connectionWindow = 64 << 20
)

// Server serves a handler over HTTP/3 at an address.
type Server struct {
	Addr    string // host:port, UDP
	TLS     *tls.Config
	Handler http.Handler
	Log     *slog.Logger
	Net     network.Network
	// ResetKey, if it is the same after a restart, makes clients drop their old connections at once instead of after a timeout.
	ResetKey *[32]byte
	// Identity, if set, closes the connection of a client whose certificate it no longer accepts.
	Identity *pki.Bundle
}

type (
	stoppingKey struct{}
	connKey     struct{}
)

// Packets returns how many packets the server has sent and received on the connection of a request. A request from the same process has none.
func Packets(request context.Context) (sent, received uint64) {
	if q, ok := request.Value(connKey{}).(*quic.Conn); ok {
		stats := q.ConnectionStats()
		return stats.PacketsSent, stats.PacketsReceived
	}
	return 0, 0
}

// Stopping returns a context that is done when the server of a request begins to shut down. A handler
// that never ends by itself must then return, or it delays the shutdown.
func Stopping(request context.Context) context.Context {
	if stopping, ok := request.Value(stoppingKey{}).(context.Context); ok {
		return stopping
	}
	return context.WithoutCancel(request)
}

// Run listens, calls ready and serves until ctx is done. It then gives in-flight requests a short
// grace period to finish.
func (s *Server) Run(ctx context.Context, ready func()) error {
	addr, err := net.ResolveUDPAddr("udp", s.Addr)
	if err != nil {
		return problem.Wrap(err, problem.Invalid, "invalid listen address %q", s.Addr)
	}
	socket, err := s.Net.UDP(addr)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot listen on %s: is another process using it?", s.Addr)
	}
	defer func() { _ = socket.Close() }() // the server has stopped using it
	transport := &quic.Transport{Conn: socket, StatelessResetKey: (*quic.StatelessResetKey)(s.ResetKey)}
	defer func() { _ = transport.Close() }() // likewise
	listener, err := transport.ListenEarly(http3.ConfigureTLSConfig(s.TLS), pathmtu.Limit(&quic.Config{
		MaxIdleTimeout: idleTimeout, HandshakeIdleTimeout: handshakeTimeout, MaxIncomingStreams: maxStreams, KeepAlivePeriod: keepAliveInterval,
		InitialStreamReceiveWindow: streamWindow, InitialConnectionReceiveWindow: connectionWindow, MaxConnectionReceiveWindow: connectionWindow,
	}))
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot serve HTTP/3 on %s", s.Addr)
	}
	stopping, beginStop := context.WithCancel(context.WithoutCancel(ctx))
	defer beginStop()
	srv := &http3.Server{
		Handler: pathmtu.PadResponses(s.Handler), MaxHeaderBytes: maxHeaderBytes, Logger: withoutURIs(s.Log),
		ConnContext: func(conn context.Context, q *quic.Conn) context.Context {
			go s.watch(q)
			return context.WithValue(context.WithValue(conn, connKey{}, q), stoppingKey{}, stopping)
		},
	}
	var serveErr error
	served := make(chan struct{})
	go func() {
		defer close(served)
		serveErr = srv.ServeListener(listener)
		_ = listener.Close() // refuses new connections during the shutdown
	}()
	stopInProcess := s.offer(socket.LocalAddr().String())
	ready()
	select {
	case <-served:
		stop, cancel := context.WithCancel(ctx)
		cancel()
		stopInProcess(stop)
		return serveErr
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if failpoint.Crashed(ctx) {
		cancel()
		_ = socket.Close() // close first: a crashed server sends no shutdown frames
	}
	beginStop()
	stopInProcess(stop)
	if err := shutDown(stop, srv, served); err != nil && stop.Err() == nil {
		s.Log.Warn("graceful HTTP/3 shutdown failed", "addr", s.Addr, "err", err)
	}
	if serveErr != nil && !errors.Is(serveErr, http.ErrServerClosed) {
		s.Log.Debug("HTTP/3 server stopped", "addr", s.Addr, "err", serveErr)
	}
	return nil
}

// watch closes q once the client's certificate is no longer accepted. It returns when q has ended.
func (s *Server) watch(q *quic.Conn) {
	select {
	case <-q.HandshakeComplete():
		defer s.Identity.Watch(q.ConnectionState().TLS, func() {
			_ = q.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "the certificate is no longer accepted") // never fails
		})()
		<-q.Context().Done()
	case <-q.Context().Done():
	}
}

// shutDown waits for requests until ctx is done, and then aborts the rest. It aborts only after Serve has
// returned, which closes served: Close holds a mutex that Serve needs while it waits for the handlers,
// and a goroutine that waits for a mutex stops the clock of a simulation.
func shutDown(ctx context.Context, srv *http3.Server, served <-chan struct{}) error {
	grace, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer context.AfterFunc(ctx, func() {
		<-served
		abort()
	})()
	err := srv.Shutdown(grace)
	<-served
	_ = srv.Close() // only repeats what Shutdown has done, unless that failed
	return err
}
