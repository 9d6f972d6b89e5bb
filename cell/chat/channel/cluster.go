package channel

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// ownerWaitTimeout limits how long a request waits for shard owners in total. A takeover takes about a
// second, so a much longer wait indicates an outage and the caller should retry later.
const ownerWaitTimeout = 30 * time.Second

// wakeInterval is how often a request that is waiting for an owner prompts the servers to reconcile
// shard ownership. It is also how long callers avoid an owner that has refused a request.
const wakeInterval = 250 * time.Millisecond

// ClusterConfig configures a Cluster.
type ClusterConfig struct {
	Cell   topology.CellID
	Logger *slog.Logger
}

// Cluster implements Servers on top of all channel servers in a cell. Its table of shard owners is
// only a hint: a server that receives a misrouted request returns NotOwner.
type Cluster struct {
	rewinds    sync.Map      // topology.ChannelRef to the last topology.Rev to keep, during Rewind
	recoveries chan struct{} // semaphore of the servers in this process; see maxRecoveries

	log      *slog.Logger
	outdated [LevelCurrent]atomic.Int64 // open connections to or from processes of earlier releases, by level

	mu      sync.Mutex
	servers map[topology.ServerID]Peer
	owners  [topology.Shards]shardOwner
	changed signal
}

// shardOwner records the server that acquired a shard and its fencing token.
type shardOwner struct {
	token topology.Token
	id    topology.ServerID  // empty after the server releases the shard or becomes unreachable
	calls map[*call]struct{} // in-flight calls to this owner

	suspendedUntil time.Time // see recordRefused
}

// call is an in-flight request to a shard owner. It is canceled when another server acquires the
// shard, because a hung owner might never respond.
type call struct {
	cancel     context.CancelFunc
	superseded bool // another server acquired the shard; guarded by Cluster.mu
}

// pingResult is a server's response to a ping.
type pingResult struct {
	Status
	ok bool
}

// NewCluster returns a Cluster with no servers.
func NewCluster(cfg ClusterConfig) *Cluster {
	log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Cluster{log: log.With("cell", cfg.Cell), servers: map[topology.ServerID]Peer{}, recoveries: make(chan struct{}, maxRecoveries)}
}

// Add registers a server of this process with the cluster, replacing any server with the same ID,
// and makes the cluster its set of peers. It may be called before or while the server runs.
func (c *Cluster) Add(s *Server) {
	s.peers.Store(c)
	c.mu.Lock()
	if old := c.servers[s.ID()]; old != nil && old != Peer(s) {
		c.clearOwner(s.ID())
	}
	c.servers[s.ID()] = s
	c.mu.Unlock()
	for i := range s.held {
		if sh := s.held[i].Load(); sh != nil {
			c.recordAcquired(sh.id, sh.token, s.ID())
			if s.held[i].Load() != sh { // released concurrently, possibly before recordAcquired ran
				c.recordReleased(sh.id, sh.token)
			}
		}
	}
	c.wakeAll()
}

// Remove deregisters a server.
func (c *Cluster) Remove(id topology.ServerID) {
	c.mu.Lock()
	delete(c.servers, id)
	c.clearOwner(id)
	c.mu.Unlock()
	c.wakeAll()
}

// clearOwner removes a server from the table of shard owners. The caller must hold mu.
func (c *Cluster) clearOwner(id topology.ServerID) {
	for i := range c.owners {
		if c.owners[i].id == id {
			c.owners[i].id = ""
		}
	}
}

// all returns a snapshot of the registered servers.
func (c *Cluster) all() []Peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.AppendSeq(make([]Peer, 0, len(c.servers)), maps.Values(c.servers))
}

func (c *Cluster) wakeAll() {
	for _, s := range c.all() {
		s.Wake()
	}
}

// pingTimeout limits a ping. A server in the same cell that takes longer is treated as hung and is
// assigned no shards.
const pingTimeout = time.Second

// ping pings all registered servers concurrently.
func (c *Cluster) ping(ctx context.Context) map[topology.ServerID]pingResult {
	type response struct {
		id topology.ServerID
		pingResult
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	all := c.all()
	responses := make(chan response, len(all)) // buffered so that late responses do not block
	for _, s := range all {
		go func() {
			st, err := s.Ping(ctx)
			responses <- response{s.ID(), pingResult{Status: st, ok: err == nil}}
		}()
	}
	out := make(map[topology.ServerID]pingResult, len(all))
	for range all {
		select {
		case a := <-responses:
			out[a.id] = a.pingResult
		case <-ctx.Done():
			for _, s := range all {
				if _, ok := out[s.ID()]; !ok {
					out[s.ID()] = pingResult{}
				}
			}
			return out
		}
	}
	return out
}

// free notifies a server that a peer has handed shards over to it.
func (c *Cluster) free(ctx context.Context, to topology.ServerID, shards map[topology.Shard]topology.Token) {
	c.mu.Lock()
	s := c.servers[to]
	c.mu.Unlock()
	if s != nil {
		s.Free(ctx, shards)
	}
}

// recordAcquired records a shard's new owner if its token is higher than the known one.
func (c *Cluster) recordAcquired(id topology.Shard, t topology.Token, by topology.ServerID) {
	c.mu.Lock()
	if t > c.owners[id].token {
		c.setOwner(id, t, by)
	}
	c.mu.Unlock()
	c.changed.fire()
}

// setOwner records a shard's new owner and cancels in-flight calls to the previous one. The caller
// must hold mu.
func (c *Cluster) setOwner(id topology.Shard, t topology.Token, by topology.ServerID) {
	for inFlight := range c.owners[id].calls {
		inFlight.superseded = true
		inFlight.cancel()
	}
	c.owners[id] = shardOwner{token: t, id: by}
}

// trackCall registers an in-flight call to the shard owner with token t. The caller must call end
// exactly once; it reports whether the owner was replaced.
func (c *Cluster) trackCall(ctx context.Context, id topology.Shard, t topology.Token) (_ context.Context, end func() (superseded bool)) {
	ctx, cancel := context.WithCancel(ctx)
	inFlight := &call{cancel: cancel}
	c.mu.Lock()
	o := &c.owners[id]
	if o.token != t { // the owner has already changed
		inFlight.superseded = true
		cancel()
	} else {
		if o.calls == nil {
			o.calls = map[*call]struct{}{}
		}
		o.calls[inFlight] = struct{}{}
	}
	c.mu.Unlock()
	return ctx, func() bool {
		cancel()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.owners[id].calls, inFlight)
		return inFlight.superseded
	}
}

