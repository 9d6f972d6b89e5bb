package impair

import (
	"bytes"
	"errors"
	"net"
	"time"

	"parley/internal/transport/nonblock"
)

// maxDelayedDatagrams bounds the datagrams in flight. Further ones are dropped, as by a router with a full queue.
const maxDelayedDatagrams = 1 << 12

// ListenUDP is like nonblock.ListenUDP, for a socket that follows the current rule.
func ListenUDP(addr *net.UDPAddr) (net.PacketConn, error) {
	c, err := nonblock.ListenUDP(addr)
	if err != nil {
		return nil, err
	}
	if !enabled.Load() {
		return c, nil
	}
	raw, err := c.SyscallConn()
	if err == nil {
		err = refreshNew(raw, 0)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	local, _ := c.LocalAddr().(*net.UDPAddr) // always this type
	return udpConn{c, local.Port}, nil
}

type udpConn struct {
	*nonblock.UDPConn

	port int
}

type delayedDatagram struct {
	from      *nonblock.UDPConn
	to        *net.UDPAddr
	data, oob []byte
	due       time.Time
}

// WriteMsgUDP sends, drops or delays a datagram. QUIC sends with no other method.
func (c udpConn) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, _ error) {
	i := current.Load()
	if i == nil || !i.Mute && i.Latency == 0 || !i.affects(true, c.port, to.AddrPort()) {
		return c.UDPConn.WriteMsgUDP(b, oob, to)
	}
	if !i.Mute {
		select {
		case i.delayed <- delayedDatagram{c.UDPConn, to, bytes.Clone(b), bytes.Clone(oob), time.Now().Add(i.Latency)}:
		default:
		}
	}
	return len(b), len(oob), nil
}

// sendDelayed sends each datagram when it is due, and the remaining ones when the rule ends.
func (i *Impairment) sendDelayed() {
	for {
		select {
		case d := <-i.delayed:
			i.wait(d.due)
			_, _, _ = d.from.WriteMsgUDP(d.data, d.oob, d.to) // an error is the loss of a packet
		case <-i.ended:
			if len(i.delayed) == 0 {
				return
			}
		}
	}
}
