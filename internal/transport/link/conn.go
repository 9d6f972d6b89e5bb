package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"parley/internal/auth/pki"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/frame"
)

// Conn is one end of a link. Its methods are safe to call from any goroutine, including from the
// handler.
type Conn struct {
	wire     transport
	peer     pki.Identity
	handler  Handler
	log      *slog.Logger
	liveness Liveness
	release  func() // frees the resources that only this link uses
	shared   bool   // the link has no socket of its own

	lanes          [lanes]lane
	dirty          atomic.Uint32    // bitmask of lanes with data sent since the last Flush
	flushTimer     *time.Timer      // started by FlushWithin
	flushScheduled atomic.Bool      // flushTimer is running
	pongAt         atomic.Int64     // time of the last pong, in ns since started
	controlFrames  atomic.Int64     // decaying count of the other frames received on the control lane
	pings          [16]atomic.Int64 // send times of recent pings in ns since started, indexed by ping number
	maxRTT         atomic.Int64     // decaying maximum of the round-trip time, in ns
	started        time.Time

	closeOnce sync.Once
	err       error         // set before done is closed
	done      chan struct{} // closed by Close
	ended     chan struct{} // closed by supervise, after Closed has returned
	wg        sync.WaitGroup
}

// lane is one ordered stream. A goroutine never holds the mutexes of two lanes at the same time.
type lane struct {
	stream    stream
	readAhead []byte // bytes that the handshake read past its own frame

	unsentSince atomic.Pointer[time.Time] // see Conn.UnsentSince; nil unless writerActive

	mu           sync.Mutex
	pending      []byte
	directBytes  int           // written by flush since writeLane was last active
	writerActive bool          // writeLane is active and will write pending
	wake         chan struct{} // wakes writeLane; capacity 1
}

func newConn(q transport, peer pki.Identity, l Liveness, log *slog.Logger) *Conn {
	c := &Conn{
		wire: q, peer: peer, log: log, liveness: l.withDefaults(), release: func() {},
		started: time.Now(), done: make(chan struct{}), ended: make(chan struct{}),
	}
	for i := range c.lanes {
		c.lanes[i].wake = make(chan struct{}, 1)
	}
	c.flushTimer = time.AfterFunc(time.Hour, c.onFlushTimer)
	c.flushTimer.Stop()
	return c
}

// start launches the link's goroutines. Handler.Closed is called after they have all exited.
func (c *Conn) start(h Handler) {
	c.handler = h
	for i := range c.lanes {
		c.wg.Go(func() { c.writeLane(&c.lanes[i]) })
		c.wg.Go(func() { c.readLane(i) })
	}
	if _, inProcess := c.wire.(*memoryTransport); !inProcess { // such a peer can be slow, but cannot fail alone
		c.wg.Go(c.pingLoop)
	}
	go c.supervise()
}

func (c *Conn) supervise() {
	c.wg.Wait()
	c.handler.Closed(c, c.err)
	c.linger()
	c.release()
	close(c.ended)
}

// linger keeps the socket open briefly after a local close. If the close packet is lost, QUIC
// retransmits it in response to the peer's next packet.
func (c *Conn) linger() {
	var e *Error
	if c.shared || errors.As(c.err, &e) && e.Remote {
		return
	}
	<-time.After(lingerTimeout)
}

// Send encodes frames, in order, into the lane's buffer; Flush transmits them. Send never blocks.
// It fails if the link is closed or if a frame exceeds the codec's limits, in which case the link
// stays open. The failed frame and those after it are not queued.
func (c *Conn) Send(lane int, fs ...frame.Frame) error {
	if lane < 0 || lane >= lanes {
		return fmt.Errorf("link: lane %d is outside the range 0 to %d", lane, lanes-1)
	}
	if c.isClosed() {
		return c.err
	}
	l := &c.lanes[lane]
	l.mu.Lock()
	var err error
	for _, f := range fs {
		if l.pending, err = frame.Append(l.pending, f); err != nil {
			break
		}
	}
	full := len(l.pending) > LaneBytesMax
	l.mu.Unlock()
	if full {
		c.Close(errorf(ErrOverrun, "more than %d bytes are queued on lane %d", LaneBytesMax, lane))
		return c.Err()
	}
	c.dirty.Or(1 << lane)
	return err
}

// Flush transmits all buffered frames, with one write per lane. Call it once after a batch of
// Sends.
func (c *Conn) Flush() {
	for mask := c.dirty.Swap(0); mask != 0; mask &= mask - 1 {
		if err := c.lanes[bits.TrailingZeros32(mask)].flush(); err != nil {
			c.fail(err)
			return
		}
	}
}

