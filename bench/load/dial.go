package load

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"parley/bench/polltls"
	"parley/internal/problem"
)

// Connection limits.
const (
	// dialConcurrency is smaller than the accept backlog of every server under test.
	dialConcurrency = 16
	// portsPerSource keeps the number of sockets per source address well below the kernel's
	// ephemeral port range (28,000 by default). Further sockets use the next address in 127/8.
	portsPerSource    = 15_000
	dialTimeoutSecs   = 30
	maxHandshakeBytes = 4096
)

// RaiseFiles raises the process's open file limit to at least n.
func RaiseFiles(n uint64) error {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot read the open file limit")
	}
	if r.Cur >= n {
		return nil
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: n, Max: max(n, r.Max)}); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot raise the open file limit to %d (hard limit %d); run `ulimit -n %d`", n, r.Max, n)
	}
	return nil
}

// dialAll opens the sockets in batches. It runs the event loop between batches, because open
// sockets must keep sending heartbeats.
func (l *Load) dialAll(ctx context.Context) error {
	at := 0
	for batch := range slices.Chunk(l.cfg.Sockets, dialConcurrency*dialConcurrency) {
		if err := l.dialBatch(ctx, batch, at); err != nil {
			return err
		}
		at += len(batch)
		if err := l.pollOnce(time.Millisecond); err != nil {
			return err
		}
		l.keepAlive()
		l.reportProgress("connect", 0)
	}
	return nil
}

func (l *Load) dialBatch(ctx context.Context, batch []Socket, from int) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(dialConcurrency)
	var mu sync.Mutex
	for i, s := range batch {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			c, rest, err := dial(ctx, s, l.cfg.TLS, (from+i)/portsPerSource)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			return l.register(c, rest)
		})
	}
	return g.Wait()
}

// register adds a socket to the event loop. rest holds any bytes received after the handshake
// response.
func (l *Load) register(c *conn, rest []byte) error {
	fd := c.fd
	l.conns = append(l.conns, c)
	l.byFD[int32(fd)] = c //nolint:gosec // file descriptors fit in an int32
	if err := unix.SetNonblock(fd, true); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot make socket %d non-blocking", fd)
	}
	if err := unix.EpollCtl(l.poll, unix.EPOLL_CTL_ADD, fd, epollEvent(fd, unix.EPOLLIN)); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot register the socket with epoll")
	}
	l.handleInput(c, rest)
	return nil
}

func epollEvent(fd int, events uint32) *unix.EpollEvent {
	return &unix.EpollEvent{Events: events, Fd: int32(fd)} //nolint:gosec // file descriptors fit in an int32
}

// dial connects and performs the TLS and WebSocket handshakes. source selects the local address in
// 127/8.
func dial(ctx context.Context, s Socket, secure *tls.Config, source int) (c *conn, rest []byte, err error) {
	to, err := netip.ParseAddrPort(s.Addr)
	if err != nil || !to.Addr().Is4() {
		return nil, nil, problem.New(problem.Invalid, "%q must be an IPv4 address and a port", s.Addr)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, problem.Wrap(err, problem.Unavailable, "cannot create a socket")
	}
	defer func() {
		if err != nil {
			_ = unix.Close(fd) // err already describes the failure
		}
	}()
	if err := configureSocket(fd, to, source); err != nil {
		return nil, nil, problem.Wrap(err, problem.Unavailable, "cannot configure the socket")
	}
	if err := connect(fd, to); err != nil {
		return nil, nil, problem.Wrap(err, problem.Unavailable, "cannot connect to %s: %v", s.Addr, err)
	}
	c = &conn{fd: fd}
	if secure != nil {
		if c.tls, err = polltls.Client(ctx, fd, secure); err != nil {
			return nil, nil, problem.Wrap(err, problem.Unavailable, "TLS handshake with %s failed: %v", s.Addr, err)
		}
	}
	rest, err = handshake(c, s)
	return c, rest, err
}

// connect connects fd. If a Go runtime signal interrupts the call, it polls until the connection
// attempt completes.
func connect(fd int, to netip.AddrPort) error {
	err := unix.Connect(fd, &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()})
	if !errors.Is(err, unix.EINTR) {
		return err
	}
	n, err := retryOnEINTR(func() (int, error) {
		return unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, dialTimeoutSecs*1000) //nolint:gosec // file descriptors fit in an int32
	})
	if err != nil || n == 0 {
		return errors.Join(err, unix.ETIMEDOUT)
	}
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && code != 0 {
		err = unix.Errno(code)
	}
	return err
}

// retryOnEINTR retries a system call that was interrupted by a signal.
func retryOnEINTR(call func() (int, error)) (int, error) {
	for {
		n, err := call()
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

func configureSocket(fd int, to netip.AddrPort, source int) error {
	limit := unix.Timeval{Sec: dialTimeoutSecs}
	for _, opt := range []int{unix.SO_RCVTIMEO, unix.SO_SNDTIMEO} {
		if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, opt, &limit); err != nil {
			return err
		}
	}
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1); err != nil {
		return err
	}
	if !to.Addr().IsLoopback() {
		return nil
	}
	// Defer port selection until connect, when the kernel knows both addresses.
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1); err != nil {
		return err
	}
	return unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, byte(source >> 8), byte(2 + source)}}) //nolint:gosec // source is a small index
}

// handshake upgrades the connection to WebSocket. It uses the example key from RFC 6455, because a
// benchmark need not verify Sec-WebSocket-Accept.
func handshake(c *conn, s Socket) (rest []byte, err error) {
	request := fmt.Sprintf("GET /connect?token=%s HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n", s.Token, s.Addr)
	if err = c.enqueue([]byte(request)); err == nil {
		_, err = retryOnEINTR(func() (int, error) { return unix.Write(c.fd, c.out) })
	}
	if c.out = nil; err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot send the WebSocket handshake to %s", s.Addr)
	}
	var got []byte
	for len(got) < maxHandshakeBytes {
		buf := make([]byte, maxHandshakeBytes)
		n, err := retryOnEINTR(func() (int, error) { return unix.Read(c.fd, buf) })
		if err != nil || n == 0 {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot read the WebSocket handshake response from %s", s.Addr)
		}
		if c.tls == nil {
			got = append(got, buf[:n]...)
		} else if got, err = c.tls.Decrypt(got, buf[:n]); err != nil && len(got) == 0 {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot decrypt the WebSocket handshake response from %s", s.Addr)
		}
		head, rest, whole := bytes.Cut(got, []byte("\r\n\r\n"))
		switch {
		case !whole:
		case !bytes.HasPrefix(head, []byte("HTTP/1.1 101")):
			return nil, problem.New(problem.Unavailable, "%s rejected the WebSocket upgrade: %.300s", s.Addr, got)
		default:
			return rest, nil
		}
	}
	return nil, problem.New(problem.Invalid, "the handshake response from %s exceeds %d bytes", s.Addr, maxHandshakeBytes)
}
