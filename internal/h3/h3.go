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

	"parley/internal/failpoint"
	"parley/internal/network"
	"parley/internal/pathmtu"
	"parley/internal/problem"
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
}

type stoppingKey struct{}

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
	stopping, beginStop := context.WithCancel(context.WithoutCancel(ctx))
	defer beginStop()
	srv := &http3.Server{
		Handler: pathmtu.PadResponses(s.Handler), TLSConfig: http3.ConfigureTLSConfig(s.TLS), MaxHeaderBytes: maxHeaderBytes, Logger: withoutURIs(s.Log),
		ConnContext: func(conn context.Context, _ *quic.Conn) context.Context {
			return context.WithValue(conn, stoppingKey{}, stopping)
		},
		QUICConfig: pathmtu.Limit(&quic.Config{
			MaxIdleTimeout: idleTimeout, HandshakeIdleTimeout: handshakeTimeout, MaxIncomingStreams: maxStreams, KeepAlivePeriod: keepAliveInterval,
			InitialStreamReceiveWindow: streamWindow, InitialConnectionReceiveWindow: connectionWindow, MaxConnectionReceiveWindow: connectionWindow,
		}),
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(socket) }()
	stopInProcess := s.offer(socket.LocalAddr().String())
	ready()
	select {
	case err = <-served:
		stop, cancel := context.WithCancel(ctx)
		cancel()
		stopInProcess(stop)
		return err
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
	if err := srv.Shutdown(stop); err != nil && stop.Err() == nil {
		s.Log.Warn("graceful HTTP/3 shutdown failed", "addr", s.Addr, "err", err)
	}
	_ = srv.Close() // abort the remaining requests
	if err := <-served; err != nil && !errors.Is(err, http.ErrServerClosed) {
		s.Log.Debug("HTTP/3 server stopped", "addr", s.Addr, "err", err)
	}
	return nil
}
