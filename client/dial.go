package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// addressDelay is how long a connection attempt runs before the next address is tried in parallel, as
	// in RFC 8305.
	addressDelay = 250 * time.Millisecond
	// dialTimeout bounds an attempt that the HTTP transport continues after its request has ended.
	dialTimeout = 30 * time.Second
	// avoidedMax limits the addresses that a dialer remembers.
	avoidedMax = 32

	// http2PingInterval is how long an HTTP/2 connection receives nothing before the transport pings.
	http2PingInterval = 2 * time.Second
	maxPingTimeout    = 5 * time.Minute
	minSilenceTimeout = 2 * http2PingInterval
)

// silenceTimeout returns how long a connection may be silent when a response is due at once.
func silenceTimeout(requestTimeout time.Duration) time.Duration {
	return max(requestTimeout/4, minSilenceTimeout)
}

// dialer connects to a host that may have several addresses, some of them dead.
type dialer struct {
	connect func(ctx context.Context, network, addr string) (net.Conn, error)
	lookup  func(ctx context.Context, host string) ([]string, error) // nil if connect resolves names

	mu      sync.Mutex
	avoided []string // the addresses that have failed, ending with the latest
}

func newDialer(cfg Config) *dialer {
	d := &dialer{connect: cfg.Dial, lookup: cfg.LookupHost}
	if d.connect == nil {
		d.connect = new(net.Dialer).DialContext
		if d.lookup == nil {
			d.lookup = net.DefaultResolver.LookupHost
		}
	}
	return d
}

// avoid makes later dials try an address last.
func (d *dialer) avoid(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.avoided = append(slices.DeleteFunc(d.avoided, func(a string) bool { return a == addr }), addr)
	d.avoided = d.avoided[max(len(d.avoided)-avoidedMax, 0):]
}

// addresses resolves host:port, and returns the results in the order in which to try them.
func (d *dialer) addresses(ctx context.Context, addr string) (all []string, _ error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || d.lookup == nil || net.ParseIP(host) != nil {
		return []string{addr}, nil // connect reports a malformed address
	}
	ips, err := d.lookup(ctx, host)
	if len(ips) == 0 {
		return nil, cmp.Or[error](err, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true})
	}
	for _, ip := range ips {
		all = append(all, net.JoinHostPort(ip, port))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	slices.SortStableFunc(all, func(a, b string) int { return slices.Index(d.avoided, a) - slices.Index(d.avoided, b) })
	return all, nil
}

// dial returns a connection to the first address that accepts one.
func (d *dialer) dial(ctx context.Context, network, addr string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	all, err := d.addresses(ctx, addr)
	if err != nil {
		return nil, err
	}
	type result struct {
		conn *conn
		err  error
	}
	results, done := make(chan result), make(chan struct{})
	defer close(done)
	attempt := func(addr string) {
		c, err := d.connect(ctx, network, addr)
		select {
		case results <- result{&conn{Conn: c, dialer: d, addr: addr, opened: time.Now()}, err}:
		case <-done:
			if err == nil {
				_ = c.Close() // this attempt lost the race
			}
		}
	}
	next := time.NewTimer(0)
	defer next.Stop()
	for started, failed := 0, 0; failed < len(all); {
		select {
		case <-next.C:
			if started < len(all) {
				go attempt(all[started])
				started++
				next.Reset(addressDelay)
			}
		case r := <-results:
			if r.err == nil {
				for _, slower := range all[:slices.Index(all, r.conn.addr)] {
					d.avoid(slower)
				}
				return r.conn, nil
			}
			err = cmp.Or(err, r.err)
			failed++
			next.Reset(0)
		}
	}
	return nil, err
}

// conn is a connection that knows how long its peer has been silent.
type conn struct {
	net.Conn
	dialer *dialer
	addr   string
	opened time.Time

	readBegan   atomic.Int64 // of the Read in progress, as the age of the connection plus 1 ns; otherwise 0
	reads       atomic.Int64 // that have returned
	unanswered  atomic.Bool  // nothing has arrived since the last write
	readTimeout atomic.Int64 // a time.Duration; 0 leaves the deadline to the caller
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	now := time.Now()
	if timeout := c.readTimeout.Load(); timeout != 0 {
		_ = c.SetReadDeadline(now.Add(time.Duration(timeout))) // fails only on a closed connection, which Read reports
	}
	c.readBegan.Store(int64(now.Sub(c.opened)) + 1)
	n, err := c.Conn.Read(p)
	c.reads.Add(1)
	c.readBegan.Store(0)
	switch {
	case n > 0:
		c.unanswered.Store(false)
	case err != nil && c.unanswered.Load() && time.Since(now) >= minPongTimeout: // it timed out, or the caller gave up
		c.avoid()
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.unanswered.Store(true)
	return c.Conn.Write(p)
}

func (c *conn) avoid() { c.dialer.avoid(c.addr) }

// silence returns how long a Read has been waiting, or 0 if none is.
func (c *conn) silence() time.Duration {
	began := c.readBegan.Load()
	if began == 0 {
		return 0
	}
	return time.Since(c.opened) - time.Duration(began-1)
}

// watchSilence returns a function that reports whether a Read is waiting and none has returned since now.
func (c *conn) watchSilence() (silent func() bool) {
	reads := c.reads.Load()
	return func() bool { return c.readBegan.Load() != 0 && c.reads.Load() == reads }
}

// withReadTimeout makes the connection of a request fail if it uses HTTP/2 and receives nothing for the
// timeout, not even the response to a ping. The transport would keep sending requests on it. Its own ping
// timeout is no substitute, because it also expires while data arrives on a slow network.
func withReadTimeout(ctx context.Context, timeout time.Duration) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		t, ok := info.Conn.(*tls.Conn)
		if !ok {
			return
		}
		if c, ok := t.NetConn().(*conn); ok && c.readTimeout.Load() == 0 && t.ConnectionState().NegotiatedProtocol == "h2" {
			c.readTimeout.Store(int64(timeout))
			_ = c.SetReadDeadline(time.Now().Add(timeout)) // for the Read in progress, which also reports a failure
		}
	}})
}
