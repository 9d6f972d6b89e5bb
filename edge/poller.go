package edge

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"parley/internal/link"
	"parley/internal/problem"
)

// poller wakes plain sockets when they have something to be read, so that those
// that say nothing own neither a goroutine nor a buffer. Its loops, one per core,
// read what is there and act on it; what has to be waited for is left to a
// goroutine that lives until the socket is silent again.
//
// A silent socket is parked: whoever takes it out of that state reads it next. The
// kernel tells whenever something comes, also while the socket is read: its loop
// hears of that after it has parked it, and any other has the kernel look again.
type poller struct {
	buffers readBufferPool
	wg      sync.WaitGroup

	mu    sync.Mutex
	loops []*pollLoop // none before the first socket
	next  int
}

// pollLoop waits for some of the sockets.
type pollLoop struct {
	pool       *pool
	epoll      *os.File // itself watched by the runtime: no thread waits in it
	fd         int      // its descriptor
	conn       syscall.RawConn
	events     [pollEvents]unix.EpollEvent
	n          int
	err        error
	dirtyLinks []*gatewayLink // with frames of this turn

	mu    sync.Mutex
	slots []*session // by what the kernel knows them by
	free  []int32
}

// pollEvents is how many sockets one look at the kernel tells of.
const pollEvents = 128

// register gives a new session to a loop; false says that it needs a goroutine.
func (p *poller) register(s *session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.loops) == 0 {
		if err := p.open(s.owner.pool); err != nil {
			s.owner.log.Warn("a socket has to be waited for by a goroutine", "err", err)
			return false
		}
	}
	l := p.loops[p.next%len(p.loops)]
	p.next++
	l.mu.Lock()
	defer l.mu.Unlock()
	s.loop = l
	if n := len(l.free); n > 0 {
		s.slot, l.free = l.free[n-1], l.free[:n-1]
		l.slots[s.slot] = s
		return true
	}
	s.slot = int32(len(l.slots)) //nolint:gosec // bounded by SocketsMax
	l.slots = append(l.slots, s)
	return true
}

// open starts the loops. The caller holds p.mu.
func (p *poller) open(gateways *pool) error {
	for range runtime.GOMAXPROCS(0) {
		l, err := newPollLoop(gateways)
		if err != nil {
			p.close()
			return err
		}
		p.loops = append(p.loops, l)
		p.wg.Go(l.run)
	}
	return nil
}

func newPollLoop(gateways *pool) (*pollLoop, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err == nil {
		err = unix.SetNonblock(fd, true) // or the runtime would not watch it
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "no epoll instance")
	}
	l := &pollLoop{pool: gateways, fd: fd, epoll: os.NewFile(uintptr(fd), "epoll")}
	if l.conn, err = l.epoll.SyscallConn(); err != nil {
		_ = l.epoll.Close() // it was of no use
		return nil, problem.Wrap(err, problem.Unavailable, "no epoll instance")
	}
	return l, nil
}

// stop ends the loops. All sessions have left before.
func (p *poller) stop() {
	p.mu.Lock()
	p.close()
	p.mu.Unlock()
	p.wg.Wait()
}

// close ends what open has begun. The caller holds p.mu.
func (p *poller) close() {
	for _, l := range p.loops {
		_ = l.epoll.Close() // its loop notices
	}
	p.loops = nil
}

// run reads sockets until the loop's epoll instance is closed.
func (l *pollLoop) run() {
	var ready []readyEvent
	poll := l.poll
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		if err := l.conn.Read(poll); err != nil || l.err != nil {
			return
		}
		l.mu.Lock()
		for _, e := range l.events[:l.n] {
			if s := l.slots[e.Fd]; s != nil {
				ready = append(ready, readyEvent{s, e.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0})
			}
		}
		l.mu.Unlock()
		for _, a := range ready {
			if a.s.parked.CompareAndSwap(true, false) {
				a.s.readAvailable(a.hangup)
			}
		}
		clear(ready)
		ready = ready[:0]
		l.flush()
		// Under load what comes next is read together.
		if d := link.Gather(l.pool.inFlight.Load()); d > 0 {
			pause.Reset(d)
			<-pause.C
		}
	}
}

// readyEvent is a socket that has something, or whose end has come.
type readyEvent struct {
	s      *session
	hangup bool
}

// flushLater has a link flushed at the end of the turn: the posts of many sockets
// go out together.
func (l *pollLoop) flushLater(w *gatewayLink) {
	if !slices.Contains(l.dirtyLinks, w) {
		l.dirtyLinks = append(l.dirtyLinks, w)
	}
}

func (l *pollLoop) flush() {
	for _, w := range l.dirtyLinks {
		w.flush()
	}
	clear(l.dirtyLinks)
	l.dirtyLinks = l.dirtyLinks[:0]
}

// poll asks the kernel without waiting; false has the runtime wait.
func (l *pollLoop) poll(fd uintptr) bool {
	l.n, l.err = unix.EpollWait(int(fd), l.events[:], 0)
	if errors.Is(l.err, unix.EINTR) {
		l.n, l.err = 0, nil
	}
	return l.n > 0 || l.err != nil
}

// unregister frees a session's seat; its socket is closed.
func (l *pollLoop) unregister(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slots[s.slot] = nil
	l.free = append(l.free, s.slot)
}