// recordReleased records that the owner with token t has released the shard.
func (c *Cluster) recordReleased(id topology.Shard, t topology.Token) {
	c.mu.Lock()
	if c.owners[id].token == t {
		c.owners[id].id = ""
	}
	c.mu.Unlock()
	c.changed.fire()
}

// recordRefused suspends calls to the owner with token t for wakeInterval, because it has refused one.
// The owner is not forgotten: the refusal may come from a connection that has since been replaced,
// and an owner reports its shards only when they change.
func (c *Cluster) recordRefused(id topology.Shard, t topology.Token) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := &c.owners[id]; o.token == t && !now.Before(o.suspendedUntil) {
		o.suspendedUntil = now.Add(wakeInterval)
	}
}

// owner returns the last known owner of a shard and its fencing token, or nil if it is suspended.
//
//nolint:ireturn // the peer may be local or remote
func (c *Cluster) owner(id topology.Shard) (Peer, topology.Token) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := &c.owners[id]
	if !o.suspendedUntil.IsZero() {
		if time.Now().Before(o.suspendedUntil) {
			return nil, o.token
		}
		o.suspendedUntil = time.Time{}
	}
	return c.servers[o.id], o.token
}

// awaitOwner returns the owner of a shard. If there is none, it waits until ctx is done or
// waited, which adds up the waits of one request, reaches ownerWaitTimeout.
//
//nolint:ireturn // the peer may be local or remote
func (c *Cluster) awaitOwner(ctx context.Context, id topology.Shard, waited *time.Duration) (Peer, topology.Token, error) {
	if s, t := c.owner(id); s != nil {
		return s, t, nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, ownerWaitTimeout-*waited)
	defer cancel()
	defer func() { *waited += time.Since(began) }()
	remind := time.NewTicker(wakeInterval)
	defer remind.Stop()
	c.wakeAll()
	for {
		changed := c.changed.next()
		if s, t := c.owner(id); s != nil {
			return s, t, nil
		}
		select {
		case <-changed:
		case <-remind.C:
			c.wakeAll()
		case <-ctx.Done():
			return nil, 0, &problem.Error{
				Kind: problem.Unavailable, Msg: "no channel server is currently available for this channel; try again",
				RetryAfter: time.Second, Cause: ctx.Err(),
			}
		}
	}
}

// callOwner calls the owner of a channel, and retries on the next owner if the server does not own
// the shard or is replaced during the call. If idempotent is true, it also retries calls whose
// outcome is unknown. After an unknown outcome, a rejected retry does not prove that the request
// was not applied.
func callOwner[T any](ctx context.Context, c *Cluster, ch topology.ChannelRef, idempotent bool, call func(context.Context, Peer) (T, error)) (T, error) {
	return retryOwner(ctx, c, ch, idempotent, nil, call)
}

// retryOwner is callOwner after an attempt whose outcome is unknown, unless that error is nil.
func retryOwner[T any](
	ctx context.Context, c *Cluster, ch topology.ChannelRef, idempotent bool, unknown error, call func(context.Context, Peer) (T, error),
) (T, error) {
	var waited time.Duration
	for {
		var v T
		var superseded bool
		s, token, err := c.awaitOwner(ctx, ch.Shard(), &waited)
		if err == nil {
			callCtx, end := c.trackCall(ctx, ch.Shard(), token)
			v, err = call(callCtx, s)
			superseded = end() && ctx.Err() == nil
		}
		switch kind := problem.KindOf(err); {
		case err == nil:
			return v, nil
		case kind == problem.NotOwner, kind == problem.Fenced:
			c.recordRefused(ch.Shard(), token)
		case superseded && kind == problem.Unavailable: // the previous owner never started the request
		case kind == problem.Unknown && idempotent && ctx.Err() == nil:
			unknown = err
		case unknown != nil && kind != problem.Conflict && kind != problem.Moved: // after a move, the target cell deduplicates by key
			return v, problem.Wrap(err, problem.Unknown, "%s", problem.Show(unknown))
		default:
			return v, err
		}
	}
}
