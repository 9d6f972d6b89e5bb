package serve

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"parley/app/roles"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/transport/network"
)

// addressInterval is how often a machine checks that it still has the address on which it listens.
const addressInterval = 2 * time.Second

// errNewAddress makes Run start the machine again.
var errNewAddress = errors.New("the machine's address has changed")

// isOwnAddress reports whether this machine can listen on an IP address or a DNS name.
func isOwnAddress(ctx context.Context, host string) bool {
	return !errors.Is(roles.CheckFree(ctx, roles.Address{Protocol: "udp", Addr: net.JoinHostPort(host, "0")}), syscall.EADDRNOTAVAIL)
}

// checkAdvertise verifies that the advertised address belongs to this machine. It may be assigned later,
// so the error is not a configuration error.
func (c Config) checkAdvertise(ctx context.Context) error {
	if _, err := network.Resolve(ctx, cmp.Or(c.Advertise, loopback)); err != nil {
		return problem.Wrap(err, problem.Unavailable, "advertise: cannot resolve %s: %v", c.Advertise, err)
	}
	if c.Advertise == "" || isOwnAddress(ctx, c.Advertise) {
		return nil
	}
	var own []string
	all, _ := net.InterfaceAddrs() // they only improve the message
	for _, a := range all {
		if ip, ok := a.(*net.IPNet); ok && !ip.IP.IsLinkLocalUnicast() {
			own = append(own, ip.IP.String())
		}
	}
	return problem.New(problem.Unavailable, "advertise: %s is not an address of this machine, which has %s; "+
		"choose one that the other machines can reach without NAT", c.Advertise, strings.Join(own, ", "))
}

// sourceAddress returns the address from which this machine reaches a host:port.
func sourceAddress(ctx context.Context, addr string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", addr) // sends nothing
	if err != nil {
		return "", problem.Field("advertise", "is required, because this machine's address cannot be detected: %v", err)
	}
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	return host, errors.Join(err, conn.Close())
}

// detectAddress returns the address that a machine had in its cluster or, if it has lost that, as with DHCP, the one from which
// it reaches the others.
func (id identity) detectAddress(ctx context.Context) string {
	if _, err := netip.ParseAddr(id.Advertise); err != nil || isOwnAddress(ctx, id.Advertise) {
		return id.Advertise
	}
	toward := id.lastControlAddr()
	if len(id.Peers) > 0 {
		toward = id.Peers[0].ControlAddr
	}
	detected, _ := sourceAddress(ctx, toward) // the network may not be up yet
	return cmp.Or(detected, id.Advertise)
}

// runAddressCheck restarts the machine when it has another address than the one on which it listens, until ctx is done.
func (s *server) runAddressCheck(ctx context.Context, ready func()) error {
	listening, err := network.Resolve(ctx, s.Advertise)
	for ready(); sleep.For(ctx, addressInterval) == nil; {
		if err != nil || isOwnAddress(ctx, listening.String()) {
			s.addressLost.Store(nil)
			continue
		}
		next := s.Config
		if s.detectsAddress {
			next.Advertise = s.current().detectAddress(ctx)
		}
		if lost := next.checkAdvertise(ctx); lost != nil {
			s.addressLost.Store(&lost)
			continue
		}
		s.log.Warn("restarting, because this machine's address has changed", "before", listening)
		s.stop(errNewAddress)
	}
	return nil
}
