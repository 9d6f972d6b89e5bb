package edge

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gorilla/websocket"
	"golang.org/x/sys/unix"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// prepareRead sets gorilla's read limit and control frame handlers.
func (s *session) prepareRead() {
	s.ws.SetReadLimit(chat.SocketFrameBytesMax) // equals the decoded size, since compression is never negotiated
	s.ws.SetPingHandler(func(data string) error {
		s.replyToPing([]byte(data))
		return nil
	})
	s.ws.SetPongHandler(func(string) error {
		s.markAlive()
		return nil
	})
	s.ws.SetCloseHandler(func(int, string) error { return nil }) // readFailed replies through the send queue
}

func (s *session) markAlive() { s.lastSeen.Store(time.Now().UnixNano()) }

func (s *session) replyToPing(data []byte) {
	s.markAlive()
	s.sendFrame(wsFrame(opPong, data))
}

// readLoop reads messages until the socket closes. It is used for TLS sockets, which the poller
// cannot watch.
func (s *session) readLoop() {
	defer s.owner.remove(s)
	s.prepareRead()
	for s.readOne() {
	}
}

// readOne waits for a message and handles it. It returns false if the socket has closed.
func (s *session) readOne() bool {
	kind, data, err := s.ws.ReadMessage()
	if err != nil {
		s.readFailed(err)
		return false
	}
	s.handleMessage(kind == websocket.TextMessage, data)
	return true
}

// handleMessage handles one WebSocket message. It does not retain data.
func (s *session) handleMessage(text bool, data []byte) {
	s.markAlive()
	switch {
	case s.closing.Load():
	case !text:
		s.sendError("", problem.New(problem.Invalid, "frames must be JSON text"))
	default:
		s.handleClientFrame(data)
	}
}

// readAvailable handles a non-TLS socket's available frames without blocking and then parks the
// socket. The poll loop calls it after unparking the socket. hangup means that epoll reported a
// disconnect or error.
func (s *session) readAvailable(hangup bool) {
	in := s.owner.poller.buffers.get(s.out.direct.conn)
	in.blocking, s.deferFlush = false, true
	in.attach(s.br)
	for hangup || !in.drained || s.br.Buffered() > 0 {
		switch s.tryReadFrame() {
		case frameNone:
			s.park(in, false)
			return
		case frameDone:
		case frameOther:
			s.owner.readers.Go(func() { s.readBlocking(in) })
			return
		}
	}
	s.park(in, false)
}

// readBlocking continues in a goroutine when readAvailable would block. It parks the socket once
// the buffer is empty.
func (s *session) readBlocking(in *readBuffer) {
	in.blocking, s.deferFlush = true, false
	for {
		if s.tryReadFrame() != frameDone && !s.readOne() {
			s.stopReading(in)
			return
		}
		if s.br.Buffered() == 0 {
			s.park(in, true)
			return
		}
	}
}

// park stops reading until epoll reports that the socket is readable or closed. With rearm, epoll
// also checks the socket's current state, because events reported during readBlocking were ignored
// and would not be repeated.
func (s *session) park(in *readBuffer, rearm bool) {
	op := unix.EPOLL_CTL_MOD
	if !s.watched {
		op, s.watched = unix.EPOLL_CTL_ADD, true
	}
	in.detach(s.br)
	s.parked.Store(true) // another goroutine may now read the socket
	var err error
	if rearm {
		err = in.arm(s.loop.fd, op, s.slot)
	}
	s.owner.poller.buffers.put(in)
	if err != nil || s.aborted.Load() {
		s.unpark() // the socket is closed, so let a reader clean up
	}
}

// stopReading returns the read buffer to the pool and removes the session.
func (s *session) stopReading(in *readBuffer) {
	in.detach(s.br)
	s.owner.poller.buffers.put(in)
	s.owner.remove(s)
}

// abort closes the connection immediately. The reader then cleans up.
func (s *session) abort() {
	s.aborted.Store(true) // set first, so that a concurrent park sees it
	_ = s.raw.Close()     // the error is not actionable
	s.unpark()
}

// unpark starts a reader for a parked socket, whether or not it is readable.
func (s *session) unpark() {
	if s.parked.CompareAndSwap(true, false) {
		s.owner.readers.Go(func() {
			in := s.owner.poller.buffers.get(s.out.direct.conn)
			in.attach(s.br)
			s.readBlocking(in)
		})
	}
}

