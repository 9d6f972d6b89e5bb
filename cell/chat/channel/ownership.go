package channel

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/cell/store/msglog"
	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	// wakeDebounce is the delay between a wake-up and the next read of the fence rows, so that many
	// requests waiting for an owner share one read.
	wakeDebounce = 5 * time.Millisecond
	// reconcileTimeout limits one reconciliation pass, including shard acquisition.
	reconcileTimeout = 10 * time.Second
)

// ownershipLoop reconciles the shards the server owns with those it should own, until ctx is
// canceled.
func (s *Server) ownershipLoop(ctx context.Context, ready func()) {
	tick := time.NewTicker(s.cfg.OwnershipEvery)
	defer tick.Stop()
	o := &reconcileState{wanted: map[topology.Shard]time.Time{}}
	for {
		if err := s.reconcile(ctx, o); err == nil {
			if ready != nil {
				ready()
				ready = nil
			}
		} else if ctx.Err() == nil {
			s.log.Warn("failed to reconcile shard ownership; retrying", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-s.wake:
			if sleep.For(ctx, wakeDebounce) != nil {
				return
			}
		}
	}
}

// reconcileState is the state carried from one reconciliation pass to the next.
type reconcileState struct {
	wanted     map[topology.Shard]time.Time // when this server began waiting for a live owner's handover
	candidates []topology.ServerID          // the servers from which owners was computed
	owners     [topology.Shards]topology.ServerID
}

// setCandidates recomputes the shard assignment if the set of candidate servers has changed, which
// is rare.
func (o *reconcileState) setCandidates(candidates []topology.ServerID) {
	slices.Sort(candidates)
	if slices.Equal(o.candidates, candidates) {
		return
	}
	o.candidates = candidates
	for id := range topology.Shard(topology.Shards) {
		o.owners[id], _ = AssignedOwner(id, candidates)
	}
}

// reconcile runs one pass: it releases shards that other servers have taken over, acquires those
// assigned to this server, and hands over those assigned to others.
func (s *Server) reconcile(ctx context.Context, o *reconcileState) error {
	ctx, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	if err := failpoint.At(ctx, failpoint.ChannelLook, string(s.cfg.ID)); err != nil {
		return err
	}
	fences, err := s.readFences(ctx)
	if err != nil {
		return err
	}
	alive, candidates := s.liveServers(ctx)
	o.setCandidates(candidates)
	acquire, transfers := s.planOwnership(fences, alive, o)
	err = s.acquireShards(ctx, acquire)
	s.handOver(ctx, transfers)
	s.metrics.held.Set(float64(s.shardCount()))
	return err
}

// readFences reads all fence rows and releases the shards that other servers have taken over. For
// the remaining shards, it records that ownership was confirmed as of the start of the read.
func (s *Server) readFences(ctx context.Context) (*[topology.Shards]msglog.Fence, error) {
	began := time.Now()
	rows, err := s.fences.Fences(ctx)
	if err != nil {
		return nil, err
	}
	fences := new([topology.Shards]msglog.Fence)
	for _, f := range rows {
		fences[f.Shard] = f
	}
	for i := range s.held {
		sh := s.held[i].Load()
		if sh == nil {
			continue
		}
		switch f := fences[sh.id]; {
		case f.Token > sh.token:
			sh.close("taken over")
		case f.Token == sh.token:
			sh.recordConfirmed(began)
		}
	}
	return fences, nil
}

// liveServers returns the live servers and the subset that should own shards (those not draining).
// It trusts the registry, but excludes peers that fail a ping. If that leaves no server, it uses
// the peers that respond.
func (s *Server) liveServers(ctx context.Context) (alive map[topology.ServerID]bool, candidates []topology.ServerID) {
	alive = map[topology.ServerID]bool{}
	var status map[topology.ServerID]pingResult
	if c := s.peers.Load(); c != nil {
		status = c.ping(ctx)
	} else {
		st, err := s.Ping(ctx)
		status = map[topology.ServerID]pingResult{s.cfg.ID: {Status: st, ok: err == nil}}
	}
	consider := func(id topology.ServerID) {
		p, known := status[id]
		if known && !p.ok {
			return
		}
		alive[id] = true
		if !p.Draining {
			candidates = append(candidates, id)
		}
	}
	if s.deps.Live != nil {
		for _, id := range s.deps.Live() {
			consider(id)
		}
	}
	if len(alive) == 0 {
		for id := range status {
			consider(id)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(candidates) == 0 && s.evacuated && !s.draining { // a slow server is better than none
		candidates = slices.Sorted(maps.Keys(alive))
	}
	return alive, candidates
}

// planOwnership returns the shards to acquire and the shards to hand over to each peer.
func (s *Server) planOwnership(fences *[topology.Shards]msglog.Fence, alive map[topology.ServerID]bool, o *reconcileState,
) (acquire []topology.Shard, transfers map[topology.ServerID][]*shard) {
	transfers = map[topology.ServerID][]*shard{}
	now := time.Now()
	ok := len(o.candidates) > 0
	for id := range topology.Shard(topology.Shards) {
		assignee, sh := o.owners[id], s.held[id].Load()
		mine := ok && assignee == s.cfg.ID
		switch {
		case sh != nil && !mine && (ok || s.isDraining()):
			transfers[assignee] = append(transfers[assignee], sh)
		case sh == nil && mine && s.canAcquire(fences[id], alive, o.wanted, now):
			acquire = append(acquire, id)
			continue
		}
		if sh != nil || !mine {
			delete(o.wanted, id)
		}
	}
	return acquire, transfers
}

// canAcquire reports whether this server may take over a shard assigned to it: the shard has no
// other live owner, the owner has released it, or HandoverGrace has elapsed.
func (s *Server) canAcquire(f msglog.Fence, alive map[topology.ServerID]bool, wanted map[topology.Shard]time.Time, now time.Time) bool {
	if f.Owner == "" || f.Owner == s.cfg.ID || !alive[f.Owner] {
		return true
	}
	s.mu.Lock()
	freed, ok := s.freed[f.Shard]
	s.mu.Unlock()
	if ok && freed >= f.Token {
		return true
	}
	since, ok := wanted[f.Shard]
	if !ok {
		since = now
		wanted[f.Shard] = now
	}
	return now.Sub(since) >= s.cfg.HandoverGrace
}

func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining
}

// acquireShards increments the shards' fencing tokens in one batch and starts serving the shards it
// won.
func (s *Server) acquireShards(ctx context.Context, ids []topology.Shard) error {
	g := s.running()
	if len(ids) == 0 || g == nil {
		return nil
	}
	began := time.Now()
	holds, err := s.fences.Take(ctx, ids)
	if err != nil {
		return err
	}
	s.metrics.takeover.Observe(time.Since(began).Seconds())
	// A workspace may have been closed in the meantime. To see that, the new owner must discard
	// everything it cached before it incremented the token.
	s.admission.invalidateAll()
	s.mu.Lock()
	for _, id := range ids {
		delete(s.freed, id)
	}
	s.mu.Unlock()
	c := s.peers.Load()
	for _, h := range holds {
		sh := newShard(s, g, h, began)
		if s.sharedPipeline == nil && !sh.pipeline.start() { // the server is shutting down
			h.Drop()
			continue
		}
		s.held[sh.id].Store(sh)
		if c != nil {
			c.recordAcquired(sh.id, sh.token, s.cfg.ID)
		}
		g.Go(sh.recoverDirty)
		if g.ctx.Err() != nil { // Run is shutting down and may have missed this shard
			sh.close("stopped")
		}
	}
	if len(holds) > 0 {
		s.log.Info("acquired shards", "count", len(holds), "dur", time.Since(began))
		s.publishBeacons()
		s.ownershipChanged.fire()
	}
	return nil
}

// handOver stops writing to shards and notifies their next owners. In-flight commits finish first;
// queued requests are retried on the new owner.
func (s *Server) handOver(ctx context.Context, transfers map[topology.ServerID][]*shard) {
	ctx, cancel := context.WithTimeout(ctx, max(s.cfg.HandoverGrace, time.Second))
	defer cancel()
	for _, shards := range transfers {
		for _, sh := range shards {
			sh.stopAccepting()
		}
	}
	c := s.peers.Load()
	for to, shards := range transfers {
		freed := make(map[topology.Shard]topology.Token, len(shards))
		for _, sh := range shards {
			if sh.waitDrained(ctx) {
				freed[sh.id] = sh.token
			}
			sh.close("handed over")
		}
		s.log.Info("handed over shards", "count", len(freed), "to", to)
		if c != nil && to != "" {
			c.free(ctx, to, freed)
		}
	}
	if len(transfers) > 0 {
		s.ownershipChanged.fire()
	}
}
