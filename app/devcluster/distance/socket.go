package distance

import (
	"bytes"
	"net"
	"sync"
	"time"

	"parley/internal/topology"
)

// maxQueuedDatagrams limits the in-flight datagrams per socket. Further datagrams are dropped, as
// by a router with a full queue.
const maxQueuedDatagrams = 1 << 14

// socket is a UDP socket that delays cross-region datagrams. It supports WriteMsgUDP, so QUIC keeps
// using kernel offloads.
type socket struct {
	*net.UDPConn
	regions *Regions
	region  topology.RegionID

	start   sync.Once // starts sendLoop
	wg      sync.WaitGroup
	sent    chan datagram
	close   sync.Once
	closing chan struct{}
}

type datagram struct {
	due       time.Time
	data, oob []byte
	to        *net.UDPAddr
}

// WriteMsgUDP sends a datagram, after a delay if the destination is in another region.
func (s *socket) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error) {
	if !s.regions.isRemote(s.region, to) {
		return s.UDPConn.WriteMsgUDP(b, oob, to)
	}
	s.start.Do(func() { s.wg.Go(s.sendLoop) })
	select {
	case <-s.closing:
		return 0, 0, net.ErrClosed
	default:
	}
	select {
	case s.sent <- datagram{time.Now().Add(s.regions.delay), bytes.Clone(b), bytes.Clone(oob), to}:
	default:
	}
	return len(b), len(oob), nil
}

// WriteTo implements net.PacketConn.
func (s *socket) WriteTo(b []byte, to net.Addr) (int, error) {
	at, ok := to.(*net.UDPAddr)
	if !ok {
		return s.UDPConn.WriteTo(b, to)
	}
	n, _, err := s.WriteMsgUDP(b, nil, at)
	return n, err
}

// sendLoop sends each queued datagram when it is due.
func (s *socket) sendLoop() {
	for {
		select {
		case d := <-s.sent:
			s.deliver(d)
		case <-s.closing:
			for {
				select {
				case d := <-s.sent:
					s.deliver(d)
				default:
					return
				}
			}
		}
	}
}

func (s *socket) deliver(d datagram) {
	if wait := time.Until(d.due); wait > 0 {
		<-time.After(wait)
	}
	_, _, _ = s.UDPConn.WriteMsgUDP(d.data, d.oob, d.to) // an error is equivalent to packet loss
}

// Close implements net.PacketConn. It first delivers the queued datagrams.
func (s *socket) Close() error {
	s.close.Do(func() { close(s.closing) })
	s.start.Do(func() {})
	s.wg.Wait()
	s.regions.unregister(s.LocalAddr())
	return s.UDPConn.Close()
}