// frameResult is the outcome of tryReadFrame.
type frameResult int

const (
	frameNone  frameResult = iota // no data is available
	frameDone                     // a message, ping or pong was handled
	frameOther                    // a partial frame, fragment, close or error, left to gorilla
)

// Bit masks and header sizes of a client frame, from RFC 6455.
const (
	rsvBits      = 0x70
	maskBit      = 0x80
	lengthBits   = 0x7f
	length16     = 126
	headShort    = 6 // two bytes and the mask
	headShort16  = headShort + 2
	opcodeBits   = 0x0f
	opBinary     = 0x2
	maskBytes    = 4
	headMinBytes = 2
)

// tryReadFrame handles the next frame in place if it is completely buffered, and leaves all other
// frames to gorilla. It runs only between gorilla's messages, so gorilla's state is unaffected. It
// also handles pings and pongs, after which gorilla would block until the next message.
func (s *session) tryReadFrame() frameResult {
	h, err := s.br.Peek(headMinBytes)
	if err != nil {
		if errors.Is(err, errWouldBlock) && s.br.Buffered() == 0 {
			return frameNone
		}
		return frameOther
	}
	op, n, head := h[0]&opcodeBits, int(h[1]&lengthBits), headShort
	if h[0]&(finBit|rsvBits) != finBit || h[1]&maskBit == 0 || n > length16 {
		return frameOther
	}
	if n == length16 {
		if h, err = s.br.Peek(headMinBytes + 2); err != nil {
			return frameOther
		}
		n, head = int(h[2])<<8|int(h[3]), headShort16
	}
	message := op == opText || op == opBinary
	if head+n > s.br.Size() || !message && (n > controlBytesMax || (op != opPing && op != opPong)) {
		return frameOther
	}
	f, err := s.br.Peek(head + n)
	if err != nil {
		return frameOther
	}
	data := f[head:]
	unmask(f[head-maskBytes:head], data)
	switch op {
	case opPing:
		s.replyToPing(data)
	case opPong:
		s.markAlive()
	default:
		s.handleMessage(op == opText, data)
	}
	_, _ = s.br.Discard(head + n) // cannot fail after Peek
	return frameDone
}

// unmask removes the WebSocket mask from a client payload in place.
func unmask(mask, data []byte) {
	word := uint64(binary.LittleEndian.Uint32(mask))
	word |= word << 32
	for ; len(data) >= 8; data = data[8:] {
		binary.LittleEndian.PutUint64(data, binary.LittleEndian.Uint64(data)^word)
	}
	for i := range data {
		data[i] ^= mask[i%maskBytes]
	}
}

// readFailed handles a read error, closing the socket gracefully if the client is still connected.
func (s *session) readFailed(err error) {
	var ce *websocket.CloseError
	switch {
	case s.closing.Load(): // the edge initiated the close; this is the client's reply or a timeout
	case errors.Is(err, websocket.ErrReadLimit):
		s.close(closeTooBig, fmt.Sprintf("the frame is larger than %d bytes", chat.SocketFrameBytesMax))
		s.linger()
	case len(s.conn.captured) > 0: // gorilla's close frame for an RFC 6455 violation
		s.closeWithFrames(s.conn.captured)
		s.linger()
	case errors.As(err, &ce) && ce.Code != websocket.CloseAbnormalClosure:
		code := ce.Code
		if code == websocket.CloseNoStatusReceived {
			code = websocket.CloseNormalClosure
		}
		s.close(uint16(code), "")
		s.awaitWritten()
	}
}

// awaitWritten waits up to closeTimeout for the close frame to be written.
func (s *session) awaitWritten() {
	wait := time.NewTimer(closeTimeout)
	defer wait.Stop()
	select {
	case <-s.out.written():
	case <-wait.C:
	}
}

// linger discards incoming data for a short time. Closing a connection with unread data sends a TCP
// reset, which could overtake the close frame.
func (s *session) linger() {
	s.awaitWritten()
	_ = s.raw.SetReadDeadline(time.Now().Add(closeTimeout)) // fails only on a closed socket, which also ends the copy
	_, _ = io.Copy(io.Discard, s.raw)
}
