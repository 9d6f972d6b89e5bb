package edge

import (
	"bufio"
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/tracing"
	"parley/internal/wire/chat"
)

// sockets holds all client sockets of an edge.
type sockets struct {
	lastPost atomic.Int64 // Unix ns of the latest post, by socket or by HTTP

	cfg      Config
	pool     *pool
	verifier *token.Verifier
	metrics  *metrics
	log      *slog.Logger
	tracer   *tracing.Tracer // nil disables tracing
	upgrader websocket.Upgrader
	buffers  sync.Pool // *[]byte with capacity coalesceBytes
	poller   poller
	readers  sync.WaitGroup // tracks sessions and their reader goroutines
	next     atomic.Uint64

	writersMu      sync.RWMutex // ensures that no writer starts after writersStopped is set
	writers        sync.WaitGroup
	writersStopped bool

	mu      sync.Mutex
	all     map[*session]struct{}
	perUser map[userKey]int // number of sockets per user
	closed  bool
	removed chan struct{} // signals that a socket was removed; capacity 1
}

func newSockets(cfg Config, p *pool, v *token.Verifier, m *metrics, log *slog.Logger) *sockets {
	return &sockets{
		cfg: cfg, pool: p, verifier: v, metrics: m, log: log, all: map[*session]struct{}{}, perUser: map[userKey]int{}, removed: make(chan struct{}, 1),
		upgrader: websocket.Upgrader{
			// Read buffers are pooled. Setting ReadBufferSize would allocate one per socket.
			WriteBufferSize: 1 << 10, WriteBufferPool: &sync.Pool{}, HandshakeTimeout: 5 * time.Second,
			CheckOrigin: func(*http.Request) bool { return true }, // acceptSocket checks it and returns a problem document
		},
	}
}

// accept upgrades an authenticated request to a WebSocket and starts its session.
func (k *sockets) accept(w http.ResponseWriter, r *http.Request, c token.Claims, resume bool) error {
	k.mu.Lock()
	full := k.closed || len(k.all) >= k.cfg.SocketsMax
	userSockets := k.perUser[userKey{c.Workspace, c.User}]
	k.mu.Unlock()
	if userSockets >= socketsPerUser {
		return &problem.Error{Kind: problem.Exhausted, Msg: "this user has too many connections to this edge", RetryAfter: time.Minute}
	}
	if full {
		return &problem.Error{Kind: problem.Unavailable, Msg: "this edge has reached its connection limit; GET /api/v1/edges lists others", RetryAfter: 2 * time.Second}
	}
	ws, conn, br, err := k.upgrade(w, r)
	if err != nil {
		return nil //nolint:nilerr // gorilla has already written the error response
	}
	now := time.Now()
	c.ID = c.SignIn() // keep only a sign-in's ID; a token's ID is no longer needed
	s := &session{
		number: k.next.Add(1), claims: c, ws: ws, conn: conn, raw: conn.Conn, br: br, owner: k, resume: resume, detachedSince: now,
		bucket: bucket{perS: k.cfg.FramesPerS, burst: float64(k.cfg.FramesBurst), tokens: float64(k.cfg.FramesBurst), at: now},
	}
	s.out = sendQueue{conn: s.raw, direct: newDirectWriter(s.raw), writeTimeout: writeTimeout, gated: true, bytesMax: k.cfg.QueueBytesMax, framesMax: queueFramesMax}
	s.out.frames = s.out.inline[:0]
	s.markAlive()
	s.lastPing.Store(now.UnixNano())
	if !k.add(s) {
		_ = ws.Close() // the edge is shutting down
		return nil
	}
	k.metrics.sockets.Inc()
	k.pool.assign(s)
	return nil
}

// upgrade performs the WebSocket handshake, giving gorilla a reader that uses pooled buffers.
func (k *sockets) upgrade(w http.ResponseWriter, r *http.Request) (*websocket.Conn, *upgradedConn, *bufio.Reader, error) {
	br := &bufio.Reader{}
	in := k.poller.buffers.get(nil)
	in.attach(br)
	u := &upgradeWriter{ResponseWriter: w, br: br}
	ws, err := k.upgrader.Upgrade(u, r, nil)
	in.detach(br)
	k.poller.buffers.put(in)
	if err == nil {
		u.conn.handshakeDone = true
	}
	return ws, u.conn, br, err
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
	k.perUser[userKey{s.claims.Workspace, s.claims.User}]++
	if s.out.direct != nil && k.poller.register(s) {
		k.readers.Add(1)
		s.prepareRead()
		in := k.poller.buffers.get(s.out.direct.conn)
		in.attach(s.br)
		s.park(in, true)
		return true
	}
	s.br.Reset(s.raw)
	k.readers.Go(s.readLoop) // use a new goroutine, because the handler's stack has grown
	return true
}

// release marks a session closed and detaches it from its gateway. Its socket may stay open
// briefly.
func (k *sockets) release(s *session) {
	s.mu.Lock()
	s.closed = true
	a := s.att
	k.pool.inFlight.Add(-int64(len(s.pending)))
	s.pending = nil
	s.mu.Unlock()
	if a != nil {
		k.pool.detach(a, true)
	}
}

