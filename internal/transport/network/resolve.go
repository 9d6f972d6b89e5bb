package network

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"parley/internal/netaddr"
	"parley/internal/problem"
)

const resolveTimeout = 5 * time.Second

// Resolve returns the address that a listener binds for a host name or an IP address: the first IPv4 address, if
// there is one.
func Resolve(ctx context.Context, host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	return all[max(0, slices.IndexFunc(all, func(ip netip.Addr) bool { return ip.Unmap().Is4() }))].Unmap(), nil
}

// CheckNotLoopbackAlias returns an error if a name other than localhost resolves to a loopback address, as a host's own name does on
// Debian. Other machines cannot reach a listener on it.
func CheckNotLoopbackAlias(ctx context.Context, host string) error {
	if ip, err := Resolve(ctx, host); err == nil && ip.IsLoopback() && !netaddr.IsLoopback(host) {
		return problem.Field("advertise", "%s resolves to the loopback address %s on that machine, probably through /etc/hosts; "+
			"remove that entry or advertise an IP address, and restart Parley", host, ip)
	}
	return nil
}
