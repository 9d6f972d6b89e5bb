// Package fault injects network faults between processes on one machine. A Relay proxies UDP
// between edges and a gateway, and a Wire proxies TCP between a cell and a database server. They
// can delay, drop, reset or block traffic. Stalls gives a rhythm to the faults that make a machine slow.
package fault

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"parley/internal/sleep"
)

// Direction is the direction of traffic through a Relay.
type Direction int

// Directions. Up is from the clients to the target, and Down is the reverse.
const (
	Up Direction = iota
	Down
	Both
)

// Conditions describes the faults applied to datagrams in one direction. The zero value applies
// none.
type Conditions struct {
	Delay  time.Duration
	Jitter time.Duration // maximum deviation from Delay; order is preserved
	Loss   float64       // 0 to 1
	Cut    bool          // drop all datagrams
}

const (
	maxDatagramBytes = 1 << 16
	maxFlows         = 1024
	// maxQueued limits the number of delayed datagrams per flow and direction.
	maxQueued = 1 << 14
	// idleTimeout is how long a flow is kept without a response from the target.
	idleTimeout = 60 * time.Second
)

// Relay is a fault-injecting UDP proxy. It opens a separate socket to the target for each client,
// so that it can route responses back.
type Relay struct {
	mu          sync.Mutex
	byDirection [2]Conditions
	blocks      func(client netip.AddrPort) bool // nil = none
	blocked     map[netip.AddrPort]bool          // cached results of blocks
	dropped     int64                            // datagrams from or to blocked clients
	endpoints   []*endpoint
	close       chan struct{}
	work        sync.WaitGroup
}

// endpoint is a listen address of the relay and its target.
type endpoint struct {
	r      *Relay
	listen *net.UDPConn
	target *net.UDPAddr

	mu    sync.Mutex
	flows map[netip.AddrPort]*flow
}

type flow struct {
	conn     *net.UDPConn // to the target
	up, down *delayQueue
}

// NewRelay listens on each key of targets (a UDP host:port) and forwards datagrams to its value.
// The caller must call Close.
func NewRelay(targets map[string]string) (*Relay, error) {
	r := &Relay{close: make(chan struct{})}
	for from, to := range targets {
		if err := r.add(from, to); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	for _, e := range r.endpoints {
		r.work.Go(e.forwardRequests)
	}
	return r, nil
}

func (r *Relay) add(from, to string) error {
	target, err := net.ResolveUDPAddr("udp", to)
	if err != nil {
		return fmt.Errorf("relay: resolve target %q: %w", to, err)
	}
	addr, err := net.ResolveUDPAddr("udp", from)
	if err != nil {
		return fmt.Errorf("relay: resolve listen address %q: %w", from, err)
	}
	conn, err := net.ListenUDP("udp", addr)
	if err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	r.endpoints = append(r.endpoints, &endpoint{r: r, listen: conn, target: target, flows: map[netip.AddrPort]*flow{}})
	return nil
}

// Set changes the conditions for subsequent datagrams in direction d.
func (r *Relay) Set(d Direction, c Conditions) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d == Both {
		r.byDirection = [2]Conditions{c, c}
		return
	}
	r.byDirection[d] = c
}

// Block drops all datagrams from and to the clients that blocks selects, or none if it is nil. The relay
// calls it once per client. Block returns how many datagrams the previous selection dropped.
func (r *Relay) Block(blocks func(client netip.AddrPort) bool) (dropped int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	dropped = r.dropped
	r.blocks, r.blocked, r.dropped = blocks, map[netip.AddrPort]bool{}, 0
	return dropped
}

// drops reports whether a datagram from or to a client must be dropped, and counts it if so.
func (r *Relay) drops(client netip.AddrPort) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blocks == nil {
		return false
	}
	blocked, known := r.blocked[client]
	if !known {
		blocked = r.blocks(client)
		r.blocked[client] = blocked
	}
	if blocked {
		r.dropped++
	}
	return blocked
}

func (r *Relay) conditions(d Direction) Conditions {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byDirection[d]
}

// Close stops the relay and waits for its goroutines.
func (r *Relay) Close() error {
	r.mu.Lock()
	select {
	case <-r.close:
		r.mu.Unlock()
		return nil
	default:
	}
	close(r.close)
	r.mu.Unlock()
	var errs []error
	for _, e := range r.endpoints {
		errs = append(errs, e.listen.Close())
		e.mu.Lock()
		for _, f := range e.flows {
			_ = f.conn.Close() // its reader may have closed it already
		}
		e.mu.Unlock()
	}
	r.work.Wait()
	return errors.Join(errs...)
}

