package edge

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// readBufferBytes is a read buffer: most client frames fit whole.
const readBufferBytes = 4 << 10

// readBuffer is a read buffer that a plain socket has only while something of its is
// being read: a silent one costs none.
type readBuffer struct {
	buf      bufio.Reader // its buffer is lent; between two uses nothing is in it
	conn     syscall.RawConn
	blocking bool // until something comes; else that nothing is there is an error
	drained  bool // the last read took all there was
	data     []byte
	n        int
	err      error
	readFn   func(fd uintptr) bool // made once: a closure per read would be garbage

	epfd, op int
	event    unix.EpollEvent
	ctlFn    func(fd uintptr) // made once, as above
}

// errWouldBlock says that a socket has nothing to be read now.
var errWouldBlock = errors.New("nothing to be read yet")

// readBufferPool is the read buffers that no socket has.
type readBufferPool struct{ free sync.Pool }

func (p *readBufferPool) get(c syscall.RawConn) *readBuffer {
	in, ok := p.free.Get().(*readBuffer)
	if !ok {
		in = &readBuffer{buf: *bufio.NewReaderSize(nil, readBufferBytes)}
		in.readFn, in.ctlFn = in.readOnce, in.epollCtl
	}
	in.conn, in.drained = c, false
	return in
}

// attach makes br read from the intake's socket into its buffer.
func (in *readBuffer) attach(br *bufio.Reader) {
	*br = in.buf
	br.Reset(in)
}

// detach ends that; what br has not read is forgotten.
func (in *readBuffer) detach(br *bufio.Reader) { in.buf, *br = *br, bufio.Reader{} }

func (p *readBufferPool) put(in *readBuffer) {
	in.conn = nil
	p.free.Put(in)
}

// arm has an epoll instance tell of the socket, by its seat: now, if it has something,
// and whenever more comes.
func (in *readBuffer) arm(epfd, op int, slot int32) error {
	in.epfd, in.op = epfd, op
	in.event = unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Fd: slot}
	if err := in.conn.Control(in.ctlFn); err != nil {
		return err
	}
	return in.err
}

func (in *readBuffer) epollCtl(fd uintptr) {
	in.err = unix.EpollCtl(in.epfd, in.op, int(fd), &in.event)
}

// Read implements io.Reader.
func (in *readBuffer) Read(b []byte) (int, error) {
	in.data = b
	err := in.conn.Read(in.readFn)
	in.data = nil
	switch {
	case err != nil:
		return 0, err
	case errors.Is(in.err, syscall.EAGAIN):
		return 0, errWouldBlock
	case in.err != nil:
		return 0, in.err
	case in.n == 0 && len(b) > 0:
		return 0, io.EOF
	default:
		in.drained = in.n < len(b)
		return in.n, nil
	}
}

func (in *readBuffer) readOnce(fd uintptr) bool {
	for {
		in.n, in.err = syscall.Read(int(fd), in.data)
		if !errors.Is(in.err, syscall.EINTR) {
			return !in.blocking || !errors.Is(in.err, syscall.EAGAIN)
		}
	}
}

// upgradeWriter hands gorilla a connection with a reader of ours, which it keeps: that
// is how its buffer can be lent.
type upgradeWriter struct {
	http.ResponseWriter
	br   *bufio.Reader
	conn *upgradedConn
}

// upgradedConn is a connection on which gorilla writes its handshake and nothing else:
// the close frames that it would send itself could fall into the middle of what
// the session's queue is writing. They are kept for the session to send.
type upgradedConn struct {
	net.Conn
	handshakeDone bool // the handshake
	captured      []byte
}

// Write implements net.Conn.
func (u *upgradedConn) Write(b []byte) (int, error) {
	if !u.handshakeDone {
		return u.Conn.Write(b)
	}
	u.captured = bytes.Clone(b)
	return len(b), nil
}

// SetWriteDeadline implements net.Conn.
func (u *upgradedConn) SetWriteDeadline(t time.Time) error {
	if u.handshakeDone {
		return nil // it is the queue's
	}
	return u.Conn.SetWriteDeadline(t)
}

// Hijack implements http.Hijacker.
func (u *upgradeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	h, ok := u.ResponseWriter.(http.Hijacker)
	if !ok {
		return nil, nil, problem.New(problem.Internal, "the connection can't be taken over")
	}
	c, brw, err := h.Hijack()
	if err == nil && brw.Reader.Buffered() == 0 { // else the upgrade is refused
		brw.Reader = u.br
	}
	if err != nil {
		return nil, nil, err
	}
	u.conn = &upgradedConn{Conn: c}
	return u.conn, brw, nil
}
