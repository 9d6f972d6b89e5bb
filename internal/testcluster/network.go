package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// Network is a set of machines that each have their own network namespace and are connected by a
// bridge in one more namespace. It has no connection to the host's network and changes nothing there.
// The namespaces have no names, so the kernel removes them when the last process that uses them exits.
// Its methods must not be called concurrently.
type Network struct {
	bridge   *Machine
	machines []*Machine
}

const (
	maxMachines = 254 // the hosts of a /24
	// The smallest MTU of IPv4, and the largest of a veth device.
	minMTU, maxMTU = 68, 65535
)

// NewNetwork creates a network without machines. The error is of kind Unsupported if the programs ip
// and nft or the privileges of root are missing. The caller must close the network.
func NewNetwork(ctx context.Context) (*Network, error) {
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, problem.Wrap(err, problem.Unsupported, "network namespaces need the program %s; install iproute2 and nftables", program)
		}
	}
	bridge, err := newNamespace("")
	if err != nil {
		return nil, err
	}
	n := &Network{bridge: bridge}
	if err := bridge.ip(ctx, "link add name bridge up type bridge"); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func newNamespace(ip string) (*Machine, error) {
	var namespace *os.File
	if err := switchNamespace(
		func() error { return unix.Unshare(unix.CLONE_NEWNET) },
		func() (err error) { namespace, err = os.Open(threadNamespace); return err },
	); err != nil {
		return nil, problem.Wrap(err, problem.Unsupported, "cannot create a network namespace; run as root")
	}
	return newMachine(ip, namespace), nil
}

// AddMachine adds a machine whose link has the given MTU, in bytes. The bridge silently drops a packet
// that exceeds the MTU of its receiver, as a tunnel that filters ICMP does.
func (n *Network) AddMachine(ctx context.Context, mtu int) (*Machine, error) {
	switch {
	case mtu < minMTU || mtu > maxMTU:
		return nil, problem.New(problem.Invalid, "the MTU is %d; it must be from %d to %d", mtu, minMTU, maxMTU)
	case len(n.machines) == maxMachines:
		return nil, problem.New(problem.Invalid, "a network has at most %d machines", maxMachines)
	}
	number := len(n.machines) + 1
	m, err := newNamespace(fmt.Sprintf("10.77.0.%d", number))
	if err != nil {
		return nil, err
	}
	n.machines = append(n.machines, m)
	// The peer's namespace is the command's file descriptor 3.
	link := fmt.Sprintf("link add name port%d mtu %d master bridge up type veth peer name eth0 mtu %d netns /proc/self/fd/3", number, mtu, mtu)
	if err := n.bridge.ip(ctx, link, m.namespace); err != nil {
		return nil, err
	}
	if err := m.ip(ctx, "link set lo up\naddress add "+m.IP+"/24 dev eth0\nlink set eth0 up"); err != nil {
		return nil, err
	}
	return m, m.nft(ctx, `table ip partition {
		set blocked { type ipv4_addr; }
		chain input { type filter hook input priority 0; ip saddr @blocked drop; }
	}`)
}

// Block silently drops the packets that the machines in from send to those in to, until Heal. The
// opposite direction is not affected.
func (n *Network) Block(ctx context.Context, from, to []*Machine) error {
	for _, m := range slices.Concat(from, to) {
		if !slices.Contains(n.machines, m) {
			return problem.New(problem.Invalid, "cannot block a machine that does not belong to this network")
		}
	}
	for _, receiver := range to {
		var script strings.Builder
		for _, sender := range from {
			if sender != receiver {
				fmt.Fprintf(&script, "add element ip partition blocked { %s }\n", sender.IP)
			}
		}
		if err := receiver.nft(ctx, script.String()); err != nil {
			return err
		}
	}
	return nil
}

// Partition cuts the given machines off from all others, in both directions, until Heal.
func (n *Network) Partition(ctx context.Context, side ...*Machine) error {
	others := slices.DeleteFunc(slices.Clone(n.machines), func(m *Machine) bool { return slices.Contains(side, m) })
	return errors.Join(n.Block(ctx, side, others), n.Block(ctx, others, side))
}

// Heal ends all partitions.
func (n *Network) Heal(ctx context.Context) (errs error) {
	for _, m := range n.machines {
		errs = errors.Join(errs, m.nft(ctx, "flush set ip partition blocked"))
	}
	return errs
}

// Close releases the namespaces. Stop the processes on its machines first.
func (n *Network) Close() (errs error) {
	for _, m := range append(slices.Clone(n.machines), n.bridge) {
		m.web.CloseIdleConnections()
		errs = errors.Join(errs, m.namespace.Close())
	}
	return errs
}

func (m *Machine) ip(ctx context.Context, script string, files ...*os.File) error {
	cmd := exec.CommandContext(ctx, "ip", "-batch", "-")
	cmd.ExtraFiles = files
	return m.runScript(cmd, script)
}

func (m *Machine) nft(ctx context.Context, script string) error {
	return m.runScript(exec.CommandContext(ctx, "nft", "-f", "-"), script)
}

// runScript runs a command in the machine's namespace, with script as its input.
func (m *Machine) runScript(cmd *exec.Cmd, script string) error {
	var out strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(script+"\n"), &out, &out
	if err := m.within(cmd.Run); err != nil {
		return problem.Wrap(err, problem.Unavailable, "%s cannot apply %q: %s", cmd.Args[0], script, strings.TrimSpace(out.String()))
	}
	return nil
}
