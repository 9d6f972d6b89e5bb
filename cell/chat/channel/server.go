package channel

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/job/taskgroup"
	"parley/cell/store/eventlog"
	"parley/cell/store/msglog"
	"parley/cell/store/router"
	"parley/internal/cache"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Server is a channel server. It implements Peer. Its methods accept and return only plain values,
// so that a Cluster can call them over a network.
//
// Lock order: Server.mu, shard.mu, openChannel.mu, commitPipeline.mu, Cluster.mu,
// membershipCache.mu, parking.mu. No lock is held during a call to a store, the directory, the
// standby or the bus.
type Server struct {
	cfg       Config
	deps      Deps
	dir       Directory
	now       func() time.Time
	log       *slog.Logger
	admission *admissionCache
	recent    *recentLog
	quotas    *quotas[topology.WorkspaceID]
	amends    *quotas[workspaceUser]
	metrics   *metrics
	activity  activityCounter
	parking   *parking
	peers     atomic.Pointer[Cluster]

	held             [topology.Shards]atomic.Pointer[shard]
	wake             chan struct{} // triggers ownership reconciliation
	evictNow         chan struct{} // triggers eviction
	ownershipChanged signal        // fired when a shard is acquired or released
	lagReduced       signal        // fired when the history lag may have decreased
	open             atomic.Int64  // open channels
	lookups          cache.Counter // of open channels
	crashed          atomic.Bool   // a drill simulated a crash, so peers are not notified

	recoveries chan struct{} // replaces Cluster.recoveries for a server that runs alone

	deriveBuffers sync.Pool // of *[]change.Change, into which a round copies its changes

	memberLoads      chan memberLoad
	memberPrefetches chan memberLoad // lower priority than memberLoads

	beaconMu  sync.Mutex      // held while publishing beacons; acquired before all other locks
	beaconBuf []router.Beacon // reused between calls to publishBeacons

	mu             sync.Mutex
	group          *runGroup       // nil before Run
	sharedPipeline *commitPipeline // nil if each shard has its own pipeline
	fences         *msglog.Log
	draining       bool
	evacuated      bool
	freed          map[topology.Shard]topology.Token // handed over to this server by a peer
}

// runGroup tracks the goroutines that Run must wait for.
type runGroup struct {
	taskgroup.WaitGroup

	ctx context.Context //nolint:containedctx // Run's context; shared work must not be canceled along with one request
}

// New validates its arguments and returns a Server. It performs no I/O.
func New(cfg Config, deps Deps) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := deps.validate(); err != nil {
		return nil, err
	}
	if deps.Now == nil {
		deps.Now = time.Now
	}
	s := &Server{
		cfg: cfg, deps: deps, dir: deps.Directory, now: deps.Now, log: deps.Logger.With("server", cfg.ID), metrics: newMetrics(cfg.ID),
		admission: newAdmissionCache(deps.Directory, deps.Now), quotas: newQuotas(cfg.PostsPerS, cfg.PostsBurst),
		amends: newAmendQuotas(cfg.AmendsPerS, cfg.AmendsBurst), recent: newRecentLog(cfg.CacheBytes),
		wake: make(chan struct{}, 1), evictNow: make(chan struct{}, 1), recoveries: make(chan struct{}, maxRecoveries),
		freed: map[topology.Shard]topology.Token{}, memberLoads: make(chan memberLoad, memberLoadQueueSize), memberPrefetches: make(chan memberLoad, memberLoadQueueSize),
	}
	s.parking = newParking(s.metrics.parked)
	if deps.Peers != nil {
		s.peers.Store(deps.Peers)
	}
	return s, nil
}

// ID returns the server's ID.
func (s *Server) ID() topology.ServerID { return s.cfg.ID }

