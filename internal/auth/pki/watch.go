package pki

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// watchedConn is an open connection whose peer has presented a certificate.
type watchedConn struct {
	state     tls.ConnectionState
	opened    time.Time // a certificate that expires later does not end the connection
	closeConn func()
}

// Watch calls closeConn in a goroutine of its own once the peer's certificate is revoked or its CA is no longer trusted.
// The caller must call stop when the connection ends. A nil Bundle watches nothing.
func (b *Bundle) Watch(cs tls.ConnectionState, closeConn func()) (stop func()) {
	if b == nil || len(cs.PeerCertificates) == 0 {
		return func() {}
	}
	c := &watchedConn{state: cs, opened: time.Now(), closeConn: sync.OnceFunc(closeConn)}
	if expiry := cs.PeerCertificates[0].NotAfter; c.opened.After(expiry) {
		c.opened = expiry
	}
	b.watchMu.Lock()
	if b.watched == nil {
		b.watched = map[*watchedConn]struct{}{}
	}
	b.watched[c] = struct{}{}
	b.watchMu.Unlock()
	b.closeIfRefused(c) // the handshake may have preceded a change
	return func() {
		b.watchMu.Lock()
		defer b.watchMu.Unlock()
		delete(b.watched, c)
	}
}

// closeRefused closes the watched connections that a new handshake would refuse.
func (b *Bundle) closeRefused() {
	b.watchMu.Lock()
	all := slices.Collect(maps.Keys(b.watched))
	b.watchMu.Unlock()
	for _, c := range all {
		b.closeIfRefused(c)
	}
}

func (b *Bundle) closeIfRefused(c *watchedConn) {
	if b.CheckNotRevoked(c.state) != nil || b.verifyChain(c.state, x509.ExtKeyUsageAny, c.opened) != nil {
		go c.closeConn() // closing a TLS connection can wait for the peer
	}
}

// WatchConn is like Watch for a network connection. The caller must use the returned connection, whose Close stops watching.
func (b *Bundle) WatchConn(conn net.Conn, cs tls.ConnectionState) net.Conn {
	return &stoppingConn{Conn: conn, stop: b.Watch(cs, func() { _ = conn.Close() })} // its owner gets an error from the next call
}

// Handshake starts a TLS connection as a client, and watches it until it is closed. After an error, the caller must close raw.
func (b *Bundle) Handshake(ctx context.Context, raw net.Conn, config *tls.Config) (*tls.Conn, error) {
	watched := &stoppingConn{Conn: raw, stop: func() {}}
	conn := tls.Client(watched, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	watched.stop = b.Watch(conn.ConnectionState(), func() { _ = raw.Close() }) // as in WatchConn
	return conn, nil
}

type stoppingConn struct {
	net.Conn
	stop func()
}

// Close implements net.Conn.
func (c *stoppingConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// WatchHTTP returns an http.Server.ConnState hook that watches the server's connections. It skips one whose certificate was
// already revoked or is an agent's, because only a server with the config of Open accepts those, and it checks each request.
func (b *Bundle) WatchHTTP() func(net.Conn, http.ConnState) {
	var stops sync.Map // by connection; net/http reports the states of one connection in order
	return func(conn net.Conn, state http.ConnState) {
		secured, ok := conn.(*tls.Conn)
		switch _, watched := stops.Load(conn); {
		case !ok, state == http.StateNew:
		case state == http.StateClosed || state == http.StateHijacked:
			if stop, ok := stops.LoadAndDelete(conn); ok {
				stop.(func())()
			}
		case !watched && !isAgent(secured.ConnectionState()) && b.CheckNotRevoked(secured.ConnectionState()) == nil:
			stops.Store(conn, b.Watch(secured.ConnectionState(), func() { _ = secured.NetConn().Close() }))
		}
	}
}
