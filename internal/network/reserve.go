package network

import (
	"context"
	"io"
	"net"
)

// Hold takes host:port of this machine for "tcp" or "udp", until it is closed: who
// gets it knows that nobody else listens there.
func Hold(ctx context.Context, protocol, addr string) (io.Closer, error) {
	if protocol == "udp" {
		return new(net.ListenConfig).ListenPacket(ctx, protocol, addr)
	}
	return new(net.ListenConfig).Listen(ctx, protocol, addr)
}
