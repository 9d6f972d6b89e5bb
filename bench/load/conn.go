package load

import (
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"parley/bench/polltls"
	"parley/internal/problem"
)

// conn is one socket.
type conn struct {
	fd            int
	tls           *polltls.Conn // nil without TLS
	gotHello      bool
	closed        bool
	part          []byte // incomplete frame
	out           []byte // bytes that did not fit in the socket buffer
	follows       []cursor
	heartbeatSecs int64 // seconds between pings
}

// cursor is the last rev that a socket received in a channel.
type cursor struct {
	ch  *channel
	rev uint64
}

func (c *conn) close() {
	if !c.closed {
		c.closed = true
		_ = unix.Close(c.fd) // best-effort cleanup
	}
}

// Opcodes of RFC 6455.
const (
	opText  = 1
	opClose = 8
	opPing  = 9
	opPong  = 10
)

const (
	maxFrameBytes = 8 << 20
	pollTimeout   = 50 * time.Millisecond
)

// pollOnce waits for socket events and handles them. A nonzero left limits the wait.
func (l *Load) pollOnce(left time.Duration) error {
	wait := pollTimeout
	if left > 0 {
		wait = min(wait, left)
	}
	var events [epollBatchSize]unix.EpollEvent
	n, err := l.waitForEvents(events[:], wait)
	if err != nil && !errors.Is(err, unix.EINTR) {
		return problem.Wrap(err, problem.Unavailable, "epoll_wait failed")
	}
	for _, e := range events[:max(n, 0)] {
		c := l.byFD[e.Fd]
		if c == nil || c.closed {
			continue
		}
		if e.Events&unix.EPOLLOUT != 0 {
			l.flush(c)
		}
		if e.Events&^unix.EPOLLOUT != 0 {
			l.read(c)
		}
	}
	return nil
}

// waitForEvents waits for socket events. epoll_wait counts in milliseconds, which would send
// scheduled posts late and in bursts, so an open-loop run waits in ppoll.
func (l *Load) waitForEvents(events []unix.EpollEvent, wait time.Duration) (int, error) {
	if !l.pacer.active() {
		return unix.EpollWait(l.poll, events, int(wait.Milliseconds())+1)
	}
	timeout := unix.NsecToTimespec(wait.Nanoseconds())
	n, err := unix.Ppoll([]unix.PollFd{{Fd: int32(l.poll), Events: unix.POLLIN}}, &timeout, nil) //nolint:gosec // file descriptors fit in an int32
	if n <= 0 {
		return 0, err
	}
	return unix.EpollWait(l.poll, events, 0)
}

func (l *Load) read(c *conn) {
	n, err := unix.Read(c.fd, l.buf)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return
	}
	if err != nil || n <= 0 {
		l.markBroken(c)
		return
	}
	if c.tls == nil {
		l.handleInput(c, l.buf[:n])
		return
	}
	l.plain, err = c.tls.Decrypt(l.plain[:0], l.buf[:n])
	l.handleInput(c, l.plain)
	if err != nil {
		l.markBroken(c)
	}
}

func (l *Load) markBroken(c *conn) {
	if !c.closed {
		l.sum.Broken++
		c.close()
	}
}

// handleInput processes the complete frames received so far and buffers the remainder.
func (l *Load) handleInput(c *conn, b []byte) {
	now := int64(l.now())
	if len(c.part) > 0 {
		c.part = append(c.part, b...)
		b = c.part
	}
	for len(b) >= 2 {
		op, body, size := parseFrame(b)
		if size < 0 {
			l.markBroken(c)
			return
		}
		if size == 0 {
			break
		}
		l.handleFrame(c, op, body, now)
		b = b[size:]
	}
	c.part = append(c.part[:0], b...)
	if len(b) == 0 {
		c.part = nil
	}
}

// parseFrame parses the first frame in b. size is 0 if the frame is incomplete and negative if it
// is not a valid server frame.
func parseFrame(b []byte) (op byte, body []byte, size int) {
	head, n := 2, int(b[1])
	switch {
	case n&0x80 != 0:
		return 0, nil, -1
	case n == 126:
		if len(b) < 4 {
			return 0, nil, 0
		}
		head, n = 4, int(binary.BigEndian.Uint16(b[2:]))
	case n == 127:
		if len(b) < 10 {
			return 0, nil, 0
		}
		long := binary.BigEndian.Uint64(b[2:])
		if long > maxFrameBytes {
			return 0, nil, -1
		}
		head, n = 10, int(long)
	}
	if len(b) < head+n {
		return 0, nil, 0
	}
	return b[0] & 15, b[head : head+n], head + n
}

func (l *Load) handleFrame(c *conn, op byte, body []byte, now int64) {
	switch op {
	case opText:
		l.handleEvent(c, body, now)
	case opPing:
		l.write(c, appendFrame(nil, opPong, body))
	case opClose:
		l.markBroken(c)
	default: // pongs are ignored
	}
}

// appendFrame appends a client frame to b. It uses a zero mask, which costs the server the same but
// saves the load generator the masking.
func appendFrame(b []byte, op byte, body []byte) []byte {
	b = append(b, 0x80|op)
	if len(body) < 126 {
		b = append(b, 0x80|byte(len(body))) //nolint:gosec // the length is below 126
	} else {
		b = binary.BigEndian.AppendUint16(append(b, 0x80|126), uint16(len(body))) //nolint:gosec // post lengths fit in a uint16
	}
	return append(append(b, 0, 0, 0, 0), body...)
}

// write sends a frame, buffering it if the socket is not writable.
func (l *Load) write(c *conn, b []byte) {
	if c.closed {
		return
	}
	waited := len(c.out) > 0
	if err := c.enqueue(b); err != nil {
		l.markBroken(c)
		return
	}
	if !waited {
		l.flush(c)
	}
}

// enqueue appends b to the socket's output, encrypted if the socket uses TLS.
func (c *conn) enqueue(b []byte) (err error) {
	if c.tls == nil {
		c.out = append(c.out, b...)
		return nil
	}
	c.out, err = c.tls.Encrypt(c.out, b)
	return err
}

func (l *Load) flush(c *conn) {
	had := len(c.out)
	if had == 0 {
		return
	}
	n, err := unix.Write(c.fd, c.out)
	if err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
		l.markBroken(c)
		return
	}
	c.out = append(c.out[:0], c.out[max(n, 0):]...)
	want := uint32(unix.EPOLLIN)
	if len(c.out) > 0 {
		want |= unix.EPOLLOUT
	} else {
		c.out = nil
		if n == had { // a complete write needs no epoll update
			return
		}
	}
	_ = unix.EpollCtl(l.poll, unix.EPOLL_CTL_MOD, c.fd, epollEvent(c.fd, want)) // fails only on a closed socket
}

// keepAlive sends the heartbeats that are due, spread over the sockets.
func (l *Load) keepAlive() {
	second := int64(time.Since(l.start) / time.Second)
	if second == l.pingedAt {
		return
	}
	l.pingedAt = second
	ping := appendFrame(nil, opText, []byte(`{"type":"ping"}`))
	for i, c := range l.conns {
		if c.gotHello && !c.closed && (second+int64(i))%c.heartbeatSecs == 0 {
			l.write(c, ping)
		}
	}
}
