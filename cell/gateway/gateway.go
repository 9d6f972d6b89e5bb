// Package gateway owns client sessions in a cell: it knows who is connected
// through which edge, follows the channels they are in, and gives every session
// each change of them once, in order. It holds no state that a restart would
// lose: edges resume their sessions by cursors.
//
// Invariants, which the tests name:
//
//	G1 A session gets the changes of a channel from its cursor on, each once, in
//	   order of rev; between catch-up and live nothing is lost or doubled. A
//	   follower goes on only by rev + 1; a jump is repaired from the log.
//	G2 Nothing of a channel after the rev at which a user left it reaches that user.
//	G3 A lost event, beacon or notice about a list of channels is found by beacons,
//	   urevs or Lost, and repaired. Typing and presence may be lost; a read state
//	   comes again with the next one.
//	G4 Live events wait for no edge: a link that doesn't take them is closed. Catch-up
//	   waits while much is pending on its lane.
//
// Lock order: a turn on a link's lane, then a follower's mu, then the gateway's, then a user's, then a
// session's, then a peer's. The followers and presence are locked alone.
package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/presence"
	"parley/cell/router"
	"parley/internal/failpoint"
	"parley/internal/link"
	"parley/internal/network"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// Config is a gateway's settings. Zero fields take the defaults in brackets.
type Config struct {
	ID          topology.GatewayID
	Cell        topology.CellID
	Region      topology.RegionID
	Incarnation topology.Incarnation
	Listen      string // host:port for links, UDP; port 0 takes any
	ResetKey    *link.ResetKey
	Net         network.Network

	SessionsMax int           // more are refused [100,000]; each costs some 4 KB and 1 KB per channel
	TurnsMax    int           // of those, how many work at the same moment: see turn [no bound]
	URevEvery   time.Duration // pause between two looks at all users' urevs [10 s]
	SilenceMax  time.Duration // a shard without a beacon for this long is asked [3 s]
	// RouterSilence: without any beacon for this long all shards are asked; less than
	// two beacons' pace asks for nothing, more is what an event may be late [2 s].
	RouterSilence time.Duration
	OfflineGrace  time.Duration // a user without sessions counts as present this long [5 s]
	DrainAfter    time.Duration // how long edges may take to leave in a Drain [5 s]
	BeaconGrace   time.Duration // an event may come this much after a beacon that names its rev [200 ms]
	// LeaveGrace is how long a session may stay in a channel that its user has left by the
	// directory, but not yet by the channel's log: what comes meanwhile is from before the
	// leaving. It is as long as the directory's answers may be old elsewhere [2 s].
	LeaveGrace   time.Duration
	CatchUpBytes int // memory for pages of the log that sessions share [32 MiB]
}

func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (c Config) withDefaults() Config {
	setDefault(&c.SessionsMax, 100_000)
	setDefault(&c.URevEvery, 10*time.Second)
	setDefault(&c.SilenceMax, 3*time.Second)
	setDefault(&c.RouterSilence, 2*time.Second)
	setDefault(&c.OfflineGrace, 5*time.Second)
	setDefault(&c.DrainAfter, 5*time.Second)
	setDefault(&c.BeaconGrace, 200*time.Millisecond)
	setDefault(&c.LeaveGrace, 2*time.Second)
	setDefault(&c.CatchUpBytes, 32<<20)
	return c
}

const (
	heartbeatInterval = 10 * time.Second // how often clients are to ping
	openingMax        = 256              // sessions that are opened side by side; more wait
	postsMax          = 64               // unanswered posts of one session; more are refused
	requestTimeout    = 8 * time.Second  // one request of a session
	pollInterval      = 2 * time.Second  // pause between two questions to a silent shard; each costs one per 500 channels followed
	followerIdleTTL   = 30 * time.Second // a channel nobody follows any more is kept this long
)

