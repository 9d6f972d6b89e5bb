// Package network abstracts listening and dialing. The zero Network uses the operating system.
// Simulations substitute their own, so that the same code runs in simulated time.
package network

import (
	"context"
	"net"

	"parley/internal/transport/impair"
)

// Network creates listeners and connections. Nil fields default to the operating system's network.
type Network struct {
	Listen func(ctx context.Context, addr string) (net.Listener, error)
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	// Packets opens a UDP socket. A nil addr binds to any free port.
	Packets func(addr *net.UDPAddr) (net.PacketConn, error)

	// Offer is where link and HTTP/3 servers list themselves, and Local is where clients look for a server
	// before they use QUIC. Both may be nil.
	Offer, Local *InProcess
}

// ListenTCP listens for TCP connections on host:port.
func (n Network) ListenTCP(ctx context.Context, addr string) (net.Listener, error) {
	if n.Listen != nil {
		return n.Listen(ctx, addr)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// DialTCP connects to host:port, giving up when ctx is done.
func (n Network) DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	if n.Dial != nil {
		return n.Dial(ctx, addr)
	}
	return impair.Dial(net.Dialer{})(ctx, "tcp", addr)
}

// DialContext adapts DialTCP to the signature that net/http and gorilla/websocket expect.
func (n Network) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return n.DialTCP(ctx, addr)
}

// UDP opens a socket bound to addr, or to any free port if addr is nil.
func (n Network) UDP(addr *net.UDPAddr) (net.PacketConn, error) {
	if n.Packets != nil {
		return n.Packets(addr)
	}
	return impair.ListenUDP(addr)
}
