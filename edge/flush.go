package edge

import (
	"bytes"
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/nonblock"
)

// flushers writes out the sockets that have received frames. Workspaces take turns, and the sockets of one are
// written in the order in which they got their first frame.
// It makes one non-blocking write per socket and hands anything that does not fit in the kernel buffer
// to a per-socket writer goroutine.
//
// A write costs about the same for one frame as for many, and is the largest cost of a post. The loops
// therefore yield to all other work. An idle edge writes at once. On a busy one the queue grows, and
// each write carries the frames that arrived while its socket waited. They stop yielding for sockets that
// are overdue, because a compaction or a garbage collection keeps the processor for 10 ms after each yield.
// Near the cell's capacity, they also hold the writes of the busiest workspaces; see holdLimit.
type flushers struct {
	wake chan struct{} // capacity 1

	mu     sync.Mutex
	hold   holdLimit
	queues map[topology.WorkspaceID]*flushQueue
	turns  list.List   // of the queues; the front one is next
	spare  *flushQueue // an emptied queue, so that a post needs no new one
}

// flushQueue holds the sockets of one workspace that wait for a write.
type flushQueue struct {
	workspace topology.WorkspaceID
	waiting   []queuedSocket // oldest first, and never empty
	storage   []queuedSocket // empty; waiting is a part of its capacity
}

// add appends a socket. When the storage is full, it reuses the part before waiting, unless that is too small.
func (q *flushQueue) add(s queuedSocket) {
	if n := len(q.waiting); n == cap(q.waiting) {
		if 2*n >= cap(q.storage) {
			q.storage = make([]queuedSocket, 0, 2*n+flushTurn)
		}
		earlier := q.waiting
		q.waiting = append(q.storage, earlier...) //nolint:gocritic // storage stays empty
		clear(earlier)
	}
	q.waiting = append(q.waiting, s)
}

type queuedSocket struct {
	socket *clientSocket
	since  time.Time
}

const (
	// flushTurn is the number of sockets that a loop writes before it yields.
	flushTurn = 16
	// flushOverdue is the time in the queue after which a socket is overdue.
	flushOverdue = 2 * maxHold
)

func newFlushers(pendingPosts *atomic.Int64) *flushers {
	return &flushers{
		wake: make(chan struct{}, 1), hold: holdLimit{pendingPosts: pendingPosts}, queues: map[topology.WorkspaceID]*flushQueue{},
	}
}

// flush queues sockets that are not queued yet.
func (f *flushers) flush(ss []*clientSocket) {
	if len(ss) == 0 {
		return
	}
	now := time.Now()
	f.mu.Lock()
	var q *flushQueue
	for _, s := range ss {
		if q == nil || q.workspace != *s.workspace {
			q = f.queueOf(*s.workspace)
		}
		q.add(queuedSocket{s, now})
	}
	f.mu.Unlock()
	sleep.Wake(f.wake)
}

// queueOf returns a workspace's queue, which the caller must not leave empty.
func (f *flushers) queueOf(ws topology.WorkspaceID) *flushQueue {
	q := f.queues[ws]
	if q == nil {
		q, f.spare = f.spare, nil
		if q == nil {
			q = new(flushQueue)
		}
		f.queues[ws], q.workspace, q.waiting = q, ws, q.storage
		f.turns.PushBack(q)
	}
	return q
}

// flushState describes the sockets that are left after a turn.
type flushState struct {
	more    bool          // some may be due
	overdue bool          // those of the next or the latest workspace are
	held    time.Duration // until the first of the held ones is due; 0 if none is held
}

// take moves the next sockets that are due to turn, and returns their number.
func (f *flushers) take(turn []queuedSocket) (n int, left flushState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	limit, skipped := f.hold.update(now), 0
	for n < len(turn) && skipped < f.turns.Len() {
		next := f.turns.Front()
		q := queueAt(next)
		if wait := q.heldFor(limit, now); wait > 0 {
			skipped, left.held = skipped+1, min(wait, cmp.Or(left.held, wait))
			f.turns.MoveToBack(next)
			continue
		}
		taken := copy(turn[n:], q.waiting)
		clear(q.waiting[:taken])
		if n, q.waiting = n+taken, q.waiting[taken:]; len(q.waiting) > 0 {
			f.turns.MoveToBack(next)
			continue
		}
		f.turns.Remove(next)
		delete(f.queues, q.workspace)
		f.spare = q
	}
	left.more = skipped < f.turns.Len()
	left.overdue = left.more && (queueAt(f.turns.Front()).overdue() || queueAt(f.turns.Back()).overdue())
	return n, left
}

func queueAt(e *list.Element) *flushQueue {
	q, _ := e.Value.(*flushQueue) // the list holds nothing else
	return q
}

func (q *flushQueue) overdue() bool { return time.Since(q.waiting[0].since) > flushOverdue }

