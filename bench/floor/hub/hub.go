// Package hub is the baseline for the fan-out benchmarks: a WebSocket server that does only the
// socket work required of any chat server. It has no authentication, no membership changes and no
// storage, except for one file if Config.Sync is set.
//
// It runs a single epoll loop. Each iteration reads all available posts, builds one shared frame
// per post, and then sends each socket its pending frames in one write, copying them only if there
// are several. With Sync, a post is acked and delivered only after an fdatasync that covers it.
// Posts that arrive during a sync join the next group commit. With TLS, each write is encrypted by
// crypto/tls, as in the edge.
package hub

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"parley/bench/load"
	"parley/internal/problem"
)

// Config configures the hub.
type Config struct {
	Addr string // IPv4 host:port; port 0 picks a free port
	Sync string // file that posts are synced to before delivery; "" = none
	// TLSDir is a directory with a certificate issued by package pki; "" = no TLS.
	TLSDir string
}

// Limits and buffer sizes.
const (
	maxOpenFiles    = 16 << 10
	backlog         = 1024
	epollBatchSize  = 512
	readBytes       = 64 << 10
	joinBytes       = 256 << 10
	maxUnsentBytes  = 8 << 20 // a socket with more unsent data is closed
	maxRequestBytes = 8 << 10
	heartbeatSecs   = 10
)

type hub struct {
	poll, listener, wake int
	conns                map[int32]*conn
	channels             map[string]*channel
	buf, scratch         []byte
	batch                []post // posts read in this loop iteration
	dirty                []*conn
	tls                  *tls.Config // nil: no TLS
	plain, sealed        []byte      // buffers for decryption and encryption
	disk                 *disk       // nil: nothing is stored
}

// channel holds a channel's head rev and its subscribed sockets.
type channel struct {
	id    string
	rev   uint64
	conns []*conn
}

// Run serves until ctx ends, and calls ready with its address.
func Run(ctx context.Context, cfg Config, ready func(addr string)) (err error) {
	h := &hub{conns: map[int32]*conn{}, channels: map[string]*channel{}, buf: make([]byte, readBytes), scratch: make([]byte, 0, joinBytes)}
	if err := load.RaiseFiles(maxOpenFiles); err != nil {
		return err
	}
	if cfg.TLSDir != "" {
		if h.tls, err = loadTLS(cfg.TLSDir); err != nil {
			return err
		}
	}
	addr, err := h.open(cfg)
	if err != nil {
		return err
	}
	defer h.close()
	defer context.AfterFunc(ctx, h.wakeUp)()
	if cfg.Sync != "" {
		if h.disk, err = openDisk(cfg.Sync, h.wakeUp); err != nil {
			return err
		}
		defer h.disk.close()
	}
	ready(addr)
	for ctx.Err() == nil {
		if err := h.pollOnce(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (h *hub) open(cfg Config) (string, error) {
	at, err := netip.ParseAddrPort(cfg.Addr)
	if err != nil || !at.Addr().Is4() {
		return "", problem.Field("listen", "%q must be an IPv4 address and a port", cfg.Addr)
	}
	fds := []*int{&h.poll, &h.listener, &h.wake}
	for i, open := range []func() (int, error){
		func() (int, error) { return unix.EpollCreate1(unix.EPOLL_CLOEXEC) },
		func() (int, error) {
			return unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		},
		func() (int, error) { return unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC) },
	} {
		if *fds[i], err = open(); err != nil {
			return "", problem.Wrap(err, problem.Unavailable, "cannot create the hub's file descriptors")
		}
	}
	err = errors.Join(
		unix.SetsockoptInt(h.listener, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.Bind(h.listener, &unix.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}),
		unix.Listen(h.listener, backlog), h.watch(h.listener), h.watch(h.wake),
	)
	if err != nil {
		return "", problem.Wrap(err, problem.Unavailable, "cannot listen on %s", cfg.Addr)
	}
	name, err := unix.Getsockname(h.listener)
	if err != nil {
		return "", err
	}
	own, ok := name.(*unix.SockaddrInet4)
	if !ok {
		return "", problem.New(problem.Internal, "the hub has no IPv4 address")
	}
	return netip.AddrPortFrom(netip.AddrFrom4(own.Addr), uint16(own.Port)).String(), nil //nolint:gosec // ports fit in a uint16
}

func (h *hub) watch(fd int) error {
	return unix.EpollCtl(h.poll, unix.EPOLL_CTL_ADD, fd, epollEvent(fd, unix.EPOLLIN))
}

func epollEvent(fd int, events uint32) *unix.EpollEvent {
	return &unix.EpollEvent{Events: events, Fd: int32(fd)} //nolint:gosec // file descriptors fit in an int32
}

// wakeUp interrupts the loop's epoll wait.
func (h *hub) wakeUp() {
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(h.wake, one[:]) // if the counter is full, a wake-up is already pending
}

func (h *hub) close() {
	for _, c := range h.conns {
		_ = unix.Close(c.fd) // best-effort cleanup
	}
	for _, fd := range []int{h.listener, h.wake, h.poll} {
		_ = unix.Close(fd) // best-effort cleanup
	}
}

// pollOnce runs one loop iteration: it reads from all ready sockets and then writes.
func (h *hub) pollOnce(ctx context.Context) error {
	var events [epollBatchSize]unix.EpollEvent
	n, err := unix.EpollWait(h.poll, events[:], -1)
	if err != nil && !errors.Is(err, unix.EINTR) {
		return problem.Wrap(err, problem.Unavailable, "epoll_wait failed")
	}
	for _, e := range events[:max(n, 0)] {
		switch c := h.conns[e.Fd]; {
		case int(e.Fd) == h.listener:
			h.accept(ctx)
		case int(e.Fd) == h.wake:
			var b [8]byte
			_, _ = unix.Read(h.wake, b[:]) // fails if the counter was already reset
		case c == nil:
		default:
			if e.Events&unix.EPOLLOUT != 0 {
				h.unblock(c)
			}
			if e.Events&^unix.EPOLLOUT != 0 {
				h.read(c)
			}
		}
	}
	if h.disk != nil {
		h.batch = h.disk.exchange(h.batch)
	}
	h.publish(h.batch)
	clear(h.batch)
	h.batch = h.batch[:0]
	for _, c := range h.dirty {
		h.flush(c)
	}
	h.dirty = h.dirty[:0]
	return nil
}
