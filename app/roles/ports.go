package roles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"syscall"

	"parley/internal/network"
	"parley/internal/problem"
)

// listener is an address that a role will listen at, and the setting that says so.
type listener struct{ setting, protocol, addr string }

func (p Process) listeners() []listener {
	if p.Admin == "" {
		return nil
	}
	return []listener{{"admin", "tcp", p.Admin}}
}

func (c Control) listeners() []listener {
	return append(c.Process.listeners(), listener{"raft_addr", "tcp", c.RaftAddr}, listener{"api_addr", "tcp", c.APIAddr})
}

func (c Edge) listeners() []listener {
	return append(c.Process.listeners(), listener{"listen", "tcp", c.Listen})
}

func (c Cell) listeners() []listener {
	all := c.Process.listeners()
	// at prefers the address to listen at over the one to be reached at.
	add := func(protocol, key, addr, listenKey, listenAddr string) {
		if listenAddr != "" {
			key = listenKey
		}
		all = append(all, listener{key, protocol, cmp.Or(listenAddr, addr)})
	}
	if c.ServerAddr != "" {
		add("tcp", "server_addr", c.ServerAddr, "server_listen", c.ServerListen)
	}
	for _, g := range c.Gateways {
		add("udp", "gateways.link_addr", g.LinkAddr, "gateways.link_listen", g.LinkListen)
		add("udp", "gateways.api_addr", g.APIAddr, "gateways.api_listen", g.APIListen)
	}
	return all
}

// checkFree tells of every address that the role can't have, before anything of it
// runs: later each would be found by itself, after stores were opened and others
// were told of the role. It has all of them at once for a moment, so that two
// settings with one address are found, too.
func checkFree(ctx context.Context, all []listener) error {
	var errs []error
	var held []io.Closer
	for i, l := range all {
		c, err := network.Hold(ctx, l.protocol, l.addr)
		if err != nil {
			errs = append(errs, l.bindError(err, all[:i]))
			continue
		}
		held = append(held, c)
	}
	for _, c := range held {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (l listener) bindError(err error, before []listener) error {
	for _, b := range before {
		if b.protocol == l.protocol && b.addr == l.addr {
			return problem.Field(l.setting, "%s is that of %s already: give each a port of its own", l.addr, b.setting)
		}
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return problem.Wrap(err, problem.Conflict, "%s: %s (%s) is in use: end the process that has it, or give another port", l.setting, l.addr, l.protocol)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return problem.Wrap(err, problem.Invalid, "%s: %s is no address of this machine: give one that is", l.setting, l.addr)
	case errors.Is(err, syscall.EACCES):
		return problem.Wrap(err, problem.Denied, "%s: this user may not listen at %s: give a port above 1023, or the process the right to (CAP_NET_BIND_SERVICE)", l.setting, l.addr)
	default:
		return problem.Wrap(err, problem.Invalid, "%s: %s can't be listened at: %v", l.setting, l.addr, err)
	}
}
