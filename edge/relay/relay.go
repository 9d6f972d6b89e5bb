// Package relay carries an edge's UDP packets to a gateway through another edge, for when the
// direct path between two regions is down.
//
// A tunnel is a mutual TLS connection between the two edges. It begins with the gateway's address,
// and then carries one socket's packets in both directions. Each item has a two-byte big-endian
// length. QUIC runs end to end inside, so the relay can neither read nor alter the traffic, and the
// gateway authenticates the original edge.
package relay

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	// maxPacket exceeds the largest packet that QUIC sends.
	maxPacket = 2048
	// setupTimeout limits the TLS handshake and the transfer of the address.
	setupTimeout = 3 * time.Second
	writeTimeout = 5 * time.Second
	// idleTimeout ends a tunnel whose peer has vanished. QUIC's keepalives are more frequent.
	idleTimeout = time.Minute
)

// writeItem sends b, which must not exceed maxPacket.
func writeItem(c net.Conn, b []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	item := binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(b)), uint16(len(b))) //nolint:gosec // at most maxPacket
	_, err := c.Write(append(item, b...))
	return err
}

// readItem returns the next item in a new slice.
func readItem(r *bufio.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxPacket {
		return nil, fmt.Errorf("a relayed packet has %d bytes; the limit is %d", n, maxPacket)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// readItems passes items to deliver until c fails or has been idle for too long.
func readItems(c net.Conn, r *bufio.Reader, deliver func([]byte)) error {
	for {
		if err := c.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		b, err := readItem(r)
		if err != nil {
			return err
		}
		deliver(b)
	}
}
