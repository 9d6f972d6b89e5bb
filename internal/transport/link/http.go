package link

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"parley/internal/transport/network"
	"parley/internal/transport/pathmtu"
)

// ErrNotSent means that no part of a request reached the peer, so it is safe to retry elsewhere
// even if it is not idempotent.
var ErrNotSent = errors.New("the request was not sent")

// Requests sends HTTP/3 requests over pooled connections. These are separate from links, so history
// and file transfers never consume the flow control window of live frames.
type Requests struct {
	transport *http3.Transport
	local     *localRequests
	dialed    *latestConns
}

// dialTimeout limits the QUIC handshake of an HTTP/3 connection.
const dialTimeout = 3 * time.Second

// NewRequests returns a connection pool that authenticates peers with tc.
func NewRequests(tc *tls.Config, via network.Network) *Requests {
	return newRequests(tc, via, &quic.Config{})
}

// Flow control windows for file content. A response whose client has stalled occupies its stream's
// window, so the connection's window covers all the downloads that an edge admits.
const (
	bulkStreamWindow     = 1 << 20
	bulkStreamWindowMax  = 4 << 20 // for a fast reader
	bulkConnectionWindow = 3 << 30
)

// NewBulkRequests is like NewRequests, for large responses that may be read slowly.
func NewBulkRequests(tc *tls.Config, via network.Network) *Requests {
	return newRequests(tc, via, &quic.Config{
		InitialStreamReceiveWindow: bulkStreamWindow, MaxStreamReceiveWindow: bulkStreamWindowMax,
		InitialConnectionReceiveWindow: bulkConnectionWindow, MaxConnectionReceiveWindow: bulkConnectionWindow,
	})
}

func newRequests(tc *tls.Config, via network.Network, cfg *quic.Config) *Requests {
	cfg.HandshakeIdleTimeout, cfg.MaxIdleTimeout = dialTimeout, idleTimeout
	cfg.KeepAlivePeriod = idleTimeout / 3 // keeps connections warm and finds dead ones
	cfg.Allow0RTT = false                 // 0-RTT can be replayed
	dialed := &latestConns{}
	return &Requests{dialed: dialed, local: newLocalRequests(tc, via.Local), transport: &http3.Transport{
		TLSClientConfig: tc, QUICConfig: pathmtu.Limit(cfg), MaxResponseHeaderBytes: 64 << 10,
		DisableCompression: true, // the client and the cell negotiate compression end to end
		Dial: func(ctx context.Context, addr string, tc *tls.Config, cfg *quic.Config) (*quic.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			c, err := dialDedicated(ctx, via, addr, tc, cfg)
			if err != nil {
				return nil, errors.Join(ErrNotSent, mapError(err))
			}
			dialed.add(addr, c)
			return c, nil
		},
	}}
}

// supersededTimeout is how long the responses on a connection that has left the pool may continue.
const supersededTimeout = time.Minute

// latestConns closes the connections that http3.Transport has replaced. After a failed request it forgets one without
// closing it, and keep-alives would then preserve the connection and its socket.
type latestConns struct{ byAddr sync.Map }

func (l *latestConns) add(addr string, c *quic.Conn) {
	context.AfterFunc(c.Context(), func() { l.byAddr.CompareAndDelete(addr, c) })
	previous, _ := l.byAddr.Swap(addr, c)
	if old, ok := previous.(*quic.Conn); ok {
		timer := time.AfterFunc(supersededTimeout, func() { _ = old.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") })
		context.AfterFunc(old.Context(), func() { timer.Stop() })
	}
}

// dialDedicated dials on a new UDP socket, which is closed when the connection closes.
func dialDedicated(ctx context.Context, via network.Network, addr string, tc *tls.Config, cfg *quic.Config) (*quic.Conn, error) {
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	socket, err := via.UDP(nil)
	if err != nil {
		return nil, err
	}
	transport := &quic.Transport{Conn: socket}
	release := func() {
		_ = transport.Close() // best-effort cleanup
		_ = socket.Close()
	}
	c, err := transport.Dial(ctx, to, tc, cfg)
	if err != nil {
		release()
		return nil, err
	}
	context.AfterFunc(c.Context(), release)
	return c, nil
}

// RoundTrip sends one request; see http.RoundTripper and pathmtu.WithPadding.
func (r *Requests) RoundTrip(q *http.Request) (*http.Response, error) {
	if r.local.serves(q.URL.Host) {
		return r.local.roundTrip(q)
	}
	return r.transport.RoundTrip(pathmtu.PadRequest(q))
}

// Packets returns how many packets the current connection to addr has sent and received, or zeros if there is none.
func (r *Requests) Packets(addr string) (sent, received uint64) {
	latest, _ := r.dialed.byAddr.Load(addr)
	if c, ok := latest.(*quic.Conn); ok {
		stats := c.ConnectionStats()
		return stats.PacketsSent, stats.PacketsReceived
	}
	return 0, 0
}

// Close closes all connections. In-flight requests fail.
func (r *Requests) Close() error {
	r.local.close()
	return r.transport.Close()
}
