package edge

import (
	"net"
	"sync"
	"time"
)

// coalesceBytes is the maximum size of a coalesced write. Larger writes bring no further benefit.
const coalesceBytes = 64 << 10

// sendQueue buffers the outgoing frames of one socket. It uses a goroutine only if the socket is
// slow, is closing or has no file descriptor; see flushers. Producers never block. If the queue
// overflows, further frames are dropped and the socket is closed.
type sendQueue struct {
	conn         net.Conn      // carries ciphertext if tls is set
	tls          *tlsTransport // nil if frames are written to conn as they are
	direct       *directWriter // nil if non-blocking writes are not supported
	writeTimeout time.Duration

	mu         sync.Mutex
	frames     [][]byte
	inline     [1][]byte     // backs frames in the common single-frame case
	bytes      int           // bytes queued or being written
	held       [][]byte      // the frames that wait for the hello
	gated      bool          // the hello is not queued yet
	writing    bool          // a write is in progress or scheduled
	delayed    bool          // a timer will flush the queue; see pushDelayed
	closing    bool          // a close frame is queued, and no more frames are accepted
	finished   bool          // the close frame was written, or never will be
	finishedCh chan struct{} // closed when finished is set; created on demand
	bytesMax   int
}

// init prepares a queue that holds back all frames until open is called.
func (q *sendQueue) init(conn net.Conn, bytesMax int) {
	if q.tls = takeOverTLS(conn); q.tls != nil {
		conn = q.tls.Conn
	}
	q.conn, q.direct = conn, newDirectWriter(conn)
	q.writeTimeout, q.bytesMax = writeTimeout, bytesMax
	q.frames, q.gated = q.inline[:0], true
}

// push queues a frame. If wake is true, the caller must flush the queue. If full is true, the queue
// is at its limit and the frame was dropped.
func (q *sendQueue) push(f []byte) (wake, full bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		return false, false
	}
	if q.bytes+len(f) > q.bytesMax || len(q.frames)+len(q.held) >= queueFramesMax {
		return false, true
	}
	q.bytes += len(f)
	if q.gated {
		q.held = append(q.held, f)
		return false, false
	}
	q.frames = append(q.frames, f)
	return q.start(), false
}

// pushBeforeHello queues a frame that does not wait for the hello. It drops the frame if the hello is queued.
func (q *sendQueue) pushBeforeHello(f []byte) (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gated || q.closing {
		return false
	}
	q.frames = append(q.frames, f)
	q.bytes += len(f)
	return q.start()
}

// open queues the hello, followed by the frames that have waited for it.
func (q *sendQueue) open(hello []byte) (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.gated = false
	if q.closing {
		return q.start()
	}
	q.frames, q.held = append(append(q.frames, hello), q.held...), nil
	q.bytes += len(hello)
	return q.start()
}

// close queues the final frames fs, which end with a close frame, and limits each remaining write
// to timeout. Frames already queued are discarded if the hello has not been sent.
func (q *sendQueue) close(timeout time.Duration, fs ...[]byte) (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		return false
	}
	q.closing, q.gated, q.held = true, false, nil
	q.writeTimeout = min(q.writeTimeout, timeout)
	for _, f := range fs {
		q.frames = append(q.frames, f)
		q.bytes += len(f)
	}
	_ = q.conn.SetWriteDeadline(time.Now().Add(timeout)) // fails only on a closed socket
	return q.start()
}

// shutdown discards the queued frames and closes the connection, which interrupts a blocked write.
func (q *sendQueue) shutdown() {
	q.mu.Lock()
	idle := !q.writing
	q.closing, q.writing, q.frames = true, true, nil
	q.mu.Unlock()
	if idle && q.tls != nil { // an alert must not overtake or split another record
		records := q.tls.closeNotify()
		_ = q.conn.SetWriteDeadline(time.Time{}) // crypto/tls leaves an expired one; fails only on a closed socket
		_, _ = q.direct.write(records)           // best effort
	}
	_ = q.conn.Close() // the error is not actionable
}

