package edge

import (
	"net"
	"sync"
	"time"
)

// coalesceBytes is how much is joined into one write: a few packets' worth beyond
// which joining wins nothing.
const coalesceBytes = 64 << 10

// sendQueue is what waits to be written to one socket. It owns no goroutine unless
// the socket is slow, or below TLS: see flushers. It never blocks who fills it;
// beyond its bounds it drops everything and ends the socket.
type sendQueue struct {
	conn         net.Conn
	direct       *directWriter // nil: only conn can be written to
	writeTimeout time.Duration

	mu         sync.Mutex
	frames     [][]byte
	inline     [1][]byte     // backs waiting while that has one frame, as it mostly has
	bytes      int           // waiting and being written
	gated      bool          // nothing goes out before the hello
	writing    bool          // somebody writes, or is about to
	closing    bool          // a close frame is the last of what waits; nothing more is taken
	finished   bool          // the close frame was written, or never will be
	finishedCh chan struct{} // closed when ended becomes true; nil while nobody waits for that
	bytesMax   int
	framesMax  int
}

// push takes a frame. wake asks the caller to see that it is written; full says that the
// bounds are reached: the frame was not taken.
func (q *sendQueue) push(f []byte) (wake, full bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		return false, false
	}
	if q.bytes+len(f) > q.bytesMax || len(q.frames) >= q.framesMax {
		return false, true
	}
	q.frames = append(q.frames, f)
	q.bytes += len(f)
	return q.start(), false
}

// open puts the hello before everything and lets it all go.
func (q *sendQueue) open(hello []byte) (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.gated = false
	if q.closing {
		return q.start()
	}
	q.frames = append([][]byte{hello}, q.frames...)
	q.bytes += len(hello)
	return q.start()
}

// close makes fs, a close frame being the last of them, the last frames; each
// portion of what waits may take within. drop forgets what waits. A socket
// without its hello is given nothing else.
func (q *sendQueue) close(drop bool, timeout time.Duration, fs ...[]byte) (wake bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		return false
	}
	if drop || q.gated {
		clear(q.frames)
		q.frames = q.frames[:0]
	}
	q.closing, q.gated = true, false
	q.writeTimeout = min(q.writeTimeout, timeout)
	for _, f := range fs {
		q.frames = append(q.frames, f)
		q.bytes += len(f)
	}
	_ = q.conn.SetWriteDeadline(time.Now().Add(timeout)) // fails only on a closed socket
	return q.start()
}

func (q *sendQueue) start() bool {
	if q.gated || q.writing || len(q.frames) == 0 {
		return false
	}
	q.writing = true
	return true
}

// dequeue gives the writer what waits; none ends it, and last says for good.
func (q *sendQueue) dequeue(spare [][]byte) (fs [][]byte, timeout time.Duration, last bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	fs, q.frames = q.frames, spare[:0]
	if len(fs) == 0 {
		q.writing = false
		if !q.closing && q.direct != nil {
			_ = q.conn.SetWriteDeadline(time.Time{}) // direct writes have none; fails only on a closed socket
		}
		return nil, 0, q.closing
	}
	return fs, q.writeTimeout, false
}

// written is closed when the close frame is out.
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

// markFinished is the writer's word that it is, once.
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

// write sends rest, then what waits until nothing does. last says that the close
// frame has gone out.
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

// keepFramesMax is the longest list that a queue keeps for its next use.
const keepFramesMax = 64

// writeAll writes single frames as they are and joins several: one copy costs
// less than a system call, or than a long writev.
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
		_, err := q.conn.Write(fs[0])
		return err
	}
	buf := getBuffer(pool)
	b := (*buf)[:0]
	for _, f := range fs {
		b = append(b, f...)
	}
	_, err := q.conn.Write(b)
	*buf = b
	pool.Put(buf)
	return err
}

// getBuffer takes a buffer of joinBytes out of the pool.
func getBuffer(pool *sync.Pool) *[]byte {
	if buf, ok := pool.Get().(*[]byte); ok {
		return buf
	}
	b := make([]byte, 0, coalesceBytes)
	return &b
}
