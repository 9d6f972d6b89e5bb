// Package impair makes the network of this process lose or delay packets, for drills. It affects no other process.
// The kernel drops packets with socket filters, so TCP and QUIC react as they do to a faulty link.
package impair

import (
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// Rule describes a faulty link.
type Rule struct {
	// Loss is the percentage of received packets to drop.
	Loss int
	// Mute also drops all datagrams that the process sends. TCP stops sending by itself once it receives nothing.
	Mute bool
	// Latency delays the datagrams that the process sends, and the data that it reads from the connections of Dial and Listener.
	Latency time.Duration
	// Except lists the addresses that are not affected. The loopback addresses never are.
	Except []netip.Addr
	// Covers reports whether a socket is affected.
	Covers func(Socket) bool
}

// Socket describes a TCP or UDP socket by its ports.
type Socket struct {
	UDP           bool
	Local, Remote int // 0 until it is bound or connected
}

// Impairment is a Rule in effect.
type Impairment struct {
	Rule

	filter  filter
	delayed chan delayedDatagram
	ended   chan struct{}
	effects atomic.Int64
}

// The sockets belong to the process, and many libraries open them, so this state does too.
var (
	enabled atomic.Bool                //nolint:gochecknoglobals // see above
	current atomic.Pointer[Impairment] //nolint:gochecknoglobals // see above
)

// Enable prepares the sockets that the process opens from now on for Begin. Without it, the other functions of this package
// return ordinary sockets.
func Enable() { enabled.Store(true) }

// Check returns an error if the kernel refuses a rule.
func Check(r Rule) error {
	f, err := compile(r)
	if err != nil {
		return err
	}
	return f.try()
}

// Begin applies a rule to the open sockets and to new ones, until End.
func Begin(r Rule) (*Impairment, error) {
	f, err := compile(r)
	if err != nil {
		return nil, err
	}
	i := &Impairment{Rule: r, filter: f, ended: make(chan struct{})}
	if r.Latency > 0 {
		i.delayed = make(chan delayedDatagram, maxDelayedDatagrams)
	}
	if !current.CompareAndSwap(nil, i) {
		return nil, problem.New(problem.Conflict, "the network already has a fault")
	}
	if r.Latency > 0 {
		go i.sendDelayed()
	}
	if err := errors.Join(refreshSockets(), refreshSockets()); err != nil { // the second pass finds what was accepted during the first
		return nil, errors.Join(err, i.End())
	}
	return i, nil
}

// acceptDelay is how long a server may take to accept a connection. Until then, that has its listener's filter but no descriptor.
const acceptDelay = 2 * time.Second

// End restores the network.
func (i *Impairment) End() error {
	current.Store(nil)
	close(i.ended)
	time.AfterFunc(acceptDelay, func() { _ = refreshSockets() }) // it would fail in the same way as below
	return errors.Join(refreshSockets(), refreshSockets())
}

// Effects returns how many sockets have got the filter or, with a latency, how many reads and datagrams were delayed.
func (i *Impairment) Effects() int64 { return i.effects.Load() }

// affects reports whether the rule applies between a local port and a remote address.
func (i *Impairment) affects(udp bool, local int, remote netip.AddrPort) bool {
	addr := remote.Addr().Unmap().WithZone("")
	return !addr.IsLoopback() && !slices.Contains(i.Except, addr) && i.Covers(Socket{udp, local, int(remote.Port())})
}
