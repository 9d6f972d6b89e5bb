package impair

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dial returns the DialContext of d, for connections that follow the current rule from their first packet. d must have no Control.
func Dial(d net.Dialer) DialFunc {
	filtered := d
	filtered.Control = func(_, addr string, raw syscall.RawConn) error {
		to, _ := netip.ParseAddrPort(addr) // the dialer has resolved it
		return refreshNew(raw, int(to.Port()))
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !enabled.Load() {
			return d.DialContext(ctx, network, addr)
		}
		c, err := filtered.DialContext(ctx, network, addr)
		return delayable(c), err
	}
}

// refreshNew applies the current rule, if any, to a new socket.
func refreshNew(raw syscall.RawConn, remote int) (err error) {
	if current.Load() == nil {
		return nil
	}
	closed := raw.Control(func(fd uintptr) { err = refresh(int(fd), remote) })
	return errors.Join(closed, err)
}

// Listener returns a listener whose connections a rule can delay. Those of any listener can lose packets.
func Listener(l net.Listener) net.Listener {
	if !enabled.Load() {
		return l
	}
	return listener{l}
}

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return delayable(c), err
}

// Conn is a TCP connection whose reads a rule can delay.
type Conn struct {
	*net.TCPConn

	arrived []byte // has been delayed, but not yet read
}

func delayable(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		return &Conn{TCPConn: tcp}
	}
	return c
}

// delayedBytes is how much a connection receives per delay.
const delayedBytes = 256 << 10

// Read implements net.Conn, but must not be called concurrently. With a latency, it takes all that has arrived and then waits.
// What arrives during that wait is therefore delayed by up to twice the latency.
func (c *Conn) Read(b []byte) (n int, err error) {
	if len(c.arrived) > 0 {
		n = copy(b, c.arrived)
		c.arrived = c.arrived[n:]
		return n, nil
	}
	n, err = c.TCPConn.Read(b)
	i := current.Load()
	if n == 0 || i == nil || i.Latency == 0 {
		return n, err
	}
	local, _ := c.LocalAddr().(*net.TCPAddr) // always this type
	if remote, _ := c.RemoteAddr().(*net.TCPAddr); i.affects(false, local.Port, remote.AddrPort()) {
		c.takeArrived()
		i.wait(time.Now().Add(i.Latency))
	}
	return n, err
}

// takeArrived reads what the socket holds, without waiting. The next read from the socket reports an error again.
func (c *Conn) takeArrived() {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		if waiting, _ := unix.IoctlGetInt(int(fd), unix.SIOCINQ); waiting > 0 {
			b := make([]byte, min(waiting, delayedBytes))
			n, _ := unix.Read(int(fd), b)
			c.arrived = b[:max(n, 0)]
		}
	})
}

// wait waits until a time or the end of the rule.
func (i *Impairment) wait(until time.Time) {
	i.effects.Add(1)
	select {
	case <-time.After(time.Until(until)):
	case <-i.ended:
	}
}
