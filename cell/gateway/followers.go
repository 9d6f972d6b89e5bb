package gateway

import (
	"context"
	"sync"
	"time"

	"parley/cell/channel"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// followers indexes a gateway's followers by shard and channel.
type followers struct {
	mu     sync.RWMutex
	shards [topology.Shards]map[topology.ChannelID]*follower
}

// find returns the channel's follower, or nil if there is none.
func (r *followers) find(ref topology.ChannelRef) *follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if f := r.shards[ref.Shard()][ref.Channel]; f != nil && f.ref == ref {
		return f
	}
	return nil
}

// byID is like find but ignores the workspace and generation.
func (r *followers) byID(ch topology.ChannelID) *follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.shards[topology.ShardOf(ch)][ch]
}

// ofShard returns the followers of all channels in a shard.
func (r *followers) ofShard(s topology.Shard) []*follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make([]*follower, 0, len(r.shards[s]))
	for _, f := range r.shards[s] {
		out = append(out, f)
	}
	return out
}

// acquire returns the channel's follower, creating it if necessary. The caller must release it.
func (r *followers) acquire(g *Gateway, ref topology.ChannelRef) (f *follower, fresh bool) {
	r.mu.RLock()
	if f = r.shards[ref.Shard()][ref.Channel]; f != nil && f.ref == ref {
		f.retain() // the lock prevents concurrent eviction
	}
	r.mu.RUnlock()
	if f != nil && f.ref == ref {
		return f, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	byChannel := r.shards[ref.Shard()]
	if byChannel == nil {
		byChannel = map[topology.ChannelID]*follower{}
		r.shards[ref.Shard()] = byChannel
	}
	f = byChannel[ref.Channel]
	if f != nil && f.ref == ref {
		f.retain()
		return f, false
	}
	// Replace any follower from another generation. Its sessions belong to a previous placement of
	// the workspace.
	f = &follower{
		g: g, ref: ref, lane: frame.LaneOf(string(ref.Channel)), ready: make(chan struct{}), groups: map[groupKey]*group{}, deliveries: g.deliveries.counter(ref.Workspace),
	}
	f.retain()
	byChannel[ref.Channel] = f
	return f, true
}

// follow acquires the followers for refs, in order, and waits until each knows its starting rev.
// The caller must release them.
func (g *Gateway) follow(ctx context.Context, refs []topology.ChannelRef) ([]*follower, error) {
	out := make([]*follower, len(refs))
	var fresh, waiting []*follower
	for i, ref := range refs {
		f, isNew := g.followers.acquire(g, ref)
		out[i] = f
		switch { // an existing follower may have stopped retrying while it was unreferenced
		case isNew:
			fresh = append(fresh, f)
		case f.isStarted():
			f.repair(0)
		default:
			waiting = append(waiting, f)
		}
	}
	// Subscribe before reading the heads so that no event is missed.
	for _, f := range fresh {
		g.topics.Follow(router.ChannelTopic(f.ref.Channel))
		g.topics.Follow(router.TypingTopic(f.ref.Channel))
	}
	g.refreshHeads(append(waiting, fresh...)...)
	for i, f := range out {
		select {
		case <-f.ready:
		case <-ctx.Done():
			for _, f := range out {
				f.release()
			}
			return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "channel %d of %d is temporarily unavailable", i+1, len(out))
		}
	}
	return out, nil
}

// dropIdleFollowers evicts followers that have been unreferenced for followerIdleTTL.
func (g *Gateway) dropIdleFollowers(now time.Time) {
	r := &g.followers
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, byChannel := range r.shards {
		for id, f := range byChannel {
			if f.refCount.Load() > 0 || now.Sub(time.Unix(0, f.idleSince.Load())) <= followerIdleTTL {
				continue
			}
			delete(byChannel, id) // the lock orders the Unfollow calls before a new follower subscribes
			g.topics.Unfollow(router.ChannelTopic(id))
			g.topics.Unfollow(router.TypingTopic(id))
		}
	}
}

// unfollow unsubscribes from a channel's topics if the channel has no follower.
func (r *followers) unfollow(g *Gateway, id topology.ChannelID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shards[topology.ShardOf(id)][id] == nil {
		g.topics.Unfollow(router.ChannelTopic(id))
		g.topics.Unfollow(router.TypingTopic(id))
	}
}

// headQueue holds the followers whose heads need to be fetched. Each shard has its own queue with
// at most one request in flight, so a shard without an owner does not block the others.
type headQueue struct {
	mu      sync.Mutex
	pending [topology.Shards]map[*follower]struct{}
	busy    [topology.Shards]bool
}

// refreshHeads fetches the followers' heads in the background, retrying on failure.
func (g *Gateway) refreshHeads(fs ...*follower) {
	q := &g.headQueue
	var start []topology.Shard
	q.mu.Lock()
	for _, f := range fs {
		s := f.ref.Shard()
		if q.pending[s] == nil {
			q.pending[s] = map[*follower]struct{}{}
		}
		q.pending[s][f] = struct{}{}
		if !q.busy[s] {
			q.busy[s] = true
			start = append(start, s)
		}
	}
	q.mu.Unlock()
	for _, s := range start {
		g.tasks.spawn(func(ctx context.Context) { g.drainHeadQueue(ctx, s) })
	}
}

// headsMax is the maximum number of channels in one Heads request.
const headsMax = 500

func (q *headQueue) nextBatch(s topology.Shard) []*follower {
	q.mu.Lock()
	defer q.mu.Unlock()
	out := make([]*follower, 0, min(len(q.pending[s]), headsMax))
	for f := range q.pending[s] {
		if len(out) == headsMax {
			break
		}
		delete(q.pending[s], f)
		out = append(out, f)
	}
	q.busy[s] = len(out) > 0
	return out
}

func (g *Gateway) drainHeadQueue(ctx context.Context, s topology.Shard) {
	for {
		fs := g.headQueue.nextBatch(s)
		if len(fs) == 0 {
			return
		}
		failed, err := g.updateHeadsWithFallback(ctx, fs)
		if err == nil {
			continue
		}
		if !g.tasks.waitToRetry(ctx, "fetch channel heads", err) {
			return
		}
		g.headQueue.mu.Lock()
		for _, f := range failed {
			if f.refCount.Load() > 0 {
				g.headQueue.pending[s][f] = struct{}{}
			}
		}
		g.headQueue.mu.Unlock()
	}
}

// updateHeadsWithFallback fetches all heads in one request. If that fails, it fetches them
// individually so that one failing channel does not block the others.
func (g *Gateway) updateHeadsWithFallback(ctx context.Context, fs []*follower) (failed []*follower, err error) {
	if err = g.updateHeads(ctx, fs); err == nil || len(fs) == 1 {
		return fs, err
	}
	err = nil
	for _, f := range fs {
		if headErr := g.updateHeads(ctx, []*follower{f}); headErr != nil {
			failed, err = append(failed, f), headErr
		}
	}
	return failed, err
}

func (g *Gateway) updateHeads(ctx context.Context, fs []*follower) error {
	heads, err := g.fetchHeads(ctx, fs)
	if err != nil {
		return err
	}
	for i, f := range fs {
		f.updateHead(heads[i].Rev)
	}
	return nil
}

func (g *Gateway) fetchHeads(ctx context.Context, fs []*follower) ([]channel.Head, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	refs := make([]topology.ChannelRef, len(fs))
	for i, f := range fs {
		refs[i] = f.ref
	}
	return g.deps.Servers.Heads(ctx, refs)
}
