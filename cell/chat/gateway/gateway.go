// Package gateway manages client sessions in a cell. It tracks which users are connected through
// which edges, subscribes to their channels, and delivers every change to each session exactly once
// and in order. A gateway has no durable state: after a restart, edges resume their sessions from
// cursors.
//
// The tests refer to these invariants by number:
//
//	G1 A session receives each change after its cursor exactly once, in rev order,
//	   including across the switch from catch-up to live delivery. A follower advances
//	   only to rev + 1 and repairs gaps from the log.
//	G2 A user receives no changes to a channel after the rev at which the user left it.
//	G3 Lost events, beacons and channel list notices are detected through beacons, urevs
//	   or Lost, and repaired. Typing and presence are best effort. A lost read state is
//	   superseded by the next one.
//	G4 Live events never wait for an edge; a link that cannot keep up is closed.
//	   Catch-up waits while its lane has a large backlog.
//	G5 Revs and urevs carry the workspace's timeline outside the gateway. A cursor of another
//	   timeline results in a reset.
//	G6 A session receives no urev that the workspace's standby has not confirmed.
//
// Lock order: user.readStateMu, a lane's catch-up lock, follower.mu, userRegistry.mu, user.mu,
// session.mu, peer.mu. beaconTracker.mu precedes follower.mu and followerShard.mu. The other types
// acquire no lock of this package while they hold their own, except that pageCache starts a task.
package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/job/pace"
	"parley/cell/store/presence"
	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/internal/admission"
	"parley/internal/auth/pki"
	"parley/internal/cache"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/server/tracing"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/transport/network"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// Config holds a gateway's settings. Zero fields use the defaults shown in brackets.
type Config struct {
	ID          topology.GatewayID
	Cell        topology.CellID
	Region      topology.RegionID
	Incarnation topology.Incarnation
	Listen      string // UDP host:port for links; port 0 selects a free port
	ResetKey    *link.ResetKey
	Net         network.Network
	Liveness    link.Liveness // failure detection on links

	SessionsMax int           // session limit; each uses about 4 KB plus 1 KB per channel [100,000]
	TurnsMax    int           // sessions that may run setup concurrently; see opener [unlimited]
	URevEvery   time.Duration // interval between checks of all users' urevs [10 s]
	SilenceMax  time.Duration // a shard is polled after this long without a beacon [3 s]
	// RouterSilence is how long the gateway waits without any beacon before it polls all shards.
	// Less than two beacon intervals causes needless polls; a larger value increases how late an
	// event can be [2 s].
	RouterSilence time.Duration
	OfflineGrace  time.Duration // how long a user stays present after the last session closes [5 s]
	DrainAfter    time.Duration // how long Drain gives edges to move their sessions [5 s]
	BeaconGrace   time.Duration // how long to wait for an event announced by a beacon before repairing [200 ms]
	// LeaveGrace is how long a session stays subscribed after the directory shows that its user has
	// left the channel, while the channel log does not show it yet. Events delivered in that time
	// precede the leave. It equals the maximum staleness of directory reads elsewhere [2 s].
	LeaveGrace   time.Duration
	CatchUpBytes int // size of the log page cache that sessions share [32 MiB]
	// MarkInterval is the minimum time between a workspace's batches of read marks, unless a batch is full. A longer
	// interval needs fewer writes, and delays the read state on a user's other devices [25 ms].
	MarkInterval time.Duration
}

func (c Config) withDefaults() Config {
	c.SessionsMax = cmp.Or(c.SessionsMax, 100_000)
	c.URevEvery = cmp.Or(c.URevEvery, 10*time.Second)
	c.SilenceMax = cmp.Or(c.SilenceMax, 3*time.Second)
	c.RouterSilence = cmp.Or(c.RouterSilence, 2*time.Second)
	c.OfflineGrace = cmp.Or(c.OfflineGrace, 5*time.Second)
	c.DrainAfter = cmp.Or(c.DrainAfter, 5*time.Second)
	c.BeaconGrace = cmp.Or(c.BeaconGrace, 200*time.Millisecond)
	c.LeaveGrace = cmp.Or(c.LeaveGrace, 2*time.Second)
	c.CatchUpBytes = cmp.Or(c.CatchUpBytes, 32<<20)
	c.MarkInterval = cmp.Or(c.MarkInterval, 25*time.Millisecond)
	return c
}