// run is one loop. It flushes sockets until ctx is done.
func (f *flushers) run(ctx context.Context) {
	scratch := make([]byte, 0, coalesceBytes)
	var turn [flushTurn]queuedSocket
	due := time.AfterFunc(maxHoldCheck, func() { sleep.Wake(f.wake) })
	defer due.Stop()
	for range sleep.Wakeups(ctx, f.wake) {
		for more := true; more; {
			n, left := f.take(turn[:])
			if more = left.more; more {
				sleep.Wake(f.wake)
			} else if left.held > 0 {
				due.Reset(min(max(left.held, minHoldCheck), maxHoldCheck))
			}
			for _, q := range turn[:n] {
				q.socket.flush(scratch)
			}
			clear(turn[:n])
			if more && !left.overdue {
				runtime.Gosched()
			}
		}
	}
}

// directWriter performs non-blocking writes on a raw socket.
type directWriter struct {
	conn    syscall.RawConn
	attempt func(fd uintptr) bool // created once, to avoid allocating a closure per write
	data    []byte
	n       int
	err     error
}

// rawSocket returns the socket of c, or nil if c does not expose one.
func rawSocket(c net.Conn) syscall.RawConn {
	plain, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	conn, err := plain.SyscallConn()
	if err != nil {
		return nil
	}
	return conn
}

// newDirectWriter returns a writer for c, or nil if c does not expose a raw socket.
func newDirectWriter(c net.Conn) *directWriter {
	conn := rawSocket(c)
	if conn == nil {
		return nil
	}
	d := &directWriter{conn: conn}
	d.attempt = func(fd uintptr) bool {
		for {
			d.n, d.err = nonblock.Write(fd, d.data)
			if !errors.Is(d.err, syscall.EINTR) {
				return true // also on EAGAIN, so that the runtime does not block
			}
		}
	}
	return d
}

// write writes as much of b as the socket accepts without blocking.
func (d *directWriter) write(b []byte) (n int, err error) {
	d.data = b
	err = d.conn.Write(d.attempt)
	d.data = nil
	switch {
	case err != nil:
		return 0, err
	case errors.Is(d.err, syscall.EAGAIN):
		return 0, nil
	case d.err != nil:
		return 0, d.err
	default:
		return d.n, nil
	}
}

// tryWrite writes queued frames without blocking and reports whether it emptied the queue. If not,
// the caller must start a writer goroutine, which writes the unwritten bytes first. If scratch is
// nil, a buffer from pool is used.
func (q *sendQueue) tryWrite(scratch []byte, pool *sync.Pool) (unwritten []byte, done bool, err error) {
	if q.direct == nil {
		return nil, false, nil
	}
	for {
		fs, ok := q.dequeueDirect()
		if !ok {
			return nil, false, nil // the writer goroutine handles closing
		}
		if len(fs) == 0 {
			return nil, true, nil
		}
		if len(fs) > 1 && scratch == nil {
			buf := getBuffer(pool)
			defer pool.Put(buf)
			scratch = *buf
		}
		for len(fs) > 0 {
			b, n, shared := coalesce(fs, scratch)
			fs = fs[n:]
			if unwritten, err = q.writeDirect(b, shared, pool); err != nil || len(unwritten) > 0 {
				q.requeue(fs)
				return unwritten, false, err
			}
		}
	}
}

// writeDirect makes one non-blocking write and returns the bytes that the kernel did not accept. On
// a TLS socket these are ciphertext, which counts against the queue's limit in place of b.
func (q *sendQueue) writeDirect(b []byte, shared bool, pool *sync.Pool) ([]byte, error) {
	queued := len(b)
	if q.tls != nil {
		buf := getBuffer(pool)
		defer pool.Put(buf)
		if err := q.tls.encrypt(buf, b); err != nil {
			return nil, err
		}
		b, shared = *buf, false
	}
	n, err := q.direct.write(b)
	if err != nil {
		return nil, err
	}
	unwritten := b[n:]
	q.releaseBytes(queued - len(unwritten))
	if !shared {
		unwritten = bytes.Clone(unwritten)
	}
	return unwritten, nil
}

// coalesce returns the buffer for the next write and the number of frames in it. Several frames are
// copied into scratch, up to coalesceBytes. A single frame is returned without copying, and shared
// is then true; frames are immutable, so the caller may retain it.
func coalesce(fs [][]byte, scratch []byte) (b []byte, n int, shared bool) {
	if len(fs) == 1 {
		return fs[0], 1, true
	}
	b = append(scratch[:0], fs[0]...)
	for n = 1; n < len(fs) && len(b)+len(fs[n]) <= coalesceBytes; n++ {
		b = append(b, fs[n]...)
	}
	if n == 1 {
		return fs[0], 1, true
	}
	return b, n, false
}

// dequeueDirect removes and returns all queued frames. It returns false if the socket is closing.
func (q *sendQueue) dequeueDirect() (fs [][]byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closing {
		return nil, false
	}
	fs, q.frames = q.frames, nil
	if len(fs) == 0 { // q.inline is no longer referenced, so it can be reused
		q.writing, q.inline[0] = false, nil
		q.frames = q.inline[:0]
	}
	return fs, true
}

// requeue returns unwritten frames to the front of the queue.
func (q *sendQueue) requeue(fs [][]byte) {
	if len(fs) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.frames = append(append(make([][]byte, 0, len(fs)+len(q.frames)), fs...), q.frames...)
}