// Run acquires and serves shards until ctx is canceled. It then stops immediately, as if killed,
// and other servers take over its shards. Call Drain first for a graceful handover. Run may be
// called only once, and all its goroutines have exited when it returns.
func (s *Server) Run(ctx context.Context, ready func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g := &runGroup{ctx: ctx}
	s.mu.Lock()
	if s.group != nil {
		s.mu.Unlock()
		return problem.New(problem.Internal, "the channel server has already been started")
	}
	s.group, s.fences = g, msglog.NewLog(s.deps.Log, s.cfg.ID)
	if supportsMultiShardWrites(s.deps) {
		s.sharedPipeline = newCommitPipeline(ctx, s, g, true)
		s.sharedPipeline.start()
	}
	s.mu.Unlock()
	if err := s.metrics.register(s.deps.Metrics); err != nil {
		return problem.Wrap(err, problem.Internal, "failed to register channel server metrics")
	}
	defer s.metrics.unregister(s.deps.Metrics)
	if c := s.peers.Load(); c != nil {
		c.Add(s)
	}
	g.Go(func() { s.ownershipLoop(ctx, ready) })
	g.Go(func() { s.beaconLoop(ctx) })
	g.Go(func() { s.maintenanceLoop(ctx) })
	g.Go(func() { s.cleanLoop(ctx) })
	g.Go(func() { s.memberLoadLoop(ctx) })
	<-ctx.Done()
	s.crashed.Store(failpoint.Crashed(ctx))
	s.closeAll()
	g.Close()
	g.Wait()
	s.closeAll() // shards acquired during shutdown
	if c := s.peers.Load(); c != nil && !s.crashed.Load() {
		c.wakeAll()
	}
	return nil
}

// supportsMultiShardWrites reports whether the message store and the event log can both write to
// many shards at the cost of a single write.
func supportsMultiShardWrites(d Deps) bool {
	_, log := d.Log.(msglog.Joiner)
	_, events := d.Events.(eventlog.Joiner)
	return log && events
}

func (s *Server) closeAll() {
	for i := range s.held {
		if sh := s.held[i].Load(); sh != nil {
			sh.close("stopped")
		}
	}
}

// running returns the server's runGroup, or nil if the server is not running.
func (s *Server) running() *runGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.group == nil || s.group.ctx.Err() != nil {
		return nil
	}
	return s.group
}

// Drain hands all shards over to other servers and stops acquiring new ones. Call it once, before
// canceling Run's context. It returns when the last shard has been handed over or ctx is done.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.draining = true
	s.mu.Unlock()
	for {
		changed := s.ownershipChanged.next()
		if s.running() == nil || s.shardCount() == 0 {
			return nil
		}
		s.Wake()
		if err := sleep.Until(ctx, changed); err != nil {
			return problem.Wrap(err, problem.Unavailable, "drain did not finish: the channel server still owns %d shards", s.shardCount())
		}
	}
}

// SetEvacuated makes the server hand its shards over for as long as another server can take them, or ends that.
func (s *Server) SetEvacuated(evacuated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.evacuated != evacuated {
		s.evacuated = evacuated
		s.Wake()
	}
}

// Status is a server's response to Ping.
type Status struct {
	Draining bool // the server is handing over its shards and accepts no new ones
}

// Ping returns the server's status, or an error if it is not running.
func (s *Server) Ping(ctx context.Context) (Status, error) {
	if err := failpoint.At(ctx, failpoint.ChannelPing, string(s.cfg.ID)); err != nil {
		return Status{}, err
	}
	if s.running() == nil {
		return Status{}, problem.New(problem.Unavailable, "the channel server is not running")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return Status{Draining: s.draining || s.evacuated}, nil
}

// Wake asks the server to reconcile shard ownership soon. It does not block.
func (s *Server) Wake() {
	sleep.Wake(s.wake)
}

// Free notifies the server that a peer has stopped writing to the shards under the given fencing
// tokens, so the server can acquire them immediately.
func (s *Server) Free(_ context.Context, shards map[topology.Shard]topology.Token) {
	s.mu.Lock()
	for sh, t := range shards {
		s.freed[sh] = max(s.freed[sh], t)
	}
	s.mu.Unlock()
	s.Wake()
}

// CacheStats describes the cache of open channels.
func (s *Server) CacheStats() cache.Stats { return s.lookups.Stats(s.open.Load(), 0) }

// shardCount returns the number of shards the server owns.
func (s *Server) shardCount() int {
	n := 0
	for i := range s.held {
		if s.held[i].Load() != nil {
			n++
		}
	}
	return n
}

// unemitted returns the number of changes that are in the history store but not yet in the event
// log.
func (s *Server) unemitted() (changes int64) {
	for i := range s.held {
		if sh := s.held[i].Load(); sh != nil {
			changes += sh.unemitted.Load()
		}
	}
	return changes
}

// ownedShard returns the channel's shard, or NotOwner if this server does not own it.
func (s *Server) ownedShard(ch topology.ChannelRef) (*shard, error) {
	if sh := s.held[ch.Shard()].Load(); sh != nil {
		return sh, nil
	}
	return nil, notOwner(ch.Shard())
}

func notOwner(id topology.Shard) error {
	return problem.New(problem.NotOwner, "another channel server owns shard %d", id)
}
