package faults

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"parley/internal/problem"
	"parley/internal/transport/impair"
)

// sharedPorts is the number of cluster ports that other machines connect to.
const sharedPorts = 6

// rule returns what a network fault does to the machine's sockets.
func (m Machine) rule(ctx context.Context, f Fault) (r impair.Rule, _ error) {
	own, err := resolve(ctx, m.Host)
	if err != nil {
		return r, err
	}
	if slices.ContainsFunc(own, netip.Addr.IsLoopback) {
		return r, problem.New(problem.Unsupported, "it advertises a loopback address, so the packets of other machines look like its own")
	}
	side, err := resolve(ctx, f.Side...)
	if err != nil {
		return r, err
	}
	covers := func(s impair.Socket) bool { return s.UDP || !slices.Contains(m.PublicPorts, s.Local) }
	switch r.Except = own; f.Kind {
	case PacketLoss:
		r.Loss = f.Percent
	case Delay:
		r.Latency = f.Latency
	case Partition:
		r.Loss, r.Mute, r.Except = 100, true, append(own, side...)
		covers = func(impair.Socket) bool { return true }
	default:
		r.Loss = 100
		covers = func(s impair.Socket) bool { return s.Local >= m.ClusterPort && s.Local < m.ClusterPort+sharedPorts }
	}
	end := m.ClusterPort + EndPortOffset
	r.Covers = func(s impair.Socket) bool { return (s.UDP || s.Local != end && s.Remote != end) && covers(s) }
	return r, nil
}

func resolve(ctx context.Context, hosts ...string) (all []netip.Addr, _ error) {
	for _, host := range hosts {
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot resolve %s: %v", host, err)
		}
		for _, addr := range found {
			all = append(all, addr.Unmap().WithZone(""))
		}
	}
	return all, nil
}

// impairNetwork applies a rule until ctx is done. It returns impair.Impairment.Effects.
func impairNetwork(ctx context.Context, r impair.Rule) (effects int64, _ error) {
	i, err := impair.Begin(r)
	if err != nil {
		return 0, err
	}
	<-ctx.Done()
	return i.Effects(), i.End()
}
