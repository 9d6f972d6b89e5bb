// Package detour redirects connections from a server's advertised address to another address, such
// as that of a bastion host, a NAT gateway or a fault-injection proxy.
package detour

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"parley/internal/netaddr"
	"parley/internal/problem"
	"parley/internal/transport/impair"
)

// Map maps configured or advertised addresses to the addresses to dial instead. Keys and values are
// host:port. The lookup happens before DNS resolution and is not recursive.
type Map map[string]string

// Validate reports every key or value that is not a host:port address in canonical form.
func (m Map) Validate() error {
	var errs []error
	for _, named := range slices.Sorted(maps.Keys(m)) {
		for _, addr := range [...]string{named, m[named]} {
			if canonical, ok := canonical(addr); !ok {
				errs = append(errs, problem.Field("via", "%q is not host:port with a port from 1 to 65535", addr))
			} else if canonical != addr {
				errs = append(errs, problem.Field("via", "%q must be written as %q", addr, canonical))
			}
		}
	}
	return errors.Join(errs...)
}

func canonical(addr string) (_ string, ok bool) {
	host, port, err := net.SplitHostPort(addr)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || host == "" || n == 0 {
		return "", false
	}
	host = strings.ToLower(host)
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.String()
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), true
}

// Leads reports whether any address on host is redirected. If so, the caller must dial the host by
// that name instead of resolving it first.
func (m Map) Leads(host string) bool {
	for named := range m {
		if h, _, err := net.SplitHostPort(named); err == nil && h == host {
			return true
		}
	}
	return false
}

// ErrPlaintext is the cause of a refusal by Dialer.LoopbackOnly.
var ErrPlaintext = errors.New("the connection to another machine would be unencrypted; set ca_file, or stores.allow_plaintext")

// Dialer wraps a net.Dialer and applies the redirects in Via.
type Dialer struct {
	Via Map
	Net net.Dialer
	// TLS, if set, enables TLS and returns a new config for each connection. The server name is the host
	// of the original address, not of the redirect target. Net.Timeout also covers the handshake.
	TLS func() *tls.Config
	// LoopbackOnly refuses to dial another machine. It is for unencrypted connections, whose addresses a server may advertise.
	LoopbackOnly bool
}

// DialContext connects to addr or to its redirect target. It implements the dialer interface of
// database drivers.
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	target := cmp.Or(d.Via[addr], addr)
	if d.LoopbackOnly && !netaddr.IsLoopbackAddr(target) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", addr, ErrPlaintext)}
	}
	if d.Net.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Net.Timeout)
		defer cancel()
	}
	raw, err := impair.Dial(d.Net)(ctx, network, target)
	if err != nil {
		return nil, err
	}
	if d.Via[addr] != "" {
		raw = withRemoteAddr(raw, addr)
	}
	if d.TLS == nil {
		return raw, nil
	}
	conf := d.TLS()
	conf.ServerName, _, _ = net.SplitHostPort(addr) // the dial succeeded, so addr is valid
	c := tls.Client(raw, conf)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return c, nil
}

// conn is a TCP connection that reports the original address as its remote address, which database
// drivers use to identify a node. It keeps all other methods of net.TCPConn.
type conn struct {
	*net.TCPConn
	original net.Addr
}

// RemoteAddr returns the address before redirection.
func (c conn) RemoteAddr() net.Addr { return c.original }

func withRemoteAddr(raw net.Conn, original string) net.Conn {
	tcp, ok := raw.(*net.TCPConn)
	if delayable, is := raw.(*impair.Conn); is { // a redirected connection can lose packets, but is not delayed
		tcp, ok = delayable.TCPConn, true
	}
	addr, err := netip.ParseAddrPort(original)
	if !ok || err != nil { // a net.TCPAddr cannot hold a host name
		return raw
	}
	return conn{tcp, net.TCPAddrFromAddrPort(addr)}
}