// Directory is what a gateway asks the cell's directory. ChannelsOf, URevs and
// UserChanges must not be from a cache, since they decide what a user gets (G2), but
// for the time when the directory's engine is away: what has changed before that is
// not in the answers, and nothing can change meanwhile.
type Directory interface { //nolint:interfacebloat // what is asked of it, each once
	Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Serving(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Settled(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	User(ctx context.Context, p topology.Place, u topology.UserID) (directory.User, error)
	ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
	LatelyChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
	MemberCount(ctx context.Context, p topology.Place, ch topology.ChannelID) (int, error)
	Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (directory.Channel, error)
	URevs(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]topology.URev, error)
	ListOf(ctx context.Context, p topology.Place, u topology.UserID) (topology.URev, []directory.Membership, error)
	Foresee(ctx context.Context, p topology.Place, us []topology.UserID) ([]topology.ChannelID, error)
	UserChanges(ctx context.Context, p topology.Place, u topology.UserID, after topology.URev, limit int) ([]directory.UserChange, error)
	Standings(ctx context.Context, p topology.Place) ([]directory.User, error)
	OnStanding(do func(p topology.Place, u topology.UserID)) (stop func())
}

// Unread derives read states; see package unread.
type Unread interface {
	MarkRead(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID, m topology.MessageID) (chat.ReadState, error)
	State(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID) (chat.ReadState, error)
	All(ctx context.Context, p topology.Place, u topology.UserID) ([]chat.ReadState, error)
}

// Deps is what a gateway works on.
type Deps struct {
	TLS       *tls.Config // accepts role edge
	Directory Directory
	Servers   channel.Servers
	Bus       router.Bus
	Unread    Unread
	Presence  presence.Store
	Now       func() time.Time
	Log       *slog.Logger
	Metrics   prometheus.Registerer // nil = none
	Tracer    *tracing.Tracer       // nil = nothing is traced
}

// Gateway is one gateway. New, then Run once; Drain before Run's ctx ends.
type Gateway struct {
	cfg          Config
	deps         Deps
	log          *slog.Logger
	metrics      *metrics
	links        *link.Server
	openSem      chan struct{} // a slot per session or channel that is being opened
	timeSliceSem chan struct{} // a slot per session that works on its opening; nil = no bound
	logReadSem   chan struct{} // a slot per read of the log
	readStateSem chan struct{} // a slot per resumed session whose read state is read

	ctx        context.Context //nolint:containedctx // Run's, for work that frames start
	bus        router.Attachment
	wg         sync.WaitGroup
	workers    workerPool
	deliveries deliveryCounts
	burst      reconnectBurst

	mu            sync.Mutex
	peers         map[*peer]struct{}
	users         map[topology.UserID][]*user  // of one id several only after a return to this cell
	sessionCounts map[topology.WorkspaceID]int // sessions of users
	needsResync   map[*user]struct{}           // to be looked at again
	sessions      int
	draining      bool
	stopped       bool          // no more work is started
	sessionClosed chan struct{} // closed and renewed when a session ends

	followers     followers
	headQueue     headQueue
	pages         pageCache
	beacons       beaconTracker
	presence      presenceState
	comparing     atomic.Bool
	statusVersion atomic.Uint64 // changes of anybody's
	postsInFlight atomic.Int64  // posts of all links that are not answered yet
	deadlines     sharedDeadline
}

// New checks its arguments; it touches nothing.
func New(cfg Config, deps Deps) (*Gateway, error) {
	cfg = cfg.withDefaults()
	var errs []error
	check := func(ok bool, field, msg string) {
		if !ok {
			errs = append(errs, problem.Field(field, "%s", msg))
		}
	}
	check(cfg.ID != "", "id", "is empty")
	check(cfg.Cell != "", "cell", "is empty")
	check(deps.Directory != nil && deps.Servers != nil && deps.Bus != nil && deps.Unread != nil && deps.Presence != nil, "deps", "one is missing")
	if deps.Log == nil {
		deps.Log = slog.New(slog.DiscardHandler)
	}
	if deps.Now == nil {
		deps.Now = time.Now
	}
	g := &Gateway{
		cfg: cfg, deps: deps, log: deps.Log.With("gateway", string(cfg.ID)),
		openSem: make(chan struct{}, openingMax), logReadSem: make(chan struct{}, logReadConcurrency), readStateSem: make(chan struct{}, readStateConcurrency),
		peers: map[*peer]struct{}{}, users: map[topology.UserID][]*user{}, sessionCounts: map[topology.WorkspaceID]int{}, needsResync: map[*user]struct{}{},
		sessionClosed: make(chan struct{}), workers: workerPool{tasks: make(chan func(context.Context))},
	}
	if cfg.TurnsMax > 0 {
		g.timeSliceSem = make(chan struct{}, cfg.TurnsMax)
	}
	g.pages.init(cfg.CatchUpBytes)
	g.presence.init()
	var err, metricsErr error
	g.metrics, metricsErr = newMetrics(deps.Metrics)
	g.links, err = link.NewServer(link.ServerConfig{
		Addr: cfg.Listen, TLS: deps.TLS, Accept: g.accept, Log: g.log, ResetKey: cfg.ResetKey, Net: cfg.Net,
	})
	return g, errors.Join(append(errs, err, metricsErr)...)
}

// LinkAddr is where edges connect, with the port that was got. It waits until Run
// has bound it.
func (g *Gateway) LinkAddr() string { return g.links.Addr() }

// Run serves links until ctx ends, then closes them and waits for all work.
func (g *Gateway) Run(ctx context.Context, ready func()) error {
	workCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	g.ctx = workCtx
	g.bus = g.deps.Bus.Attach(receiver{g})
	g.bus.Follow(router.BeaconTopic)
	g.bus.Follow(router.MovesTopic)
	g.bus.Follow(router.ArrivalsTopic)
	g.beacons.start(g.deps.Now())
	defer g.deps.Directory.OnStanding(g.onAccountStatusChange)()
	g.spawn(g.maintenanceLoop)
	g.spawn(g.presenceLoop)
	err := g.links.Run(ctx, ready)
	g.mu.Lock()
	g.stopped = true
	g.mu.Unlock()
	cancel()
	g.wg.Wait()
	g.bus.Close()
	if failpoint.Crashed(ctx) {
		return err
	}
	leaveCtx, done := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer done()
	if err := g.deps.Presence.Leave(leaveCtx, g.cfg.ID); err != nil {
		g.log.Warn("presence lease not ended", "err", err)
	}
	return err
}

// spawn runs work that ends with Run. After Run's end it does nothing.
func (g *Gateway) spawn(do func(ctx context.Context)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return
	}
	g.wg.Go(func() { do(g.ctx) })
}

