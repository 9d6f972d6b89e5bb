package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// Network is a set of machines that each have their own network namespace and are connected by a
// bridge in one more namespace. It changes nothing in the host's network, and reaches it only by ForwardToHost.
// The namespaces have no names, so the kernel removes them when the last process that uses them exits.
// Its methods must not be called concurrently.
type Network struct {
	bridge   *Machine
	machines []*Machine
	ipv6     bool

	tunnels        []*os.File           // see AddLatency
	stopForwarding []context.CancelFunc // see ForwardToHost
	forwarders     sync.WaitGroup
}

const (
	maxMachines = 254 // the values of an address's last byte
	// The smallest MTU of IPv4, and the largest of a veth device.
	minMTU, maxMTU = 68, 65535
	minIPv6MTU     = 1280
	// firstEphemeralPort is where the ports of outgoing connections begin in a new namespace.
	firstEphemeralPort = 32768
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

// NewIPv6Network is like NewNetwork, but its machines have IPv6 addresses instead.
func NewIPv6Network(ctx context.Context) (*Network, error) {
	n, err := NewNetwork(ctx)
	if err == nil {
		n.ipv6 = true
	}
	return n, err
}

// address returns an address of the machine with the given number. Its first address has index 0.
func (n *Network) address(number, index int) string {
	if n.ipv6 {
		return fmt.Sprintf("fd77::%x", index<<8|number)
	}
	return fmt.Sprintf("10.77.%d.%d", index, number)
}

// addAddress returns the command of ip that gives a machine an address.
func (n *Network) addAddress(ip string) string {
	if n.ipv6 {
		return "address add " + ip + "/64 dev eth0 nodad"
	}
	return "address add " + ip + "/16 dev eth0"
}

// family returns the names that nft has for the network's IP version and for its addresses.
func (n *Network) family() (protocol, addressType string) {
	if n.ipv6 {
		return "ip6", "ipv6_addr"
	}
	return "ip", "ipv4_addr"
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
	if err := n.checkMTU(mtu); err != nil {
		return nil, err
	}
	if len(n.machines) == maxMachines {
		return nil, problem.New(problem.Invalid, "a network has at most %d machines", maxMachines)
	}
	number := len(n.machines) + 1
	m, err := newNamespace(n.address(number, 0))
	if err != nil {
		return nil, err
	}
	m.mtu, m.sources = mtu, []string{m.IP}
	n.machines = append(n.machines, m)
	// The peer's namespace is the command's file descriptor 3.
	link := fmt.Sprintf("link add name port%d mtu %d master bridge up type veth peer name eth0 mtu %d netns /proc/self/fd/3", number, mtu, mtu)
	if err := n.bridge.ip(ctx, link, m.namespace); err != nil {
		return nil, err
	}
	// Without gso_max_segs, a batch of packets crosses the link whole, regardless of the MTU.
	if err := m.ip(ctx, "link set lo up\n"+n.addAddress(m.IP)+"\nlink set eth0 gso_max_segs 1 up"); err != nil {
		return nil, err
	}
	protocol, addressType := n.family()
	return m, m.nft(ctx, fmt.Sprintf(`table inet faults {
		set blocked { type %[2]s; }
		set blocked_udp { type %[2]s; }
		set blocked_inbound { type %[2]s; }
		set former { type %[2]s; }
		chain loss {
		}
		chain input {
			type filter hook input priority 0
			jump loss
			%[1]s saddr @blocked drop
			%[1]s saddr @blocked_udp meta l4proto udp drop
			%[1]s saddr @blocked_inbound meta l4proto { tcp, udp } th dport 8410-8419 drop
			iifname eth0 %[1]s daddr @former meta l4proto { tcp, udp } th dport >= %[3]d drop
		}
	}`, protocol, addressType, firstEphemeralPort))
}

func (n *Network) checkMTU(mtu int) error {
	least := minMTU
	if n.ipv6 {
		least = minIPv6MTU
	}
	if mtu < least || mtu > maxMTU {
		return problem.New(problem.Invalid, "the MTU is %d; it must be from %d to %d", mtu, least, maxMTU)
	}
	return nil
}

// number returns a machine's position in the network, counting from 1.
func (n *Network) number(m *Machine) (int, error) {
	i := slices.Index(n.machines, m)
	if i < 0 {
		return 0, problem.New(problem.Invalid, "the machine %s does not belong to this network", m.IP)
	}
	return i + 1, nil
}

// Block silently drops the packets that the machines in from send to those in to, until Heal. The
// opposite direction is not affected.
func (n *Network) Block(ctx context.Context, from, to []*Machine) error {
	return n.block(ctx, "blocked", from, to)
}

// BlockUDP is like Block, but drops only UDP.
func (n *Network) BlockUDP(ctx context.Context, from, to []*Machine) error {
	return n.block(ctx, "blocked_udp", from, to)
}

// BlockInbound is like Block, but drops only the packets to the cluster ports of `parley serve`, as a firewall does. The
// connections that the machines in to open still work.
func (n *Network) BlockInbound(ctx context.Context, from, to []*Machine) error {
	return n.block(ctx, "blocked_inbound", from, to)
}

func (n *Network) block(ctx context.Context, set string, from, to []*Machine) error {
	for _, m := range slices.Concat(from, to) {
		if _, err := n.number(m); err != nil {
			return err
		}
	}
	for _, receiver := range to {
		var script strings.Builder
		for _, sender := range from {
			if sender != receiver {
				fmt.Fprintf(&script, "add element inet faults %s { %s }\n", set, strings.Join(sender.sources, ", "))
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

// Heal ends all blocks and partitions.
func (n *Network) Heal(ctx context.Context) (errs error) {
	for _, m := range n.machines {
		errs = errors.Join(errs, m.nft(ctx, "flush set inet faults blocked\nflush set inet faults blocked_udp\nflush set inet faults blocked_inbound"))
	}
	return errs
}

// Close releases the namespaces. Stop the processes on its machines first.
func (n *Network) Close() (errs error) {
	for _, tunnel := range n.tunnels {
		errs = errors.Join(errs, tunnel.Close())
	}
	for _, stop := range n.stopForwarding {
		stop()
	}
	n.forwarders.Wait()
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
