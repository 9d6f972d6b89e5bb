package workday

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/backoff"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

// These are the timers of "Writing a reliable client" in docs/api/protocol.md, which the web and Go clients use.
const (
	helloTimeout, maxHelloTimeout  = 4 * time.Second, 15 * time.Second
	hedgeDelay                     = time.Second
	slowAck                        = 500 * time.Millisecond
	activeSilence, idleSilence     = 2500 * time.Millisecond, heartbeatInterval + time.Second
	minPongTimeout, maxPongTimeout = time.Second, 8 * time.Second
	pongRecovery                   = time.Minute

	// silenceCheckInterval replaces a timer for each socket.
	silenceCheckInterval = 50 * time.Millisecond
)

// connection is a WebSocket that has received its hello.
type connection struct {
	*websocket.Conn

	edge  int
	hello chat.Hello
}

// liveness is what a socket knows about its edge. The socket's mu guards it.
type liveness struct {
	heardAt     time.Time
	pingedAt    time.Time // zero unless a ping that tests the edge is unanswered
	ackDue      time.Time // zero unless a post may need such a ping
	pongTimeout time.Duration
	promptSince time.Time // of the latest slow pong, or the latest change of pongTimeout
	dialing     *dialing  // nil unless a replacement is wanted
}

// dialing is the search for another connection.
type dialing struct {
	cancel context.CancelFunc
	result chan *connection // receives nil if it was canceled
	// required means that the old connection is replaced even if it responds.
	required bool
}

// watchSilence tests the silent sockets until ctx is done.
func (g *Generator) watchSilence(ctx context.Context) {
	threshold := idleSilence
	if g.cfg.Active {
		threshold = activeSilence
	}
	for sleep.For(ctx, silenceCheckInterval) == nil {
		now := time.Now()
		for _, s := range g.sockets {
			s.checkSilence(ctx, now, threshold)
		}
	}
}

func (s *socket) checkSilence(ctx context.Context, now time.Time, threshold time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ackOverdue := !s.ackDue.IsZero() && now.After(s.ackDue)
	switch {
	case s.conn == nil || s.dialing != nil:
	case !s.pingedAt.IsZero():
		if now.Sub(s.pingedAt) > s.pongTimeout {
			s.startDialing(ctx, false)
		}
	case ackOverdue || now.Sub(s.heardAt) > threshold:
		s.pingedAt, s.ackDue = time.Now(), time.Time{}
		s.write(chat.ClientFrame{Type: chat.TypePing})
	}
}

// heard records that the edge has sent an event. The caller must hold s.mu.
func (s *socket) heard() {
	s.heardAt = time.Now()
	switch d := s.dialing; {
	case d != nil && !d.required:
		d.cancel()
		s.dialing, s.pongTimeout, s.promptSince = nil, min(2*s.pongTimeout, maxPongTimeout), s.heardAt
	case s.pingedAt.IsZero():
	case s.heardAt.Sub(s.pingedAt) >= s.pongTimeout/4:
		s.promptSince = s.heardAt
	case s.heardAt.Sub(s.promptSince) > pongRecovery:
		s.pongTimeout, s.promptSince = max(s.pongTimeout/2, minPongTimeout), s.heardAt
	}
	s.pingedAt = time.Time{}
}

// startDialing looks for another connection, and then closes the current one. The current edge is tried last,
// unless sameEdge is set. The caller must hold s.mu.
func (s *socket) startDialing(ctx context.Context, sameEdge bool) *dialing {
	if s.dialing != nil {
		return s.dialing
	}
	var order []int
	for _, edge := range rand.Perm(len(s.g.cfg.Edges)) {
		if edge != s.edge {
			order = append(order, edge)
		}
	}
	if sameEdge {
		order = append([]int{s.edge}, order...)
	} else {
		order = append(order, s.edge)
	}
	ctx, cancel := context.WithCancel(ctx)
	d := &dialing{cancel: cancel, result: make(chan *connection, 1)}
	s.dialing = d
	s.g.tasks.Go(func() {
		defer cancel()
		s.finishDialing(d, s.dialRounds(ctx, order))
	})
	return d
}

func (s *socket) finishDialing(d *dialing, c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c == nil:
	case s.dialing != d: // the old connection has responded
		_ = c.Close() // it was never used
	case s.conn != nil:
		d.required, s.closing = true, true
		_ = s.conn.Close() // run continues with c
	}
	d.result <- c
}

// dialRounds returns the first connection that an edge accepts, or nil when ctx is done.
func (s *socket) dialRounds(ctx context.Context, order []int) *connection {
	for round := 0; ; round++ {
		if c := s.dialHedged(ctx, order, min(helloTimeout<<min(round, 2), maxHelloTimeout)); c != nil {
			return c
		}
		if sleep.For(ctx, backoff.Policy{First: 50 * time.Millisecond, Max: 2 * time.Second, Jitter: 1}.Delay(round)) != nil {
			return nil
		}
	}
}