// remove closes and unregisters a socket. The socket's reader calls it once.
func (k *sockets) remove(s *session) {
	k.release(s)
	s.out.close(true, time.Nanosecond) // no flush is needed, because the socket is closed next
	_ = s.raw.Close()                  // the error is not actionable
	k.mu.Lock()
	delete(k.all, s)
	key := userKey{s.claims.Workspace, s.claims.User}
	if k.perUser[key]--; k.perUser[key] <= 0 {
		delete(k.perUser, key)
	}
	k.mu.Unlock()
	if s.loop != nil {
		s.loop.unregister(s)
		k.readers.Done()
	}
	k.metrics.sockets.Dec()
	select {
	case k.removed <- struct{}{}:
	default:
	}
}

func (k *sockets) list() []*session {
	k.mu.Lock()
	defer k.mu.Unlock()
	ss := make([]*session, 0, len(k.all))
	for s := range k.all {
		ss = append(ss, s)
	}
	return ss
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
	for i := range k.pool.flushers.loops {
		loops.Go(func() { k.pool.flushers.loops[i].run(ctx) })
	}
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for round := uint64(0); ; round++ {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, s := range k.list() {
				k.sweep(s, now)
				if s.number%revalidateSweeps != round%revalidateSweeps {
					continue
				}
				switch {
				case k.pool.routes.deleted(s.claims.Workspace):
					s.closeDeleted()
				case s.claims.Key != "" && !k.verifier.Knows(s.claims.Key):
					s.close(closeToken, "the token's signing key was revoked", errorEvent("", problem.New(problem.Unauthentic, "the token was revoked; get a new one")))
				}
			}
			k.metrics.detached.Set(float64(k.metrics.pauses.finishSweep(now)))
		}
	}
}

func (k *sockets) sweep(s *session, now time.Time) {
	s.expirePending(now)
	silent := now.Sub(time.Unix(0, s.lastSeen.Load()))
	s.mu.Lock()
	closed, helloAt, resumed := s.closed, s.helloAt, s.resumed
	var gatewayWait, responseWait time.Duration
	if !s.detachedSince.IsZero() {
		gatewayWait = now.Sub(s.detachedSince)
	}
	if len(s.pending) > 0 {
		responseWait = k.cfg.HoldMax - s.pending[0].deadline.Sub(now)
	}
	s.mu.Unlock()
	if max(gatewayWait, responseWait) >= minPause && !closed {
		k.metrics.pauses.observeSocket(s.claims.Workspace, gatewayWait, responseWait, now)
	}
	drainAt, abortAt := s.drainDeadline.Load(), s.abortDeadline.Load()
	switch {
	case abortAt > 0 && now.UnixNano() > abortAt:
		s.abort()
	case closed:
	case drainAt > 0 && now.UnixNano() > drainAt:
		s.close(closeGoingAway, "the edge is shutting down")
	case now.After(s.claims.Expires):
		s.close(closeToken, "the token has expired", errorEvent("", problem.New(problem.Unauthentic, "the token has expired")))
	case silent > 3*k.cfg.Heartbeat:
		s.close(closeResume, "heartbeat timed out")
	case s.resume && !resumed && !helloAt.IsZero() && now.Sub(helloAt) > chat.ResumeWait:
		err := problem.Field("type", "no resume frame was received within %s of connecting with resume=1", chat.ResumeWait)
		s.close(closeMisuse, "no resume frame", errorEvent("", err))
	case gatewayWait > k.cfg.HomelessMax:
		s.close(closeResume, "the workspace's cell can't be reached", errorEvent("", problem.New(problem.Unavailable, "the workspace's cell can't be reached")))
	case silent > k.cfg.Heartbeat && now.UnixNano()-s.lastPing.Load() > int64(k.cfg.Heartbeat):
		s.lastPing.Store(now.UnixNano())
		if !helloAt.IsZero() { // nothing may be sent before the hello
			s.sendFrame(wsFrame(opPing, nil))
		}
	}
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
		s.drainDeadline.Store(start.Add(after + goawayGrace).UnixNano())
		s.send(chat.GoawayEvent{Type: chat.TypeGoaway, Reason: "draining", AfterMS: after.Milliseconds()})
	}
	for {
		k.mu.Lock()
		n := len(k.all)
		k.mu.Unlock()
		if n == 0 {
			return nil
		}
		select {
		case <-k.removed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// closeAll closes all remaining sockets and waits for their readers and writers.
func (k *sockets) closeAll(code uint16, reason string, timeout time.Duration) {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	for _, s := range k.list() {
		s.close(code, reason)
	}
	abortTimer := time.AfterFunc(min(timeout, shutdownTimeout), func() {
		for _, s := range k.list() {
			s.abort() // the graceful close timed out
		}
	})
	defer abortTimer.Stop()
	k.readers.Wait()
	k.writersMu.Lock()
	k.writersStopped = true
	k.writersMu.Unlock()
	k.writers.Wait()
	k.poller.stop()
}

// startWriter runs a socket's writer goroutine unless the edge has shut down.
func (k *sockets) startWriter(do func()) {
	k.writersMu.RLock()
	defer k.writersMu.RUnlock()
	if !k.writersStopped {
		k.writers.Go(do)
	}
}
