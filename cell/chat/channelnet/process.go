package channelnet

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/cell/chat/channel"
	"parley/internal/backoff"
	"parley/internal/gen/parley/cell/v1/cellv1connect"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/impair"
)

// process manages the connection to another process in the cell and tracks its channel servers.
//
// Lock order: process.mu, then the Cluster's lock. lane.mu is never acquired while process.mu is
// held.
type process struct {
	peers     *Peers
	addr      string
	transport *http.Transport
	client    cellv1connect.ChannelServiceClient
	dialNow   chan struct{} // capacity 1; cuts the reconnect backoff short
	stop      context.CancelFunc
	done      chan struct{} // closed when run has returned

	mu          sync.Mutex
	conn        *connection                    // nil while disconnected
	attemptDone chan struct{}                  // closed when the current connection attempt finishes
	servers     map[topology.ServerID]*peer    // servers registered with the Cluster
	listed      map[topology.ServerID]struct{} // servers that the registry lists at this address
	unlisted    bool                           // the address is in neither the registry nor the config
}

func newProcess(peers *Peers, addr string) *process {
	config := peers.tls.Clone()
	config.NextProtos = []string{"h2"}
	t := &http.Transport{
		Protocols: new(http.Protocols), DisableCompression: true,
		DialContext: impair.Dial(net.Dialer{Timeout: dialTimeout}),
		HTTP2:       &http.HTTP2Config{SendPingTimeout: keepaliveTimeout, PingTimeout: keepaliveTimeout, MaxReadFrameSize: 256 << 10},
	}
	t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) { // so that a revocation closes the connection
		raw, err := t.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		conn, err := peers.cfg.Identity.Handshake(ctx, raw, config)
		if err != nil {
			_ = raw.Close() // the handshake's error says more
			return nil, err
		}
		return conn, nil
	}
	t.Protocols.SetHTTP2(true)
	return &process{
		peers: peers, addr: addr, transport: t, dialNow: make(chan struct{}, 1), done: make(chan struct{}), attemptDone: make(chan struct{}),
		client: cellv1connect.NewChannelServiceClient(&http.Client{Transport: t}, "https://"+addr,
			connect.WithReadMaxBytes(maxResponseBytes), connect.WithAcceptCompression("gzip", nil, nil)),
		servers: map[topology.ServerID]*peer{}, listed: map[topology.ServerID]struct{}{},
	}
}

func (p *process) version() uint32 { return p.peers.version }

// run maintains a connection until ctx is canceled, or until the process is both unlisted and
// unreachable.
func (p *process) run(ctx context.Context) {
	defer close(p.done)
	defer p.transport.CloseIdleConnections()
	defer p.deregisterAll()
	retry, last := backoff.New(backoffMin, backoffMax), ""
	for ctx.Err() == nil {
		began := time.Now()
		c, streams, err := p.connect(ctx)
		p.recordAttempt(c)
		if err == nil {
			p.peers.log.Info("connected to peer process", "process", p.addr)
			p.peers.metrics.connected.Inc()
			err = c.run(ctx, streams)
			p.handleDisconnect(c, err)
			p.peers.metrics.connected.Dec()
			p.transport.CloseIdleConnections()
			last = ""
		}
		if time.Since(began) > backoffMax {
			retry.Reset()
		}
		if text := err.Error(); ctx.Err() == nil && text != last {
			p.peers.log.Warn("peer process is unreachable; retrying", "process", p.addr, "err", err)
			last = text
		}
		if p.isUnlisted() || !p.waitToDial(ctx, retry.Next()) {
			return
		}
	}
}

// waitToDial waits before the next connection attempt. A call to requestDial shortens the wait to
// backoffMin.
func (p *process) waitToDial(ctx context.Context, delay time.Duration) bool {
	minWait, fullWait := time.NewTimer(backoffMin), time.NewTimer(delay)
	defer minWait.Stop()
	defer fullWait.Stop()
	if sleep.Until(ctx, minWait.C) != nil {
		return false
	}
	select {
	case <-fullWait.C:
	case <-p.dialNow:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// recordAttempt records the result of a connection attempt. c is nil if it failed.
func (p *process) recordAttempt(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conn = c
	close(p.attemptDone)
	p.attemptDone = make(chan struct{})
}

// handleDisconnect clears the shard ownership of the process's servers (N2) and fails the pending
// calls.
func (p *process) handleDisconnect(c *connection, cause error) {
	p.mu.Lock()
	p.conn = nil
	for _, s := range p.servers {
		p.peers.cluster.Holds(s, nil)
	}
	p.mu.Unlock()
	c.failPending(cause) // after clearing ownership, so that retries are not routed here again
	p.peers.metrics.lost.Inc()
}

// updateHoldings applies the shard ownership that the peer reported.
func (p *process) updateHoldings(h channel.Holdings) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, held := range h {
		if s := p.join(id); s != nil {
			p.peers.cluster.Holds(s, held)
		}
	}
	for id, s := range p.servers {
		if _, reported := h[id]; reported {
			continue
		}
		if _, listed := p.listed[id]; listed {
			p.peers.cluster.Holds(s, nil)
			continue
		}
		p.peers.cluster.Quit(s)
		delete(p.servers, id)
	}
}

// join registers one of the process's channel servers with the Cluster. The caller must hold mu.
func (p *process) join(id topology.ServerID) *peer {
	if s := p.servers[id]; s != nil {
		return s
	}
	s := &peer{id: id, p: p}
	if !p.peers.cluster.Join(s) {
		p.peers.log.Warn("ignoring remote channel server with the same ID as a local one", "server", id, "process", p.addr)
		return nil
	}
	p.servers[id] = s
	return s
}

// setListed records the servers that the registry lists at this address. If the process is no
// longer listed, ids is empty and unlisted is true.
func (p *process) setListed(ids []topology.ServerID, unlisted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.listed)
	p.unlisted = unlisted
	for _, id := range ids {
		p.listed[id] = struct{}{}
		p.join(id)
	}
	if unlisted && p.conn == nil {
		p.stop()
	}
}

func (p *process) isUnlisted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unlisted
}

// deregisterAll removes the process's channel servers from the Cluster.
func (p *process) deregisterAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Collect(maps.Keys(p.servers)) {
		p.peers.cluster.Quit(p.servers[id])
		delete(p.servers, id)
	}
}

// current returns the connection, or nil if disconnected.
func (p *process) current() *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conn
}

// requestDial asks run to reconnect without waiting for the full backoff.
func (p *process) requestDial() {
	sleep.Wake(p.dialNow)
}

var errDown = errors.New("no connection")

// ensureConnected returns the current connection. If there is none, it triggers a connection
// attempt and waits for the result.
func (p *process) ensureConnected(ctx context.Context) (*connection, error) {
	p.mu.Lock()
	c, tried := p.conn, p.attemptDone
	p.mu.Unlock()
	if c != nil {
		return c, nil
	}
	p.requestDial()
	select {
	case <-tried:
		c = p.current()
	case <-p.done:
	case <-ctx.Done():
	}
	if c == nil {
		return nil, problem.Wrap(errDown, problem.Unavailable, "the process at %s is unreachable", p.addr)
	}
	return c, nil
}