const (
	heartbeatInterval = 10 * time.Second // how often clients must ping
	postsMax          = 64               // in-flight requests per session; further requests are rejected
	pollInterval      = 2 * time.Second  // for shards without beacons; a poll takes one request per 500 channels
	followerIdleTTL   = 30 * time.Second // how long an unreferenced follower is kept

	requestTimeout = cellapi.GatewayTimeout
)

// Directory is the subset of the cell's directory that a gateway uses. ChannelsOf, URevs and
// UserChanges determine what a user may receive (G2), so their results must never be stale. The
// exception is a database outage: entries that changed before the outage are not served, and
// nothing can change during it.
type Directory interface { //nolint:interfacebloat // lists exactly the methods that the gateway calls
	Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Serving(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Settled(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	User(ctx context.Context, p topology.Place, u topology.UserID) (directory.User, error)
	UsersByID(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]directory.User, error)
	AllChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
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
	OnChange(do func(directory.Invalidation)) (stop func())
	AwaitConfirmed(ctx context.Context, p topology.Place) error
	CheckCurrent(w directory.Workspace) error
	VisibleUsers(ctx context.Context, p topology.Place, guest topology.UserID, us []topology.UserID) (map[topology.UserID]bool, error)
	ModalsVersion(ctx context.Context, p topology.Place, u topology.UserID) (uint64, error)
	PreloadSessions(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]directory.User, []topology.ChannelID, error)
}

// Inbox provides thread states and other per-user state; see package inbox.
type Inbox interface {
	Inbox(ctx context.Context, u readstate.User) (chat.Inbox, error)
	ThreadState(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (chat.ThreadState, error)
}

// Unread derives read states; see package unread.
type Unread interface {
	CheckMark(ctx context.Context, u readstate.User, ch topology.ChannelID, m topology.MessageID) (readstate.Position, error)
	Advance(ctx context.Context, us []readstate.Update) ([]readstate.Position, error)
	State(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID) (chat.ReadState, error)
	All(ctx context.Context, p topology.Place, u topology.UserID) ([]chat.ReadState, error)
}

// Deps holds a gateway's dependencies.
type Deps struct {
	TLS       *tls.Config // must accept the edge role
	Identity  *pki.Bundle // see link.ServerConfig
	Directory Directory
	Servers   channel.Servers
	Bus       router.Bus
	Unread    Unread
	Inbox     Inbox // nil disables inbox and thread_state events
	Presence  presence.Store
	Now       func() time.Time
	Log       *slog.Logger
	Metrics   prometheus.Registerer // nil disables metrics
	Tracer    *tracing.Tracer       // nil disables tracing
	Admission *admission.Controller // nil admits every request
	Pacer     *pace.Pacer           // schedules the process's background work; nil means one of the gateway's own
}

// Gateway serves client sessions to edges. Create it with New and call Run once. For a graceful
// shutdown, call Drain before canceling Run's context.
type Gateway struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	links   *link.Server
	tasks   *taskGroup
	topics  *routerTopics

	peers     *peerSet
	admission *sessionCounter
	users     *userRegistry
	followers *followerSet
	gaps      *gapDetector
	urevs     *urevChecker
	accounts  *accountChecker
	moves     *moveAnnouncer
	emoji     *emojiAnnouncer
	hints     *changeHints
	presence  *presenceService

	receiver *receiver // handles router messages
	peerDeps *peerDeps // handles frames from edges
}

// New validates its arguments and returns a gateway. It performs no I/O.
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
	check(deps.Directory != nil && deps.Servers != nil && deps.Bus != nil && deps.Unread != nil && deps.Presence != nil, "deps", "must include Directory, Servers, Bus, Unread and Presence")
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler))
	if deps.Now == nil {
		deps.Now = time.Now
	}
	if deps.Pacer == nil {
		deps.Pacer = pace.New(nil)
	}
	deps.Log = deps.Log.With("gateway", string(cfg.ID))
	m, metricsErr := newMetrics(deps.Metrics)
	g := newGateway(cfg, deps, m)
	var err error
	g.links, err = link.NewServer(link.ServerConfig{
		Addr: cfg.Listen, TLS: deps.TLS, Accept: g.accept, Log: deps.Log, ResetKey: cfg.ResetKey, Net: cfg.Net, Liveness: cfg.Liveness,
		Identity: deps.Identity,
	})
	return g, errors.Join(append(errs, err, metricsErr)...)
}