// dialHedged tries each edge once. It starts the next attempt after hedgeDelay, unless an edge is waiting for the cell.
func (s *socket) dialHedged(ctx context.Context, order []int, timeout time.Duration) (winner *connection) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, began, waiting := make(chan *connection), make(chan struct{}, 1), make(chan struct{}, 1)
	next := time.NewTimer(0)
	defer next.Stop()
	for started, finished := 0, 0; finished < started || started < len(order) && ctx.Err() == nil; {
		select {
		case <-next.C:
			if started < len(order) && ctx.Err() == nil {
				edge := order[started]
				started++
				go func() { results <- s.attempt(ctx, edge, timeout, began, waiting) }()
			}
		case <-began:
			next.Reset(hedgeDelay)
		case <-waiting:
			next.Stop()
		case c := <-results:
			finished++
			next.Reset(0)
			if c != nil && winner != nil {
				_ = c.Close() // it lost the race
			} else if c != nil {
				winner = c
				cancel()
			}
		}
	}
	return winner
}

// attempt returns a connection or nil. It signals when it begins, and for each waiting event.
func (s *socket) attempt(ctx context.Context, edge int, timeout time.Duration, began, waiting chan struct{}) *connection {
	s.g.awaitProcessor()
	if ctx.Err() != nil {
		return nil
	}
	sleep.Wake(began)
	c, _ := s.open(ctx, edge, timeout, func() { sleep.Wake(waiting) }) // the next attempt follows an error
	return c
}

// open connects to an edge and waits for the hello. Each waiting event restarts the timeout, up to maxHelloTimeout.
func (s *socket) open(ctx context.Context, edge int, timeout time.Duration, onWaiting func()) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, maxHelloTimeout))
	defer cancel()
	silence := time.AfterFunc(timeout, cancel)
	defer silence.Stop()
	s.mu.Lock()
	target := "ws" + strings.TrimPrefix(s.g.cfg.Edges[edge], "http") + "/connect?waiting=1"
	if s.cursors != nil {
		target += "&resume=1"
	}
	s.mu.Unlock()
	s.g.recorder.countAttempt(s.g.isDisplaced(s.user))
	stop := func() bool { return true }
	connect := func(_ context.Context, network, addr string) (net.Conn, error) {
		raw, err := s.g.connect(ctx, edge, network, addr)
		if err == nil {
			stop = context.AfterFunc(ctx, func() { _ = raw.Close() }) // interrupts the calls below
		}
		return raw, err
	}
	dialer := websocket.Dialer{NetDialContext: connect, TLSClientConfig: s.tlsConfig(), ReadBufferSize: 1024, WriteBufferSize: 1024}
	conn, res, err := dialer.Dial(target, http.Header{"Authorization": {"Bearer " + s.g.cfg.Company.Users[s.user].Token}})
	if res != nil {
		_ = res.Body.Close() // gorilla has replaced the body with a buffer
	}
	if err != nil {
		return nil, err
	}
	c := &connection{Conn: conn, edge: edge}
	err = c.readHello(func() {
		silence.Reset(timeout)
		onWaiting()
	})
	if !stop() || err != nil {
		return nil, errors.Join(err, ctx.Err(), conn.Close())
	}
	conn.SetPingHandler(func(data string) error { // the default gives up after a second
		return conn.WriteControl(websocket.PongMessage, []byte(data), time.Now().Add(responseTimeout))
	})
	return c, nil
}

// awaitProcessor returns when the generator has caught up with its earlier work. Real clients have a processor each, so
// the time that a user waits for the generator's must not start an edge's timers. It still counts as the user's wait.
func (g *Generator) awaitProcessor() {
	g.processor.Lock()
	defer g.processor.Unlock()
	runtime.Gosched()
}

// tlsConfig adds the user's own session cache to the generator's configuration.
func (s *socket) tlsConfig() *tls.Config {
	cfg := s.g.cfg.TLS.Clone()
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	cfg.ClientSessionCache = s.tlsSessions
	return cfg
}

func (c *connection) readHello(onWaiting func()) error {
	for {
		_, event, err := c.ReadMessage()
		switch {
		case err != nil:
			return err
		case string(field(event, "type")) == chat.TypeWaiting:
			onWaiting()
		case json.Unmarshal(event, &c.hello) != nil || c.hello.Type != chat.TypeHello:
			return errors.New("the first event is not hello: " + string(event))
		default:
			return nil
		}
	}
}

// connect opens a TCP connection. It stands in for the network, in which a machine without power responds to no packet.
func (g *Generator) connect(ctx context.Context, edge int, network, addr string) (net.Conn, error) {
	if g.unreachable.Load() && g.down.Load() == int64(edge) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}