// FlushWithin schedules a Flush within d, so that frames sent in the meantime can share a packet.
func (c *Conn) FlushWithin(d time.Duration) {
	switch {
	case d <= 0:
		c.Flush()
	case c.flushScheduled.CompareAndSwap(false, true):
		c.flushTimer.Reset(d)
	}
}

func (c *Conn) onFlushTimer() {
	c.flushScheduled.Store(false) // clear before flushing, so that later sends restart the timer
	c.Flush()
}

// flush writes the pending bytes directly if the stream can accept them without blocking. Otherwise
// it wakes the lane's writer goroutine.
func (l *lane) flush() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writerActive || len(l.pending) == 0 {
		return nil
	}
	if l.directBytes+len(l.pending) <= directWriteBytesMax {
		err := l.stream.TryWriteAll(l.pending) // copies the bytes
		if err == nil {
			l.directBytes, l.pending = l.directBytes+len(l.pending), l.pending[:0]
		}
		if !errors.Is(err, quic.ErrWouldBlock) {
			return err
		}
	}
	l.writerActive, l.directBytes = true, 0
	l.unsentSince.Store(new(time.Now()))
	l.wake <- struct{}{} // cannot block: the writer consumed the last signal before clearing writerActive
	return nil
}

// UnsentSince returns the time from which flushed frames may still wait for the network or the peer, or zero if
// none waits.
func (c *Conn) UnsentSince() (since time.Time) {
	for i := range c.lanes {
		if t := c.lanes[i].unsentSince.Load(); t != nil && (since.IsZero() || t.Before(since)) {
			since = *t
		}
	}
	return since
}

// Close closes the link and sends the reason to the peer; a nil err means ErrClosed. It drops
// buffered frames, does not wait for the link's goroutines, and is idempotent.
func (c *Conn) Close(err error) {
	if err == nil {
		err = ErrClosed
	}
	c.closeOnce.Do(func() {
		c.err = mapClose(err)
		close(c.done)
		c.flushTimer.Stop()
		_ = c.wire.CloseWithError(codeOf(c.err), reasonOf(c.err)) // the error is not actionable
	})
}

// mapClose converts an error passed to Close into an *Error with a Kind.
func mapClose(err error) error {
	for _, kind := range []error{ErrClosed, ErrOverrun, ErrDead, ErrVersion, ErrProtocol, ErrRefused} {
		if errors.Is(err, kind) {
			if e, ok := errors.AsType[*Error](err); ok {
				return e
			}
			return &Error{Kind: kind, Cause: err}
		}
	}
	return &Error{Kind: ErrClosed, Cause: err}
}

// Done returns a channel that is closed when the link closes. Err then returns the reason.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns the reason that the link closed, or nil if it is open.
func (c *Conn) Err() error {
	if !c.isClosed() {
		return nil
	}
	return c.err
}

// Wait blocks until the link has closed, its goroutines have exited and Handler.Closed has
// returned. It must not be called from the handler.
func (c *Conn) Wait() { <-c.ended }

// Peer returns the identity in the peer's certificate.
func (c *Conn) Peer() pki.Identity { return c.peer }

// Remote returns the peer's address.
func (c *Conn) Remote() string { return c.wire.RemoteAddr().String() }

func (c *Conn) isClosed() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// writeLane performs the blocking writes that flush hands off. Each wakeup drains the lane's
// buffer.
func (c *Conn) writeLane(l *lane) {
	for {
		select {
		case <-c.done:
			return
		case <-l.wake:
		}
		var spare []byte
		for {
			l.mu.Lock()
			out := l.pending
			if l.pending = spare[:0]; len(out) == 0 {
				l.writerActive = false
				l.unsentSince.Store(nil)
				l.mu.Unlock()
				break
			}
			taken := time.Now()
			l.mu.Unlock()
			if _, err := l.stream.Write(out); err != nil {
				c.fail(err)
				return
			}
			l.unsentSince.Store(&taken)
			if spare = out; cap(spare) > keepBytesMax {
				spare = nil
			}
		}
	}
}

