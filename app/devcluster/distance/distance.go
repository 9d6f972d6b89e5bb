// Package distance lets parts of one process talk as if their regions were far apart: what goes
// from one to another arrives later, and nothing else changes.
package distance

import (
	"context"
	"net"
	"sync"
	"time"

	"parley/internal/network"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Regions are so far apart. Those of nil are in one place.
type Regions struct {
	delay time.Duration // of a round trip

	mu     sync.RWMutex
	byPort map[port]topology.RegionID
}

// port is somebody's on this machine, where all are.
type port struct {
	protocol string
	number   int
}

// New puts regions so far apart that it takes so long from one to another and back.
func New(roundTrip time.Duration) *Regions {
	if roundTrip <= 0 {
		return nil
	}
	return &Regions{delay: roundTrip / 2, byPort: map[port]topology.RegionID{}}
}

// From is the network as a region sees it. Who listens and dials with it is known to be there.
func (r *Regions) From(local topology.RegionID) network.Network {
	if r == nil {
		return network.Network{}
	}
	var plain network.Network
	return network.Network{
		Listen: func(ctx context.Context, addr string) (net.Listener, error) {
			l, err := plain.ListenTCP(ctx, addr)
			if err != nil {
				return nil, err
			}
			r.register(l.Addr(), local)
			return l, nil
		},
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			to, err := net.ResolveTCPAddr("tcp", addr)
			if err != nil {
				return nil, err
			}
			if !r.isRemote(local, to) {
				return plain.DialTCP(ctx, addr)
			}
			if err := sleep.For(ctx, 2*r.delay); err != nil { // TCP greets first
				return nil, err
			}
			remote, err := plain.DialTCP(ctx, addr)
			if err != nil {
				return nil, err
			}
			return r.stream(remote), nil
		},
		Packets: func(addr *net.UDPAddr) (net.PacketConn, error) {
			c, err := net.ListenUDP("udp", addr)
			if err != nil {
				return nil, err
			}
			r.register(c.LocalAddr(), local)
			return &socket{UDPConn: c, regions: r, region: local, sent: make(chan datagram, maxQueuedDatagrams), closing: make(chan struct{})}, nil
		},
	}
}

// Place says where somebody is who listens by himself, at host:port for TCP.
func (r *Regions) Place(addr string, region topology.RegionID) error {
	if r == nil {
		return nil
	}
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err == nil {
		r.register(at, region)
	}
	return err
}

func (r *Regions) register(at net.Addr, region topology.RegionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byPort[portOf(at)] = region
}

func (r *Regions) unregister(at net.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byPort, portOf(at))
}

// isRemote reports whether an address is in another region.
func (r *Regions) isRemote(local topology.RegionID, to net.Addr) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	there, known := r.byPort[portOf(to)]
	return known && there != local
}

func portOf(a net.Addr) port {
	switch a := a.(type) {
	case *net.TCPAddr:
		return port{"tcp", a.Port}
	case *net.UDPAddr:
		return port{"udp", a.Port}
	}
	return port{}
}