// forwardRequests forwards datagrams from clients until the listener is closed.
func (e *endpoint) forwardRequests() {
	buf := make([]byte, maxDatagramBytes)
	for {
		n, from, err := e.listen.ReadFromUDPAddrPort(buf)
		if err != nil {
			return // closed
		}
		if f := e.flow(from); f != nil && !e.r.drops(from) {
			f.up.forward(buf[:n])
		}
	}
}

// flow returns a client's flow, creating it if needed. It returns nil if there are too many flows
// or the dial fails.
func (e *endpoint) flow(from netip.AddrPort) *flow {
	e.mu.Lock()
	defer e.mu.Unlock()
	if f := e.flows[from]; f != nil {
		return f
	}
	if len(e.flows) >= maxFlows {
		return nil
	}
	conn, err := net.DialUDP("udp", nil, e.target)
	if err != nil {
		return nil
	}
	f := &flow{conn: conn}
	f.up = newDelayQueue(e.r, Up, func(b []byte) { _, _ = conn.Write(b) })                            // a failed write is packet loss
	f.down = newDelayQueue(e.r, Down, func(b []byte) { _, _ = e.listen.WriteToUDPAddrPort(b, from) }) // as above
	e.flows[from] = f
	e.r.work.Go(func() { e.forwardResponses(from, f) })
	e.r.work.Go(f.up.run)
	e.r.work.Go(f.down.run)
	return f
}

// forwardResponses forwards datagrams from the target to one client until the flow is idle.
func (e *endpoint) forwardResponses(from netip.AddrPort, f *flow) {
	buf := make([]byte, maxDatagramBytes)
	for {
		_ = f.conn.SetReadDeadline(time.Now().Add(idleTimeout)) // fails only if closed, and then Read fails too
		n, err := f.conn.Read(buf)
		switch {
		case err == nil:
			if !e.r.drops(from) {
				f.down.forward(buf[:n])
			}
			continue
		case isRefused(err): // the target is down but may restart
			continue
		}
		e.mu.Lock()
		delete(e.flows, from)
		e.mu.Unlock()
		_ = f.conn.Close() // usually closed already
		close(f.up.stop)
		close(f.down.stop)
		return
	}
}

// delayQueue carries one direction of a flow. It queues delayed datagrams in order and sends the
// others immediately.
type delayQueue struct {
	r         *Relay
	direction Direction
	send      func([]byte)
	wake      chan struct{} // capacity 1
	stop      chan struct{}

	mu    sync.Mutex
	queue []delayedDatagram
	last  time.Time // send time of the last queued datagram
}

type delayedDatagram struct {
	due  time.Time
	data []byte
}

func newDelayQueue(r *Relay, direction Direction, send func([]byte)) *delayQueue {
	return &delayQueue{r: r, direction: direction, send: send, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (l *delayQueue) forward(b []byte) {
	c := l.r.conditions(l.direction)
	if c.Cut || (c.Loss > 0 && rand.Float64() < c.Loss) {
		return
	}
	l.mu.Lock()
	if c.Delay == 0 && len(l.queue) == 0 {
		l.mu.Unlock()
		l.send(b)
		return
	}
	defer l.mu.Unlock()
	if len(l.queue) >= maxQueued {
		return
	}
	due := time.Now().Add(c.Delay)
	if c.Jitter > 0 {
		due = due.Add(rand.N(2*c.Jitter) - c.Jitter)
	}
	if due.Before(l.last) {
		due = l.last
	}
	l.last = due
	l.queue = append(l.queue, delayedDatagram{due, append([]byte(nil), b...)})
	sleep.Wake(l.wake)
}

// run sends each queued datagram when its delay has elapsed.
func (l *delayQueue) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		l.mu.Lock()
		wait := time.Hour
		for len(l.queue) > 0 {
			if wait = time.Until(l.queue[0].due); wait > 0 {
				break
			}
			b := l.queue[0].data
			l.queue = l.queue[1:]
			l.mu.Unlock()
			l.send(b)
			l.mu.Lock()
			wait = time.Hour
		}
		l.mu.Unlock()
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-l.wake:
		case <-l.stop:
			return
		}
	}
}
