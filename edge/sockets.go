package edge

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/admission"
	"parley/internal/auth/token"
	"parley/internal/server/tracing"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

// sockets holds all client sockets of an edge.
type sockets struct {
	cfg      Config
	pool     *pool
	verifier *token.Verifier
	metrics  *metrics
	log      *slog.Logger
	tracer   *tracing.Tracer // nil disables tracing
	observer *observer       // may be nil
	upgrader websocket.Upgrader
	shared   socketResources
	next     atomic.Uint64
	shares   *socketShares
	rates    *requestRates
	load     *admission.Monitor

	mu      sync.Mutex
	all     map[*session]struct{}
	closed  bool
	removed chan struct{} // signals that a socket was removed; capacity 1
}

func newSockets(cfg Config, p *pool, v *token.Verifier, m *metrics, log *slog.Logger) *sockets {
	return &sockets{
		cfg: cfg, pool: p, verifier: v, metrics: m, log: log, all: map[*session]struct{}{}, removed: make(chan struct{}, 1),
		shares: newSocketShares(cfg.SocketsMax), rates: newRequestRates(m),
		shared: socketResources{poller: poller{inFlight: &p.pending.requests, log: log}, slow: m.slow},
		upgrader: websocket.Upgrader{
			// Read buffers are pooled. Setting ReadBufferSize would allocate one per socket.
			WriteBufferSize: 1 << 10, WriteBufferPool: &sync.Pool{}, HandshakeTimeout: 5 * time.Second,
			Subprotocols: []string{chat.Subprotocol},
			CheckOrigin:  func(*http.Request) bool { return true }, // acceptSocket checks it and returns a problem document
		},
	}
}

// accept upgrades an authenticated request to a WebSocket and starts its session.
func (k *sockets) accept(w http.ResponseWriter, r *http.Request, c token.Claims, o socketOptions) error {
	if err := k.acquireShare(c); err != nil {
		return err
	}
	u, err := k.upgrade(w, r)
	if err != nil {
		k.shares.release(userKey{c.Workspace, c.User})
		return nil //nolint:nilerr // gorilla has already written the error response
	}
	k.start(u, c, o)
	return nil
}

// acquireShare counts a socket against the limits of the edge, the workspace and the user.
func (k *sockets) acquireShare(c token.Claims) error {
	err := k.shares.acquire(userKey{c.Workspace, c.User})
	if err != nil {
		k.metrics.limited.WithLabelValues("sockets").Inc()
	}
	return err
}

// upgrade performs the WebSocket handshake.
func (k *sockets) upgrade(w http.ResponseWriter, r *http.Request) (upgrade, error) {
	if c, ok := w.(*statusWriter); ok { // the upgrade needs the underlying http.Hijacker
		c.code = http.StatusSwitchingProtocols
		w = c.ResponseWriter
	}
	var header http.Header
	if k.cfg.MachineURL != "" {
		header = http.Header{chat.HeaderMachineURL: {k.cfg.MachineURL}}
	}
	return upgradeSocket(&k.upgrader, &k.shared.poller.buffers, w, r, header)
}

// start starts the session of an upgraded connection that has its share.
func (k *sockets) start(u upgrade, c token.Claims, o socketOptions) {
	now := time.Now()
	s := newSession(k, c, o.resume, now)
	s.socket.workspace = &s.credential.workspace
	s.socket.init(&k.shared, s, u, k.cfg.QueueBytesMax, now)
	if o.waiting {
		s.socket.deadlines.waiting.set(now.Add(waitingDelay))
	}
	if !k.add(s) {
		k.shares.release(s.credential.userKey)
		s.socket.abort() // the edge is shutting down
		return
	}
	k.metrics.sockets.Inc()
	k.pool.assign(s)
}

// add registers a session and starts reading from it. It returns false if the edge is shutting
// down.
func (k *sockets) add(s *session) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return false
	}
	k.all[s] = struct{}{}
	s.socket.in.start()
	return true
}