// Drain asks the edges to take their sessions elsewhere and returns when they
// have, or ctx or the time they were given ends. From then on no session is
// opened. The gateway's entry in the registry should be gone first.
func (g *Gateway) Drain(ctx context.Context) error {
	g.mu.Lock()
	g.draining = true
	g.mu.Unlock()
	for _, p := range g.allPeers() {
		p.sendDraining()
	}
	t := time.NewTimer(g.cfg.DrainAfter)
	defer t.Stop()
	for {
		g.mu.Lock()
		n, closed := g.sessions, g.sessionClosed
		g.mu.Unlock()
		if n == 0 {
			return nil
		}
		select {
		case <-closed:
		case <-t.C:
			return problem.New(problem.Unavailable, "%d sessions did not leave in time", n)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Busiest are the workspaces with most sessions here, and how many those are.
func (g *Gateway) Busiest(limit int) map[topology.WorkspaceID]int {
	g.mu.Lock()
	all := maps.Clone(g.sessionCounts)
	g.mu.Unlock()
	by := slices.SortedFunc(maps.Keys(all), func(a, b topology.WorkspaceID) int { return all[b] - all[a] })
	for _, ws := range by[min(limit, len(by)):] {
		delete(all, ws)
	}
	return all
}

// Told is how many changes sessions have been told of in each workspace since this was asked last: a
// message counts once for each of its readers.
func (g *Gateway) Told() map[topology.WorkspaceID]int64 { return g.deliveries.drain() }

// Connections is how many sessions are served now.
func (g *Gateway) Connections() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sessions
}

// Frames is how many events were sent to groups since the gateway was made.
//
//nolint:ireturn // as Prometheus has it
func (g *Gateway) Frames() prometheus.Counter { return g.metrics.frames }

// accept takes an edge's link. Links of the same edge's former runs are dead.
//
//nolint:ireturn // link asks for its Handler
func (g *Gateway) accept(h frame.Hello, id pki.Identity) (frame.Welcome, link.Handler, error) {
	if id.Name != string(h.Edge) || id.Region != h.Region { // its next run ends the links of this one
		return frame.Welcome{}, nil, problem.New(problem.Denied, "the edge calls itself %s of %s, its certificate is of %s of %s", h.Edge, h.Region, id.Name, id.Region)
	}
	p := newPeer(g, h)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return frame.Welcome{}, nil, problem.New(problem.Unavailable, "the gateway stops")
	}
	for old := range g.peers {
		if old.edge == p.edge && old.incarnation < p.incarnation {
			old.close(problem.New(problem.Conflict, "a later run of the edge has connected"))
		}
	}
	return frame.Welcome{Gateway: g.cfg.ID, Cell: g.cfg.Cell, Incarnation: g.cfg.Incarnation}, p, nil
}

// addPeer notes a link that works.
func (g *Gateway) addPeer(p *peer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peers[p] = struct{}{}
}

func (g *Gateway) allPeers() []*peer {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make([]*peer, 0, len(g.peers))
	for p := range g.peers {
		out = append(out, p)
	}
	return out
}

// flush puts everything on its way that was queued on any link.
func (g *Gateway) flush() {
	for _, p := range g.allPeers() {
		p.flush()
	}
}

// tickInterval is the pace of what is looked at from time to time.
const tickInterval = time.Second

func (g *Gateway) maintenanceLoop(ctx context.Context) {
	t := time.NewTicker(tickInterval)
	defer t.Stop()
	lastCheck := g.deps.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		now := g.deps.Now()
		g.pollSilentShards(now)
		g.dropIdleFollowers(now)
		g.resyncUsers()
		if now.Sub(lastCheck) >= g.cfg.URevEvery {
			lastCheck = now
			g.spawn(g.compareURevs)
			g.spawn(g.announceAllMoves)
		}
	}
}

func (g *Gateway) isDraining() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.draining
}
