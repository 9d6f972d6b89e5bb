package hub

import (
	"bytes"
	"context"
	"crypto/sha1" //nolint:gosec // required by RFC 6455
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"parley/bench/polltls"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// conn is a client connection. An idle connection without TLS holds no buffer.
type conn struct {
	fd       int
	tls      *polltls.Conn // nil without TLS
	upgraded bool
	dirty    bool
	part     []byte   // incomplete request or frame
	pending  [][]byte // frames to write at the end of the loop iteration
	blocked  []byte   // bytes that did not fit in the socket buffer
	follows  []*channel
}

func (h *hub) accept(ctx context.Context) {
	for {
		fd, _, err := unix.Accept4(h.listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		if err != nil {
			return // no pending connection, or out of descriptors, which the client detects
		}
		c := &conn{fd: fd}
		if unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1) != nil || h.tls != nil && h.startTLS(ctx, c) != nil || h.watch(fd) != nil {
			_ = unix.Close(fd) // the client detects the closed connection
			continue
		}
		h.conns[int32(fd)] = c //nolint:gosec // file descriptors fit in an int32
		h.receive(c, nil)      // the TLS handshake may have read ahead
	}
}

func (h *hub) drop(c *conn) {
	delete(h.conns, int32(c.fd)) //nolint:gosec // file descriptors fit in an int32
	_ = unix.Close(c.fd)         // best-effort cleanup
	for _, ch := range c.follows {
		for i, o := range ch.conns {
			if o == c {
				ch.conns[i] = ch.conns[len(ch.conns)-1]
				ch.conns = ch.conns[:len(ch.conns)-1]
				break
			}
		}
	}
	c.follows, c.fd = nil, -1
}

func (h *hub) read(c *conn) {
	n, err := unix.Read(c.fd, h.buf)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return
	}
	if err != nil || n <= 0 {
		h.drop(c)
		return
	}
	h.receive(c, h.buf[:n])
}

// receive processes bytes from a socket and keeps an incomplete request or frame.
func (h *hub) receive(c *conn, b []byte) {
	if c.tls != nil {
		var err error
		if h.plain, err = c.tls.Decrypt(h.plain[:0], b); err != nil {
			h.drop(c)
			return
		}
		b = h.plain
	}
	if len(c.part) > 0 {
		c.part = append(c.part, b...)
		b = c.part
	}
	rest, ok := h.handleInput(c, b)
	if !ok {
		h.drop(c)
		return
	}
	if len(rest) == 0 {
		c.part = nil
		return
	}
	c.part = append(c.part[:0], rest...)
}

// handleInput processes the handshake and all complete frames in b, and returns the remaining
// bytes.
func (h *hub) handleInput(c *conn, b []byte) (rest []byte, ok bool) {
	if !c.upgraded {
		head, rest, whole := bytes.Cut(b, []byte("\r\n\r\n"))
		if !whole {
			return b, len(b) < maxRequestBytes
		}
		if !h.upgrade(c, string(head)) {
			return nil, false
		}
		b = rest
	}
	for len(b) >= 2 {
		body, op, size := unmask(b)
		switch {
		case size < 0 || op == 8:
			return nil, false
		case size == 0:
			return b, true
		case op == 1:
			h.handleFrame(c, body)
		}
		b = b[size:]
	}
	return b, true
}

// unmask parses the first frame in b and unmasks it in place. size is 0 if the frame is incomplete
// and negative if it is invalid.
func unmask(b []byte) (body []byte, op byte, size int) {
	head, n := 2, int(b[1]&0x7f)
	switch {
	case b[1]&0x80 == 0 || n == 127: // client frames must be masked, and posts never need a 64-bit length
		return nil, 0, -1
	case n == 126:
		if len(b) < 4 {
			return nil, 0, 0
		}
		head, n = 4, int(binary.BigEndian.Uint16(b[2:]))
	}
	if len(b) < head+4+n {
		return nil, 0, 0
	}
	mask, body := b[head:head+4], b[head+4:head+4+n]
	if mask[0]|mask[1]|mask[2]|mask[3] != 0 {
		for i := range body {
			body[i] ^= mask[i&3]
		}
	}
	return body, b[0] & 15, head + 4 + n
}

const websocketGUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

// upgrade completes the WebSocket handshake and queues the hello event. The token is a
// dot-separated list of the channels to subscribe to.
func (h *hub) upgrade(c *conn, head string) bool {
	lines := strings.Split(head, "\r\n")
	_, token, ok := strings.Cut(lines[0], "token=")
	token, _, _ = strings.Cut(token, " ")
	key := ""
	for _, line := range lines[1:] {
		if name, value, found := strings.Cut(line, ":"); found && strings.EqualFold(name, "Sec-WebSocket-Key") {
			key = strings.TrimSpace(value)
		}
	}
	if !ok || key == "" {
		return false
	}
	sum := sha1.Sum([]byte(key + websocketGUID)) //nolint:gosec // required by RFC 6455
	response := fmt.Appendf(nil, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n\r\n",
		base64.StdEncoding.EncodeToString(sum[:]))
	hello := chat.Hello{Type: chat.TypeHello, SessionID: "hub", HeartbeatS: heartbeatSecs}
	for id := range strings.SplitSeq(token, ".") {
		ch := h.channels[id]
		if ch == nil {
			ch = &channel{id: id}
			h.channels[id] = ch
		}
		ch.conns = append(ch.conns, c)
		c.follows = append(c.follows, ch)
		hello.Channels = append(hello.Channels, chat.HelloChannel{ID: topology.ChannelID(id), Rev: topology.Rev(ch.rev)})
	}
	c.upgraded = true
	h.push(c, append(response, textFrame(chat.Encode(hello))...))
	return true
}

func textFrame(body []byte) []byte {
	b := make([]byte, 0, len(body)+10)
	switch {
	case len(body) < 126:
		b = append(b, 0x81, byte(len(body))) //nolint:gosec // the case checks the range
	case len(body) <= 0xffff:
		b = binary.BigEndian.AppendUint16(append(b, 0x81, 126), uint16(len(body))) //nolint:gosec // the case checks the range
	default:
		b = binary.BigEndian.AppendUint64(append(b, 0x81, 127), uint64(len(body)))
	}
	return append(b, body...)
}

func (h *hub) push(c *conn, f []byte) {
	if c.fd < 0 {
		return
	}
	c.pending = append(c.pending, f)
	if !c.dirty {
		c.dirty = true
		h.dirty = append(h.dirty, c)
	}
}

// flush writes the pending frames in one call. A single frame is written without copying.
func (h *hub) flush(c *conn) {
	c.dirty = false
	var b []byte
	switch {
	case c.fd < 0:
		return
	case len(c.pending) == 1:
		b = c.pending[0]
	default:
		h.scratch = h.scratch[:0]
		for _, f := range c.pending {
			h.scratch = append(h.scratch, f...)
		}
		b = h.scratch
	}
	clear(c.pending)
	c.pending = c.pending[:0]
	if c.tls != nil {
		var err error
		if h.sealed, err = c.tls.Encrypt(h.sealed[:0], b); err != nil {
			h.drop(c)
			return
		}
		b = h.sealed
	}
	if len(c.blocked) > 0 {
		c.blocked = append(c.blocked, b...)
		if len(c.blocked) > maxUnsentBytes {
			h.drop(c)
		}
		return
	}
	n, err := unix.Write(c.fd, b)
	if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
		h.drop(c)
		return
	}
	if n = max(n, 0); n < len(b) {
		c.blocked = append(c.blocked, b[n:]...)
		h.setEvents(c, unix.EPOLLIN|unix.EPOLLOUT)
	}
}

func (h *hub) unblock(c *conn) {
	n, err := unix.Write(c.fd, c.blocked)
	if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
		h.drop(c)
		return
	}
	c.blocked = append(c.blocked[:0], c.blocked[max(n, 0):]...)
	if len(c.blocked) == 0 {
		c.blocked = nil
		h.setEvents(c, unix.EPOLLIN)
	}
}

func (h *hub) setEvents(c *conn, events uint32) {
	if unix.EpollCtl(h.poll, unix.EPOLL_CTL_MOD, c.fd, epollEvent(c.fd, events)) != nil {
		h.drop(c)
	}
}