// remove unregisters a session whose socket has closed.
func (k *sockets) remove(s *session) {
	k.mu.Lock()
	delete(k.all, s)
	k.mu.Unlock()
	k.shares.release(s.credential.userKey)
	k.metrics.sockets.Dec()
	sleep.Wake(k.removed)
}

func (k *sockets) list() []*session {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.AppendSeq(make([]*session, 0, len(k.all)), maps.Keys(k.all))
}

// sweepInterval is how often socket deadlines are checked. One pass over all sockets replaces
// per-socket timers.
const sweepInterval = 250 * time.Millisecond

// revalidateSweeps is the number of sweeps between checks of a socket's workspace and signing key.
// The check can be infrequent because cells normally report deleted workspaces themselves and keys
// are rarely revoked.
const revalidateSweeps = 8

// run flushes sockets and enforces their deadlines until ctx is done.
func (k *sockets) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	for range runtime.GOMAXPROCS(0) {
		loops.Go(func() { k.pool.flushers.run(ctx) })
	}
	tick := time.Tick(sweepInterval)
	for round := uint64(0); ; round++ {
		select {
		case <-ctx.Done():
			return
		case now := <-tick:
			for _, s := range k.list() {
				if s.socket.deadlines.due(now) {
					s.enforceDeadlines(now)
				}
				if s.number%revalidateSweeps == round%revalidateSweeps {
					s.revalidate()
				}
			}
			k.metrics.detached.Set(float64(k.metrics.pauses.finishSweep(now)))
		}
	}
}

const (
	// shed asks shedPerSecond clients per second to leave, or more if it would otherwise take longer than maxShedTime.
	shedPerSecond, maxShedTime = 100, 40 * time.Second
	// shedRemainder is the number of sockets that can all reconnect at once.
	shedRemainder = 200
)

// shed asks all but shedRemainder clients to move to another edge, one after another. It closes no socket.
func (k *sockets) shed(ctx context.Context) {
	all := k.list()
	all = all[min(len(all), shedRemainder):]
	for _, s := range all {
		s.socket.send(chat.GoawayEvent{Type: chat.TypeGoaway, Reason: "draining", AfterMS: goawayGrace.Milliseconds()})
		if sleep.For(ctx, min(time.Second/shedPerSecond, maxShedTime/time.Duration(len(all)))) != nil {
			return
		}
	}
}

// sendAway asks all clients to move to another edge, at the pace of shed, and returns their number. It closes no socket.
func (k *sockets) sendAway() int {
	all := k.list()
	spread := min(time.Duration(max(len(all)-shedRemainder, 1))*time.Second/shedPerSecond, maxShedTime)
	for _, s := range all {
		s.socket.send(chat.GoawayEvent{Type: chat.TypeGoaway, Reason: "draining", AfterMS: rand.N(spread).Milliseconds()})
	}
	return len(all)
}

func (k *sockets) count() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.all)
}

// goawayGrace is the extra time that a client has after its goaway deadline before the edge closes
// its socket.
const goawayGrace = time.Second

// drain sends each socket a goaway with a random deadline within spread, and waits until all have
// closed.
func (k *sockets) drain(ctx context.Context, spread time.Duration) error {
	start := time.Now()
	for _, s := range k.list() {
		after := time.Duration(rand.Int64N(int64(spread) + 1))
		s.socket.deadlines.drain.set(start.Add(after + goawayGrace))
		s.socket.deadlines.checkSoon()
		s.socket.send(chat.GoawayEvent{Type: chat.TypeGoaway, Reason: "draining", AfterMS: after.Milliseconds()})
	}
	for {
		if k.count() == 0 {
			return nil
		}
		if err := sleep.Until(ctx, k.removed); err != nil {
			return err
		}
	}
}

// closeAll closes all remaining sockets and waits for their readers and writers.
func (k *sockets) closeAll(code uint16, reason string, timeout time.Duration) {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	for _, s := range k.list() {
		s.socket.close(code, reason)
	}
	abortTimer := time.AfterFunc(min(timeout, shutdownTimeout), func() {
		for _, s := range k.list() {
			s.socket.abort() // the graceful close timed out
		}
	})
	defer abortTimer.Stop()
	k.shared.stop()
}
