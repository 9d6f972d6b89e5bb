package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// maxDelayedPackets limits the packets in flight in one direction of a delayed path. Further ones are dropped.
const maxDelayedPackets = 16 << 10

// SetLoss makes every machine drop a percentage of the packets that it receives from the others, at random.
// Heal does not change it.
func (n *Network) SetLoss(ctx context.Context, percent int) (errs error) {
	for _, m := range n.machines {
		errs = errors.Join(errs, m.setLoss(ctx, percent))
	}
	return errs
}

// setLoss drops a percentage of the incoming packets.
func (m *Machine) setLoss(ctx context.Context, percent int) error {
	if percent < 0 || percent > 99 {
		return problem.New(problem.Invalid, "the packet loss is %d %%; it must be from 0 to 99", percent)
	}
	script := "flush chain inet faults loss"
	if percent > 0 {
		script += fmt.Sprintf("\nadd rule inet faults loss iifname != lo numgen random mod 100 < %d drop", percent)
	}
	return m.nft(ctx, script)
}

// AddLatency gives the path between two machines a round-trip time, once per pair. Not every kernel has
// netem, so the packets pass through this process and a TUN device on each machine. The error is of kind
// Unsupported without such devices.
func (n *Network) AddLatency(ctx context.Context, a, b *Machine, roundTrip time.Duration) error {
	atA, err := n.openTunnel(ctx, a, b)
	if err != nil {
		return err
	}
	atB, err := n.openTunnel(ctx, b, a)
	if err != nil {
		return err
	}
	n.forwarders.Go(func() { forwardDelayed(atA, atB, roundTrip/2) })
	n.forwarders.Go(func() { forwardDelayed(atB, atA, roundTrip/2) })
	return nil
}

// openTunnel returns a device that receives the packets which a machine sends to a peer.
func (n *Network) openTunnel(ctx context.Context, m, peer *Machine) (*os.File, error) {
	number, err := n.number(peer)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprint("wan", number)
	var device *os.File
	if err := m.within(func() (err error) { device, err = openTUN(name); return err }); err != nil {
		return nil, problem.Wrap(err, problem.Unsupported, "cannot create a TUN device to delay packets: %v", err)
	}
	n.tunnels = append(n.tunnels, device)
	return device, m.ip(ctx, fmt.Sprintf("link set %[1]s mtu %[2]d txqueuelen %[3]d up\nroute replace %[4]s dev %[1]s src %[5]s",
		name, min(m.mtu, peer.mtu), maxDelayedPackets, peer.IP, m.IP))
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// forwardDelayed copies packets in order, each after a delay, until from is closed.
func forwardDelayed(from, to *os.File, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, maxDelayedPackets)
	go func() {
		defer close(queue)
		for buffer := make([]byte, maxMTU); ; {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			select {
			case queue <- packet{append([]byte(nil), buffer[:size]...), time.Now().Add(delay)}:
			default:
			}
		}
	}()
	for p := range queue {
		if wait := time.Until(p.due); wait > 0 {
			<-time.After(wait)
		}
		_, _ = to.Write(p.data) // a failure is a lost packet
	}
}
