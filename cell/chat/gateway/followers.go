package gateway

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/cell/store/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// followerSet indexes a gateway's followers by shard and channel, and keeps the gateway subscribed to
// their topics.
type followerSet struct {
	deps       *followerDeps
	topics     router.Attachment
	heads      *headQueue
	deliveries deliveryCounts
	shards     [topology.Shards]followerShard
}

// followerShard holds the followers of one shard. Every event needs its shard's lock, so no scan
// holds more than one.
type followerShard struct {
	mu        sync.RWMutex
	byChannel map[topology.ChannelID]*follower
}

func newFollowerSet(topics router.Attachment, deps *followerDeps) *followerSet {
	return &followerSet{deps: deps, topics: topics, heads: &headQueue{logs: deps.logs, tasks: deps.tasks}}
}

// find returns the channel's follower, or nil if there is none.
func (r *followerSet) find(ref topology.ChannelRef) *follower {
	if f := r.byID(ref.Channel); f != nil && f.ref == ref {
		return f
	}
	return nil
}

// byID is like find but ignores the workspace and generation.
func (r *followerSet) byID(ch topology.ChannelID) *follower {
	sh := &r.shards[topology.ShardOf(ch)]
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return sh.byChannel[ch]
}

// ofShard returns the followers of all channels in a shard.
func (r *followerSet) ofShard(s topology.Shard) []*follower {
	sh := &r.shards[s]
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return slices.AppendSeq(make([]*follower, 0, len(sh.byChannel)), maps.Values(sh.byChannel))
}

// refreshShard fetches the heads of a shard's followers in the background.
func (r *followerSet) refreshShard(s topology.Shard) { r.heads.refresh(r.ofShard(s)...) }

// acquire returns the channel's follower, creating it if necessary. The caller must release it.
func (r *followerSet) acquire(ref topology.ChannelRef) (f *follower, fresh bool) {
	sh := &r.shards[ref.Shard()]
	sh.mu.RLock()
	if f = sh.byChannel[ref.Channel]; f != nil && f.ref == ref {
		f.retain() // the lock prevents concurrent eviction
	}
	sh.mu.RUnlock()
	if f != nil && f.ref == ref {
		return f, false
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.byChannel == nil {
		sh.byChannel = map[topology.ChannelID]*follower{}
	}
	f = sh.byChannel[ref.Channel]
	if f != nil && f.ref == ref {
		f.retain()
		return f, false
	}
	// Replace any follower from another generation. Its sessions belong to a previous placement of
	// the workspace.
	ref.Channel = topology.ChannelID(strings.Clone(string(ref.Channel))) // it may be part of a user's whole list
	f = &follower{
		deps: r.deps, ref: ref, lane: frame.LaneOf(string(ref.Channel)), ready: make(chan struct{}), groups: map[groupKey]*group{}, deliveries: r.deliveries.counter(ref.Workspace),
	}
	f.retain()
	sh.byChannel[ref.Channel] = f
	return f, true
}

// follow acquires the followers for refs, in order, and waits until each knows its starting rev.
// The caller must release them.
func (r *followerSet) follow(ctx context.Context, refs []topology.ChannelRef) ([]*follower, error) {
	out := make([]*follower, len(refs))
	var starting []*follower
	var topics []string
	for i, ref := range refs {
		f, isNew := r.acquire(ref)
		out[i] = f
		if !isNew && f.isStarted() {
			f.repair(0) // it may have stopped retrying while it was unreferenced
			continue
		}
		starting = append(starting, f)
		topics = append(topics, router.ChannelTopic(f.ref.Channel), router.TypingTopic(f.ref.Channel))
	}
	if len(starting) > 0 {
		// Subscribe before reading the heads so that no event is missed. That includes the followers that
		// another session has created, whose subscriptions may not be active yet.
		router.FollowAll(r.topics, topics)
		r.heads.refresh(starting...)
	}
	for i, f := range out {
		select {
		case <-f.ready:
		case <-ctx.Done():
			releaseAll(out)
			return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "channel %d of %d is temporarily unavailable", i+1, len(out))
		}
	}
	return out, nil
}

func releaseAll(fs []*follower) {
	for _, f := range fs {
		f.release()
	}
}

// dropIdle evicts followers that have been unreferenced for followerIdleTTL.
func (r *followerSet) dropIdle(now time.Time) {
	for i := range r.shards {
		sh := &r.shards[i]
		sh.mu.Lock()
		for id, f := range sh.byChannel {
			if f.refCount.Load() > 0 || now.Sub(time.Unix(0, f.idleSince.Load())) <= followerIdleTTL {
				continue
			}
			delete(sh.byChannel, id) // the lock orders the Unfollow calls before a new follower subscribes
			r.topics.Unfollow(router.ChannelTopic(id))
			r.topics.Unfollow(router.TypingTopic(id))
		}
		sh.mu.Unlock()
	}
}

// unfollow unsubscribes from a channel's topics if the channel has no follower.
func (r *followerSet) unfollow(id topology.ChannelID) {
	sh := &r.shards[topology.ShardOf(id)]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.byChannel[id] == nil {
		r.topics.Unfollow(router.ChannelTopic(id))
		r.topics.Unfollow(router.TypingTopic(id))
	}
}
