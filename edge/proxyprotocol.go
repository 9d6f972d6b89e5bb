package edge

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"
)

// proxyHeaderTimeout is how long a load balancer may take to send its PROXY protocol header.
const proxyHeaderTimeout = 5 * time.Second

// proxyListener requires a PROXY protocol header on connections from the configured load balancers.
// It never looks for a header on other connections, so a client cannot choose its own address. For
// the same reason the header is not optional: a load balancer that sent none would pass on a
// client's.
type proxyListener struct {
	net.Listener
	edge *Edge
}

// Accept implements net.Listener. It does not wait for the header, which the connection's own
// goroutine reads on first use.
func (l proxyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	peer, _ := netip.ParseAddrPort(c.RemoteAddr().String()) // an invalid address is in no range
	if !inRanges(l.edge.cfg.ProxyProtocolFrom, peer.Addr()) {
		return c, nil
	}
	p := &proxiedConn{edge: l.edge, socket: observedConn{Conn: c}}
	p.Conn = proxyproto.NewConn(&p.socket, proxyproto.WithPolicy(proxyproto.REQUIRE), proxyproto.SetReadHeaderTimeout(proxyHeaderTimeout))
	return p, nil
}

// proxiedConn is a connection from a load balancer. RemoteAddr returns the client's address, or the
// load balancer's for its own health checks.
type proxiedConn struct {
	*proxyproto.Conn
	socket    observedConn
	edge      *Edge
	firstRead sync.Once
}

// Read implements net.Conn. It reports a missing or invalid header, except on a connection that
// carried no data, which is a TCP health check.
func (c *proxiedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.firstRead.Do(func() {
		if c.ProxyHeader() == nil && c.socket.received {
			c.edge.reportProxyHeaderError(c.socket.RemoteAddr(), err)
		}
	})
	return n, err
}

// SyscallConn exposes the socket to the poller and the direct writer. They miss no data by
// bypassing the header parser, because the first read of net/http or crypto/tls empties its smaller
// buffer.
func (c *proxiedConn) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.socket.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// CloseWrite lets net/http half-close the connection, so that a client that is still sending
// receives its error response before the reset.
func (c *proxiedConn) CloseWrite() error {
	if s, ok := c.socket.Conn.(interface{ CloseWrite() error }); ok {
		return s.CloseWrite()
	}
	return errors.ErrUnsupported
}

// observedConn records whether its peer has sent any data.
type observedConn struct {
	net.Conn
	received bool
}

// Read implements net.Conn.
func (c *observedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.received {
		c.received = true
	}
	return n, err
}

func (e *Edge) reportProxyHeaderError(proxy net.Addr, err error) {
	e.metrics.proxyHeaderErrors.Inc()
	if e.warnLimiter.consume(proxyHeaderWarning, time.Now()) == nil {
		e.log.Warn("closed a connection without a valid PROXY protocol header; enable the protocol on the load balancer or remove its address from proxy_protocol_from",
			"addr", proxy.String(), "err", err)
	}
}
