package api

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	socketPath = "/slack/socket"
	// openTimeout limits the time from a socket's request to its upgrade.
	openTimeout = 15 * time.Second
)

// socketMode serves Socket Mode. It has one app for each bot with sockets on this edge, and for each
// HTTP app whose lease the edge has.
type socketMode struct {
	adapter      *Adapter
	metrics      *socketMetrics
	claimWarning rate.Sometimes

	mu        sync.Mutex
	apps      map[topology.UserID]*app
	claiming  map[topology.UserID]bool // HTTP apps with a claim in progress
	stopped   bool
	evacuated bool
	running   sync.WaitGroup
}

func newSocketMode(a *Adapter, r prometheus.Registerer) *socketMode {
	return &socketMode{
		adapter: a, metrics: newSocketMetrics(r), claimWarning: rate.Sometimes{Interval: time.Minute},
		apps: map[topology.UserID]*app{}, claiming: map[topology.UserID]bool{},
	}
}

func (m *socketMode) route(mux *http.ServeMux) {
	mux.HandleFunc("GET "+socketPath, m.serveSocket)
	mux.HandleFunc("POST "+responsePath+"{token}", m.serveResponse)
	mux.HandleFunc("POST "+actionResponsePath+"{token}", m.serveResponse)
}

// connectionsOpen returns a single-use URL that any edge accepts.
func (m *socketMode) connectionsOpen(ctx context.Context, r *request) (object, error) {
	t := cellapi.SocketTicket{Secret: rand.Text(), App: cellapi.SocketApp{Bot: r.BotIdentity, BaseURL: r.baseURL}}
	err := m.adapter.edge.CallCell(ctx, r.Workspace.ID, cellapi.PathSocketTicket, t, nil)
	if problem.Is(err, problem.Unknown) { // an unused ticket has no effect, so the client can retry
		err = problem.Wrap(err, problem.Unavailable, "the workspace is not responding; try again")
	}
	if err != nil {
		return nil, rename(err, problem.Conflict, reasonTooManySockets)
	}
	query := url.Values{"ticket": {string(r.Workspace.ID) + "." + t.Secret}, "app_id": {appID(r.User)}}
	return object{"url": "ws" + strings.TrimPrefix(r.baseURL, "http") + socketPath + "?" + query.Encode()}, nil
}

func (m *socketMode) serveSocket(w http.ResponseWriter, r *http.Request) {
	s, err := m.admit(r)
	if err != nil {
		problem.Write(w, err)
		return
	}
	defer s.app.remove(s)
	upgrader := websocket.Upgrader{
		HandshakeTimeout: socketWriteTimeout,
		// The URL is the only credential, so the origin does not matter. slack-go claims api.slack.com.
		CheckOrigin: func(*http.Request) bool { return true },
	}
	ws, err := upgrader.Upgrade(unwrapWriter(w), r, nil)
	if err != nil {
		return // Upgrade has responded
	}
	m.metrics.sockets.Inc()
	defer m.metrics.sockets.Dec()
	s.serve(ws)
}

// unwrapWriter returns net/http's own writer, which can hand over its connection.
func unwrapWriter(w http.ResponseWriter) http.ResponseWriter {
	for {
		outer, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return w
		}
		w = outer.Unwrap()
	}
}

// admit redeems a request's ticket and adds a socket to the bot's app. It returns when the bot can no
// longer miss an event, because clients report success as soon as the upgrade completes.
func (m *socketMode) admit(r *http.Request) (*botSocket, error) {
	edge := m.adapter.edge
	if !websocket.IsWebSocketUpgrade(r) {
		return nil, problem.Field("Upgrade", "%s is a WebSocket endpoint; a proxy in front of it must forward Upgrade: websocket", socketPath)
	}
	if edge.Draining() {
		return nil, errDraining()
	}
	ctx, cancel := context.WithTimeout(r.Context(), openTimeout)
	defer cancel()
	ws, secret, _ := strings.Cut(r.URL.Query().Get("ticket"), ".")
	var grant cellapi.SocketGrant
	open := cellapi.SocketOpen{Secret: secret, Socket: rand.Text(), Edge: edge.ID()}
	if err := edge.CallCellFor(r.WithContext(ctx), topology.WorkspaceID(ws), cellapi.PathSocketOpen, open, &grant); err != nil {
		return nil, err
	}
	s, err := m.addSocket(grant)
	if err != nil {
		return nil, err
	}
	select {
	case <-s.app.ready:
		return s, nil
	case <-s.closing:
	case <-ctx.Done():
	}
	s.app.remove(s)
	return nil, &problem.Error{Kind: problem.Unavailable, Msg: "cannot subscribe to the bot's events; open a new socket", RetryAfter: time.Second}
}