func (q *sendQueue) start() bool {
	if q.writing || len(q.frames) == 0 {
		return false
	}
	q.writing = true
	return true
}

// dequeue removes and returns all queued frames. If there are none, the writer must exit, and last
// reports whether the queue is closed.
func (q *sendQueue) dequeue(spare [][]byte) (fs [][]byte, timeout time.Duration, last bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	fs, q.frames = q.frames, spare[:0]
	if len(fs) == 0 {
		q.writing = false
		if !q.closing && q.direct != nil {
			_ = q.conn.SetWriteDeadline(time.Time{}) // direct writes use no deadline; fails only on a closed socket
		}
		return nil, 0, q.closing
	}
	return fs, q.writeTimeout, false
}

// written returns a channel that is closed once the close frame has been written.
func (q *sendQueue) written() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.finishedCh == nil {
		q.finishedCh = make(chan struct{})
		if q.finished {
			close(q.finishedCh)
		}
	}
	return q.finishedCh
}

// markFinished records that the close frame has been written. The writer calls it once.
func (q *sendQueue) markFinished() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.finished = true
	if q.finishedCh != nil {
		close(q.finishedCh)
	}
}

func (q *sendQueue) releaseBytes(n int) {
	q.mu.Lock()
	q.bytes -= n
	q.mu.Unlock()
}

// write sends the unwritten bytes of a partial write, which are already encrypted, and then drains
// the queue, blocking as needed. It returns true once the close frame has been written.
func (q *sendQueue) write(unwritten []byte, pool *sync.Pool) (last bool, err error) {
	if len(unwritten) > 0 {
		q.mu.Lock()
		timeout := q.writeTimeout
		q.mu.Unlock()
		if err := q.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return false, err
		}
		if _, err := q.conn.Write(unwritten); err != nil {
			return false, err
		}
		q.releaseBytes(len(unwritten))
	}
	var spare [][]byte
	for {
		fs, timeout, last := q.dequeue(spare)
		if len(fs) == 0 {
			return last, nil
		}
		if err := q.writeAll(fs, timeout, pool); err != nil {
			return false, err
		}
		clear(fs)
		spare = fs
		if cap(spare) > keepFramesMax {
			spare = nil
		}
	}
}

// keepFramesMax is the capacity of the largest frame slice that a queue keeps for reuse.
const keepFramesMax = 64

// writeAll writes frames, coalescing them where possible. A copy is cheaper than another system
// call or a long writev.
func (q *sendQueue) writeAll(fs [][]byte, timeout time.Duration, pool *sync.Pool) error {
	for len(fs) > 0 {
		n, size := 1, len(fs[0])
		for n < len(fs) && size+len(fs[n]) <= coalesceBytes {
			size += len(fs[n])
			n++
		}
		if err := q.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		if err := q.writeCoalesced(fs[:n], pool); err != nil {
			return err
		}
		q.releaseBytes(size)
		fs = fs[n:]
	}
	return nil
}

func (q *sendQueue) writeCoalesced(fs [][]byte, pool *sync.Pool) error {
	if len(fs) == 1 {
		return q.writeBlocking(fs[0], pool)
	}
	buf := getBuffer(pool)
	b := (*buf)[:0]
	for _, f := range fs {
		b = append(b, f...)
	}
	err := q.writeBlocking(b, pool)
	*buf = b
	pool.Put(buf)
	return err
}

func (q *sendQueue) writeBlocking(b []byte, pool *sync.Pool) error {
	if q.tls != nil {
		buf := getBuffer(pool)
		defer pool.Put(buf)
		if err := q.tls.encrypt(buf, b); err != nil {
			return err
		}
		b = *buf
	}
	_, err := q.conn.Write(b)
	return err
}

// getBuffer returns a pooled buffer with a capacity of at least coalesceBytes.
func getBuffer(pool *sync.Pool) *[]byte {
	if buf, ok := pool.Get().(*[]byte); ok {
		return buf
	}
	b := make([]byte, 0, coalesceBytes)
	return &b
}
