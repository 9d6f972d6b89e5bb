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

// prepareRead sets up what gorilla does on reading.
func (s *session) prepareRead() {
	s.ws.SetReadLimit(chat.SocketFrameBytesMax) // decoded bytes: compression is never negotiated
	s.ws.SetPingHandler(func(data string) error {
		s.replyToPing([]byte(data))
		return nil
	})
	s.ws.SetPongHandler(func(string) error {
		s.markAlive()
		return nil
	})
	s.ws.SetCloseHandler(func(int, string) error { return nil }) // answered below, in order
}

func (s *session) markAlive() { s.lastSeen.Store(time.Now().UnixNano()) }

func (s *session) replyToPing(data []byte) {
	s.markAlive()
	s.sendFrame(wsFrame(opPong, data))
}

// readLoop runs until the socket ends: the reader of one below TLS, which nothing
// but a read can wake.
func (s *session) readLoop() {
	defer s.owner.remove(s)
	s.prepareRead()
	for s.readOne() {
	}
}

// readOne waits for a message and acts on it; false says that the socket has ended.
func (s *session) readOne() bool {
	kind, data, err := s.ws.ReadMessage()
	if err != nil {
		s.readFailed(err)
		return false
	}
	s.handleMessage(kind == websocket.TextMessage, data)
	return true
}

// handleMessage acts on a client's message. It keeps nothing of data.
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

// readAvailable reads what a plain socket has, without waiting for more, and parks it. It
// is called by its loop, which took it out of that state; last says that the
// kernel has told of its end.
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

// readBlocking goes on where turn can't, until nothing more is there.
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

// park ends reading until epoll reports that the socket has bytes or was closed. With
// again, epoll also checks the socket as it is now: an event that was reported while
// waitOn read has been ignored, and would not be repeated.
func (s *session) park(in *readBuffer, rearm bool) {
	op := unix.EPOLL_CTL_MOD
	if !s.watched {
		op, s.watched = unix.EPOLL_CTL_ADD, true
	}
	in.detach(s.br)
	s.parked.Store(true) // from here on another may read it
	var err error
	if rearm {
		err = in.arm(s.loop.fd, op, s.slot)
	}
	s.owner.poller.buffers.put(in)
	if err != nil || s.aborted.Load() {
		s.unpark() // it is closed
	}
}

// stopReading is the end of reading.
func (s *session) stopReading(in *readBuffer) {
	in.detach(s.br)
	s.owner.poller.buffers.put(in)
	s.owner.remove(s)
}

// abort closes the socket; its reader notices and cleans up.
func (s *session) abort() {
	s.aborted.Store(true) // first: who parks it after this looks
	_ = s.raw.Close()     // nothing depends on it any more
	s.unpark()
}

// unpark has a parked socket read, whatever it has.
func (s *session) unpark() {
	if s.parked.CompareAndSwap(true, false) {
		s.owner.readers.Go(func() {
			in := s.owner.poller.buffers.get(s.out.direct.conn)
			in.attach(s.br)
			s.readBlocking(in)
		})
	}
}

// What a look at the next frame finds.
type frameResult int

const (
	frameNone  frameResult = iota // nothing has come
	frameDone                     // a message, ping or pong, which was acted on
	frameOther                    // part of a frame, of a message, or what ends the socket
)

// RFC 6455's bits and lengths of a client's frame.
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

// tryReadFrame acts on the next frame if it is there whole, where it lies in the buffer.
// Others are gorilla's, between whose messages this one is never missed. It would
// not come back from a ping or pong before the next message, either.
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
	_, _ = s.br.Discard(head + n) // it is there
	return frameDone
}

// unmask makes out a client's payload, in place.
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

// readFailed ends the socket in order where the client still listens.
func (s *session) readFailed(err error) {
	var ce *websocket.CloseError
	switch {
	case s.closing.Load(): // we closed it; this is the answer, or the end of our patience
	case errors.Is(err, websocket.ErrReadLimit):
		s.close(closeTooBig, fmt.Sprintf("the frame is larger than %d bytes", chat.SocketFrameBytesMax))
		s.linger()
	case len(s.conn.captured) > 0: // how the client broke RFC 6455, framed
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

// awaitWritten waits a little until the close frame is out.
func (s *session) awaitWritten() {
	wait := time.NewTimer(closeTimeout)
	defer wait.Stop()
	select {
	case <-s.out.written():
	case <-wait.C:
	}
}

// linger takes what still comes, and forgets it: a connection that is closed with
// something unread is reset, and that would overtake the close frame.
func (s *session) linger() {
	s.awaitWritten()
	_ = s.raw.SetReadDeadline(time.Now().Add(closeTimeout)) // a closed socket ends the copy as well
	_, _ = io.Copy(io.Discard, s.raw)
}
