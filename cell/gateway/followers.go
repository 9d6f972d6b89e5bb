package gateway

import (
	"context"
	"sync"
	"time"

	"parley/cell/channel"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// followers are those of a gateway, by shard.
type followers struct {
	mu     sync.RWMutex
	shards [topology.Shards]map[topology.ChannelID]*follower
}

// find is the follower of a channel, nil without one.
func (r *followers) find(ref topology.ChannelRef) *follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if f := r.shards[ref.Shard()][ref.Channel]; f != nil && f.ref == ref {
		return f
	}
	return nil
}

// byID is the same by a channel's id, whatever its place.
func (r *followers) byID(ch topology.ChannelID) *follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.shards[topology.ShardOf(ch)][ch]
}

// ofShard is all followers of a shard.
func (r *followers) ofShard(s topology.Shard) []*follower {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make([]*follower, 0, len(r.shards[s]))
	for _, f := range r.shards[s] {
		out = append(out, f)
	}
	return out
}

// acquire finds or makes the follower of a channel and holds it for the caller.
func (r *followers) acquire(g *Gateway, ref topology.ChannelRef) (f *follower, fresh bool) {
	r.mu.RLock()
	if f = r.shards[ref.Shard()][ref.Channel]; f != nil && f.ref == ref {
		f.retain() // under the lock: it can't be dropped meanwhile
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
	// A follower of another generation, if there is one, is replaced: its
	// sessions are of a placement that has ended.
	f = &follower{
		g: g, ref: ref, lane: frame.LaneOf(string(ref.Channel)), ready: make(chan struct{}), groups: map[*peer]*group{}, deliveries: g.deliveries.counter(ref.Workspace),
	}
	f.retain()
	byChannel[ref.Channel] = f
	return f, true
}

// follow gives the followers of channels, each held for the caller, in order, and
// waits until all know where they are.
func (g *Gateway) follow(ctx context.Context, refs []topology.ChannelRef) ([]*follower, error) {
	out := make([]*follower, len(refs))
	var fresh, waiting []*follower
	for i, ref := range refs {
		f, isNew := g.followers.acquire(g, ref)
		out[i] = f
		switch { // an old one may have given up while nobody needed it
		case isNew:
			fresh = append(fresh, f)
		case f.isStarted():
			f.repair(0)
		default:
			waiting = append(waiting, f)
		}
	}
	// Before the heads are read, so that nothing falls between.
	for _, f := range fresh {
		g.bus.Follow(router.ChannelTopic(f.ref.Channel))
		g.bus.Follow(router.TypingTopic(f.ref.Channel))
	}
	g.refreshHeads(append(waiting, fresh...)...)
	for i, f := range out {
		select {
		case <-f.ready:
		case <-ctx.Done():
			for _, f := range out {
				f.release()
			}
			return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "channel %d of %d can't be read now", i+1, len(out))
		}
	}
	return out, nil
}

// dropIdleFollowers ends followers that nobody has needed for a while.
func (g *Gateway) dropIdleFollowers(now time.Time) {
	r := &g.followers
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, byChannel := range r.shards {
		for id, f := range byChannel {
			if f.refCount.Load() > 0 || now.Sub(time.Unix(0, f.idleSince.Load())) <= followerIdleTTL {
				continue
			}
			delete(byChannel, id) // under the lock: a new follower of the channel comes after
			g.bus.Unfollow(router.ChannelTopic(id))
			g.bus.Unfollow(router.TypingTopic(id))
		}
	}
}

// unfollow ends the events of a channel that has no follower.
func (r *followers) unfollow(g *Gateway, id topology.ChannelID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shards[topology.ShardOf(id)][id] == nil {
		g.bus.Unfollow(router.ChannelTopic(id))
		g.bus.Unfollow(router.TypingTopic(id))
	}
}

// headQueue is the followers whose heads are to be asked for. One question per
// shard is under way at a time, so a shard without an owner holds up no other.
type headQueue struct {
	mu      sync.Mutex
	pending [topology.Shards]map[*follower]struct{}
	busy    [topology.Shards]bool
}

// refreshHeads asks for the heads of followers soon, until they are known.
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
		g.spawn(func(ctx context.Context) { g.drainHeadQueue(ctx, s) })
	}
}

// headsMax bounds one question for heads.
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
		if !g.waitToRetry(ctx, "heads of channels", err) {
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

// updateHeadsWithFallback asks for all heads at once and, if that fails, one by one: one channel
// must not hold up the others.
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

// retryDelay is between two tries of what must succeed in the end.
const retryDelay = 250 * time.Millisecond

// waitToRetry waits before another try; false if ctx ended.
func (g *Gateway) waitToRetry(ctx context.Context, op string, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	g.log.Warn("something is tried again", "what", op, "err", err)
	return sleep.For(ctx, retryDelay) == nil
}
