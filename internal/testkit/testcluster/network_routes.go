package testcluster

import (
	"context"
	"fmt"
	"strings"
)

// SetMTU changes the MTU of a machine's link and of the routes to it, as a reroute through a tunnel
// does. TCP follows the routes. QUIC ignores them, and its packets are dropped if they are too large.
func (n *Network) SetMTU(ctx context.Context, m *Machine, mtu int) error {
	number, err := n.number(m)
	if err != nil {
		return err
	}
	if err := n.checkMTU(mtu); err != nil {
		return err
	}
	if err := n.bridge.ip(ctx, fmt.Sprintf("link set port%d mtu %d", number, mtu)); err != nil {
		return err
	}
	if err := m.ip(ctx, fmt.Sprintf("link set eth0 mtu %d", mtu)); err != nil {
		return err
	}
	m.mtu = mtu
	return n.updateRoutes(ctx)
}

// ChangeSourceAddress makes a machine connect from a new address and returns it. Responses to the
// former address are dropped, as after the replacement of a NAT gateway. The machine's listeners
// remain reachable at IP.
func (n *Network) ChangeSourceAddress(ctx context.Context, m *Machine) (string, error) {
	number, err := n.number(m)
	if err != nil {
		return "", err
	}
	former, next := m.source(), n.address(number, len(m.sources))
	if err := m.ip(ctx, n.addAddress(next)); err != nil {
		return "", err
	}
	m.sources = append(m.sources, next)
	if err := n.updateRoutes(ctx); err != nil {
		return "", err
	}
	return next, m.nft(ctx, "add element inet faults former { "+former+" }")
}

// Renumber replaces the address of a machine that has only one, as a DHCP server can.
func (n *Network) Renumber(ctx context.Context, m *Machine) error {
	number, err := n.number(m)
	if err != nil {
		return err
	}
	next := n.address(number, 1)
	if err := m.ip(ctx, "address flush dev eth0 scope global\n"+n.addAddress(next)); err != nil {
		return err
	}
	m.IP, m.sources = next, []string{next}
	return nil
}

// DropLargePackets makes a machine discard the packets that exceed a size, without telling their sender.
func (*Network) DropLargePackets(ctx context.Context, m *Machine, size int) error {
	return m.nft(ctx, fmt.Sprintf("add rule inet faults loss meta length > %d drop", size))
}

func (m *Machine) source() string { return m.sources[len(m.sources)-1] }

// updateRoutes gives each machine a route to every other, with its source address and the path's MTU.
func (n *Network) updateRoutes(ctx context.Context) error {
	for _, from := range n.machines {
		var script strings.Builder
		for _, to := range n.machines {
			if to == from {
				continue
			}
			for _, ip := range to.sources {
				fmt.Fprintf(&script, "route replace %s dev eth0 src %s mtu %d\n", ip, from.source(), min(from.mtu, to.mtu))
			}
		}
		if err := from.ip(ctx, script.String()); err != nil {
			return err
		}
	}
	return nil
}