// LinkAddr returns the address that edges connect to, including the assigned port. It blocks until
// Run has bound it.
func (g *Gateway) LinkAddr() string { return g.links.Addr() }

// Run serves links until ctx is done, then closes them and waits for all goroutines.
func (g *Gateway) Run(ctx context.Context, ready func()) error {
	g.tasks.Start(ctx)
	g.topics.Attachment = g.deps.Bus.Attach(g.receiver)
	g.topics.Follow(router.BeaconTopic)
	g.topics.Follow(router.MovesTopic)
	g.topics.Follow(router.MembersTopic)
	g.topics.Follow(router.WorkspacesTopic)
	g.topics.Follow(router.ArrivalsTopic)
	g.gaps.beacons.start(g.deps.Now())
	defer g.deps.Directory.OnStanding(g.accounts.onChange)()
	defer g.emoji.watch()()
	g.tasks.Go(g.maintenanceLoop)
	g.tasks.Go(g.presence.run)
	g.tasks.Go(g.presence.watcher.run)
	err := g.links.Run(ctx, ready)
	g.tasks.Stop()
	g.topics.Close()
	if failpoint.Crashed(ctx) {
		return err
	}
	leaveCtx, done := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer done()
	if err := g.deps.Presence.Leave(leaveCtx, g.cfg.ID); err != nil {
		g.deps.Log.Warn("failed to release presence lease", "err", err)
	}
	return err
}

// Drain rejects new sessions and asks the edges to move existing ones to other gateways. It returns
// when no sessions remain, DrainAfter has elapsed or ctx is done. The caller should deregister the
// gateway first.
func (g *Gateway) Drain(ctx context.Context) error {
	g.admission.startDraining()
	for _, p := range g.peers.all() {
		p.sendDraining()
	}
	return g.admission.waitUntilDrained(ctx, g.cfg.DrainAfter)
}

// Busiest returns the session counts of the limit workspaces that have the most sessions on this
// gateway.
func (g *Gateway) Busiest(limit int) map[topology.WorkspaceID]int { return g.users.busiest(limit) }

// DrainDeliveryCounts returns the number of event deliveries per workspace since the previous call. An event
// counts once for each session that received it.
func (g *Gateway) DrainDeliveryCounts() map[topology.WorkspaceID]int64 {
	return g.followers.deliveries.drain()
}

// Connections returns the number of open sessions.
func (g *Gateway) Connections() int { return g.admission.count() }

// CatchUpStats describes the cache of the changes that sessions catch up on.
func (g *Gateway) CatchUpStats() cache.Stats { return g.followers.deps.pages.stats() }

// Frames returns the counter of events sent to groups since the gateway was created.
//
//nolint:ireturn // prometheus.Counter is an interface
func (g *Gateway) Frames() prometheus.Counter { return g.metrics.frames }

// accept admits an edge's link and closes any links from earlier incarnations of that edge.
//
//nolint:ireturn // signature required by link.ServerConfig.Accept
func (g *Gateway) accept(h frame.Hello, id pki.Identity) (frame.Welcome, link.Handler, error) {
	if id.Name != string(h.Edge) || id.Region != h.Region { // an impostor could otherwise close another edge's links
		return frame.Welcome{}, nil, problem.New(problem.Denied, "the edge identifies as %s in region %s, but its certificate is for %s in region %s", h.Edge, h.Region, id.Name, id.Region)
	}
	if g.tasks.Stopped() {
		return frame.Welcome{}, nil, problem.New(problem.Unavailable, "the gateway is shutting down")
	}
	g.peers.closeSuperseded(h.Edge, h.Incarnation)
	return frame.Welcome{Gateway: g.cfg.ID, Cell: g.cfg.Cell, Incarnation: g.cfg.Incarnation}, newPeer(g.peerDeps, h), nil
}

// tickInterval is the interval of periodic maintenance.
const tickInterval = time.Second

func (g *Gateway) maintenanceLoop(ctx context.Context) {
	lastCheck := g.deps.Now()
	for range sleep.Ticks(ctx, tickInterval) {
		now := g.deps.Now()
		g.gaps.pollSilentShards(now)
		g.followers.dropIdle(now)
		g.users.runResyncs()
		g.emoji.announce()
		g.hints.expire(now)
		if now.Sub(lastCheck) >= g.cfg.URevEvery {
			lastCheck = now
			g.tasks.Go(g.urevs.compareAll)
			g.tasks.Go(g.moves.announceAll)
		}
	}
}
