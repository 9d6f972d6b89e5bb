package channelnet

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/cell/channel"
	"parley/internal/gen/parley/cell/v1/cellv1connect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// process is another process of the cell, with the channel servers there.
//
// Lock order: process.mu before the Cluster's; no lock of a lane is taken under it.
type process struct {
	peers     *Peers
	addr      string
	transport *http.Transport
	client    cellv1connect.ChannelServiceClient
	dialNow   chan struct{} // capacity 1: dial now
	stop      context.CancelFunc
	done      chan struct{} // closed when run has returned

	mu          sync.Mutex
	conn        *connection                    // nil = out of reach
	attemptDone chan struct{}                  // closed at the end of the present attempt to connect
	servers     map[topology.ServerID]*peer    // those that have joined
	listed      map[topology.ServerID]struct{} // those that the registry names here
	unlisted    bool                           // nobody names the process any more
}

func newProcess(peers *Peers, addr string) *process {
	t := &http.Transport{
		TLSClientConfig: peers.tls.Clone(), Protocols: new(http.Protocols), DisableCompression: true, TLSHandshakeTimeout: handshakeTimeout,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
		HTTP2: &http.HTTP2Config{SendPingTimeout: keepaliveTimeout, PingTimeout: keepaliveTimeout, MaxReadFrameSize: 256 << 10},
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

// run keeps a connection until ctx ends, or nobody names the process any more and
// it is out of reach.
func (p *process) run(ctx context.Context) {
	defer close(p.done)
	defer p.transport.CloseIdleConnections()
	defer p.deregisterAll()
	wait, last := backoffMin, ""
	for ctx.Err() == nil {
		began := time.Now()
		c, streams, err := p.connect(ctx)
		p.recordAttempt(c)
		if err == nil {
			p.peers.log.Info("another process of the cell is in reach", "process", p.addr)
			p.peers.metrics.connected.Inc()
			err = c.run(ctx, streams)
			p.handleDisconnect(c, err)
			p.peers.metrics.connected.Dec()
			p.transport.CloseIdleConnections()
			last = ""
		}
		if time.Since(began) > backoffMax {
			wait = backoffMin
		}
		if text := err.Error(); ctx.Err() == nil && text != last {
			p.peers.log.Warn("another process of the cell is out of reach; trying again", "process", p.addr, "err", err)
			last = text
		}
		if p.isUnlisted() || !p.backoff(ctx, &wait) {
			return
		}
	}
}

// backoff waits before the next attempt, for the shortest time if somebody asks.
func (p *process) backoff(ctx context.Context, wait *time.Duration) bool {
	minWait, fullWait := time.NewTimer(backoffMin), time.NewTimer(*wait/2+rand.N(*wait))
	defer minWait.Stop()
	defer fullWait.Stop()
	*wait = min(2**wait, backoffMax)
	select {
	case <-minWait.C:
	case <-ctx.Done():
		return false
	}
	select {
	case <-fullWait.C:
	case <-p.dialNow:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// recordAttempt notes the outcome of an attempt to connect; nil is a failure.
func (p *process) recordAttempt(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conn = c
	close(p.attemptDone)
	p.attemptDone = make(chan struct{})
}

// handleDisconnect notes that the connection is gone: nothing is known of what is held there
// any more (N2), and those who wait for an answer are told.
func (p *process) handleDisconnect(c *connection, cause error) {
	p.mu.Lock()
	p.conn = nil
	for _, s := range p.servers {
		p.peers.cluster.Holds(s, nil)
	}
	p.mu.Unlock()
	c.failPending(cause) // after that: who asks again now must find nobody there
	p.peers.metrics.lost.Inc()
}

// updateHoldings takes the peer's word on what its channel servers hold.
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

// join makes a channel server of the process known. The lock is held.
func (p *process) join(id topology.ServerID) *peer {
	if s := p.servers[id]; s != nil {
		return s
	}
	s := &peer{id: id, p: p}
	if !p.peers.cluster.Join(s) {
		p.peers.log.Warn("another process has a channel server of this one's name; it is ignored", "server", id, "process", p.addr)
		return nil
	}
	p.servers[id] = s
	return s
}

// setListed says whom the registry names here; nobody, and dropped, if it names the
// process no more.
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

// deregisterAll makes the channel servers unknown.
func (p *process) deregisterAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Collect(maps.Keys(p.servers)) {
		p.peers.cluster.Quit(p.servers[id])
		delete(p.servers, id)
	}
}

// current is the connection, nil if there is none.
func (p *process) current() *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conn
}

// requestDial makes the next attempt to connect come soon.
func (p *process) requestDial() {
	select {
	case p.dialNow <- struct{}{}:
	default: // it will, already
	}
}

var errDown = errors.New("no connection")

// ensureConnected is the connection; without one, it lets dial at once and waits for what
// becomes of it.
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
		return nil, problem.Wrap(errDown, problem.Unavailable, "the process at %s can't be reached", p.addr)
	}
	return c, nil
}