func (c *Conn) readLane(i int) {
	var (
		fs  []frame.Frame
		buf = make([]byte, max(minReadBytes, len(c.lanes[i].readAhead)+1))
		n   = copy(buf, c.lanes[i].readAhead)
	)
	c.lanes[i].readAhead = nil
	for {
		rest, err := c.deliver(i, &fs, buf[:n])
		if err != nil {
			c.Close(&Error{Kind: ErrProtocol, Detail: err.Error()})
			return
		}
		full := n == len(buf) && n < readBytes // the read filled the buffer, so grow it
		n = copy(buf, rest)
		if full || n == len(buf) { // also grow if a single frame does not fit
			buf = append(buf, make([]byte, len(buf))...)
		}
		k, err := c.lanes[i].stream.Read(buf[n:])
		n += k
		if err != nil {
			c.fail(err)
			return
		}
	}
}

// deliver passes the complete frames in data to the handler and returns the remaining bytes.
func (c *Conn) deliver(i int, fs *[]frame.Frame, data []byte) ([]byte, error) {
	got, rest, err := frame.Decode((*fs)[:0], data)
	if i == frame.Control {
		got = c.handlePings(got)
		c.controlFrames.Add(int64(len(got)))
	}
	if len(got) > 0 && !c.isClosed() {
		c.handler.Frames(c, i, got)
	}
	clear(got) // release the payloads for garbage collection
	*fs = got[:0]
	return rest, err
}

// handlePings replies to pings, records pongs and returns the other frames.
func (c *Conn) handlePings(fs []frame.Frame) []frame.Frame {
	kept, replied := fs[:0], false
	for _, f := range fs {
		switch f := f.(type) {
		case frame.Ping:
			_ = c.Send(frame.Control, frame.Pong(f)) // fails only if the link is closed
			replied = true
		case frame.Pong:
			if f.N != paddingPing {
				c.recordPong(f.N)
			}
		default:
			kept = append(kept, f)
		}
	}
	if replied {
		c.Flush()
	}
	return kept
}

// recordPong records the time of a pong and updates maxRTT, which decays gradually.
func (c *Conn) recordPong(n uint64) {
	now := int64(time.Since(c.started))
	c.pongAt.Store(now)
	c.controlFrames.Add(-c.controlFrames.Load() / 8)
	rtt := now - c.pings[n%uint64(len(c.pings))].Load()
	c.maxRTT.Store(max(rtt, c.maxRTT.Load()*15/16))
}

// pongTimeout returns how long the link may go without a pong.
func (c *Conn) pongTimeout() time.Duration {
	if c.controlFrames.Load() >= burstFrames {
		return max(c.liveness.DeadAfter, maxPongTimeout)
	}
	slow := rttMultiplier * time.Duration(c.maxRTT.Load())
	return max(c.liveness.DeadAfter, min(c.liveness.DeadAfter+slow, maxPongTimeout))
}

// pingLoop pings the peer periodically and closes the link if the pongs time out.
func (c *Conn) pingLoop() {
	tick := time.NewTicker(c.liveness.PingEvery)
	defer tick.Stop()
	c.pongAt.Store(int64(time.Since(c.started)))
	var lost uint64
	for n := uint64(1); ; n++ {
		silent := time.Since(c.started) - time.Duration(c.pongAt.Load())
		if silent > c.pongTimeout()-c.liveness.PingEvery/2 {
			c.Close(errorf(ErrDead, "no response to pings for %s", silent.Round(time.Millisecond)))
			return
		}
		c.pings[n%uint64(len(c.pings))].Store(int64(time.Since(c.started)))
		padding := minPaddingBytes
		if now := c.wire.packetsLost(); now != lost { // the path may drop only large packets
			lost, padding = now, pathmtu.PacketBytes
		}
		c.sendPadding(padding)
		_ = c.Send(frame.Control, frame.Ping{N: n}) // fails only if the link is closed
		c.Flush()
		select {
		case <-c.done:
			return
		case <-tick.C:
		}
	}
}

const (
	// Padding consists of pings, which peers of every release accept. The largest number has the
	// longest encoding.
	paddingPing      = math.MaxUint64
	paddingPingBytes = 12
	// minPaddingBytes makes a ping's packet longer than 42 bytes. A restarted peer sends no stateless
	// reset in response to a shorter one.
	minPaddingBytes = 2 * paddingPingBytes
)

// sendPadding queues size bytes on the control lane. Later pings arrive only after them.
func (c *Conn) sendPadding(size int) {
	padding := slices.Repeat([]frame.Frame{frame.Ping{N: paddingPing}}, size/paddingPingBytes)
	_ = c.Send(frame.Control, padding...) // fails only if the link is closed
}

// fail closes the link after a stream error.
func (c *Conn) fail(err error) {
	if cause := context.Cause(c.wire.Context()); cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause // the connection error is more specific than the stream error
	}
	c.Close(mapError(err))
}