func errDraining() error {
	return &problem.Error{Kind: problem.Unavailable, Msg: "this edge is shutting down; open a new socket", RetryAfter: time.Second}
}

// addSocket adds a socket to the bot's app. It starts a new app if there is none that is running with
// the grant's credentials.
func (m *socketMode) addSocket(grant cellapi.SocketGrant) (*botSocket, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return nil, errDraining()
	}
	id := grant.App.Bot
	previous := m.apps[id.User]
	if previous != nil && previous.bot.Issued >= id.Issued {
		if previous.bot.Issued > id.Issued {
			return nil, problem.New(problem.Unauthentic, "the bot's tokens or scopes have changed; open a new socket")
		}
		if s, err := previous.add(grant.Elsewhere); s != nil || err != nil {
			return s, err
		}
	}
	a, err := newApp(m, grant.App)
	if err != nil {
		return nil, err
	}
	s, err := a.add(grant.Elsewhere)
	if err != nil {
		return nil, err
	}
	m.apps[id.User] = a
	m.running.Go(func() { m.runApp(a, previous) })
	return s, nil
}

func (m *socketMode) runApp(a, previous *app) {
	if previous != nil { // both would hold the lease under the edge's ID
		previous.stop(reasonDisabled)
		<-previous.released
	}
	a.run()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.apps[a.bot.User] == a {
		delete(m.apps, a.bot.User)
	}
}

// Drain hands the bots over to other edges: it waits briefly for outstanding acknowledgements, stores
// each bot's progress, and asks the bots to reconnect. It returns when their sockets are closed or ctx
// is done. The adapter accepts no sockets afterwards.
func (a *Adapter) Drain(ctx context.Context) {
	m := a.sockets
	m.mu.Lock()
	m.stopped = true
	m.stopApps()
	m.mu.Unlock()
	done := make(chan struct{})
	go func() {
		m.running.Wait()
		close(done)
	}()
	_ = sleep.Until(ctx, done)
}

// SetEvacuated with true asks the bots to reconnect, as Drain does, and leaves the apps with request URLs to other edges until
// a call with false. The adapter still accepts sockets, because a bot may have no other edge.
func (a *Adapter) SetEvacuated(evacuated bool) {
	m := a.sockets
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.evacuated = evacuated; evacuated {
		m.stopApps()
	}
}

// stopApps hands the running apps over. The caller must hold m.mu.
func (m *socketMode) stopApps() {
	for _, running := range m.apps {
		running.stop(reasonRefresh)
	}
}

// Close is like Drain, but always waits until all sockets are closed, which takes a few seconds at
// most. The edge must still be able to reach its cells.
func (a *Adapter) Close() { a.Drain(context.Background()) }

type socketMetrics struct {
	sockets  prometheus.Gauge
	events   *prometheus.CounterVec
	commands *prometheus.CounterVec
	resets   prometheus.Counter
	httpApps prometheus.Gauge
	requests *prometheus.CounterVec
}

func newSocketMetrics(r prometheus.Registerer) *socketMetrics {
	m := &socketMetrics{
		sockets: prometheus.NewGauge(prometheus.GaugeOpts{Name: "parley_edge_slack_sockets", Help: "Open Socket Mode connections."}),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_edge_slack_events_total", Help: "Events for bots and apps by result: sent, retried, acknowledged, abandoned (never acknowledged), expired (too old to send) or deleted (with their message, or with the access to their channel).",
		}, []string{"result"}),
		commands: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_edge_slack_commands_total", Help: "Slash commands and interactions by result: sent or acknowledged.",
		}, []string{"result"}),
		resets: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "parley_edge_slack_resets_total", Help: "Channels in which a bot's events were skipped because they could no longer be replayed.",
		}),
		httpApps: prometheus.NewGauge(prometheus.GaugeOpts{Name: "parley_edge_slack_http_apps", Help: "Apps with request URLs that this edge delivers to."}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "parley_edge_slack_http_requests_total", Help: "Requests to apps' URLs by kind (event, command, interaction or verification) and result (ok or Slack's retry reason).",
		}, []string{"kind", "result"}),
	}
	if r != nil {
		for _, c := range []prometheus.Collector{m.sockets, m.events, m.commands, m.resets, m.httpApps, m.requests} {
			_ = r.Register(c) // a second edge in the same process does not export its metrics
		}
	}
	return m
}
