package gateway

import (
	"context"
	"strings"
	"sync"
	"time"

	"parley/cell/router"
	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// receiver implements router.Receiver for the gateway.
type receiver struct{ g *Gateway }

// Deliver implements router.Receiver.
func (r receiver) Deliver(ms []router.Message) {
	for _, m := range ms {
		if err := r.g.handleMessage(m); err != nil {
			r.g.log.Warn("dropped invalid router message", "topic", m.Topic, "err", err)
		}
	}
	r.g.peers.flush()
}

// Lost implements router.Receiver. Any message may have been dropped, so it rechecks all heads,
// urevs and moves (G3).
func (r receiver) Lost() {
	g := r.g
	g.metrics.lost.Inc()
	g.watcher.invalidate(userKey{}, staleStatus)
	for i := range topology.Shards {
		g.refreshHeads(g.followers.ofShard(topology.Shard(i))...)
	}
	g.tasks.spawn(g.compareURevs)
	g.tasks.spawn(g.announceAllMoves)
}

const channelPrefix, userPrefix, typingSuffix, presencePrefix = "channel:", "user:", ":typing", "presence:"

func (g *Gateway) handleMessage(m router.Message) error {
	switch {
	case m.Event != nil:
		g.handleEvent(*m.Event)
	case m.Topic == router.BeaconTopic:
		bs, err := router.DecodeBeacons(m.Payload)
		if err != nil {
			return err
		}
		g.handleBeacons(bs)
	case m.Topic == router.MembersTopic:
		return g.handleMembersNotice(m.Payload)
	case m.Topic == router.MovesTopic:
		ws := topology.WorkspaceID(m.Payload)
		g.tasks.spawn(func(ctx context.Context) { g.announceMove(ctx, ws) })
	case m.Topic == router.ArrivalsTopic:
		as, err := router.DecodeArrivals(m.Payload)
		if err != nil {
			return err
		}
		g.tasks.spawn(func(ctx context.Context) { g.prewarm(ctx, as) })
	case strings.HasPrefix(m.Topic, presencePrefix):
		return g.handlePresence(m.Payload)
	case strings.HasPrefix(m.Topic, userPrefix):
		n, err := router.DecodeNotice(m.Payload)
		if err != nil {
			return err
		}
		for _, u := range g.users.byID(topology.UserID(m.Topic[len(userPrefix):])) {
			u.handleNotice(n)
		}
	case strings.HasSuffix(m.Topic, typingSuffix):
		id := strings.TrimSuffix(m.Topic[len(channelPrefix):], typingSuffix)
		if f := g.followers.byID(topology.ChannelID(id)); f != nil {
			f.typing(topology.UserID(m.Payload))
		}
	default:
		e, err := router.DecodeEvent(m.Payload)
		if err != nil {
			return err
		}
		g.handleEvent(e)
	}
	return nil
}

func (g *Gateway) handleEvent(e router.Event) {
	if f := g.followers.find(e.Channel); f != nil {
		f.handleEvent(e)
	}
}

// beaconTracker records the latest beacon from each shard's owner.
type beaconTracker struct {
	mu       sync.Mutex
	shards   [topology.Shards]beaconState
	lastSeen time.Time // time of the last beacon from any shard
}

type beaconState struct {
	token    topology.Token
	number   uint64
	lastSeen time.Time // time of the last beacon
	lastPoll time.Time // time of the last poll since that beacon
}

func (b *beaconTracker) start(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastSeen = now
	for i := range b.shards {
		b.shards[i].lastSeen = now
	}
}

// handleBeacons detects missed events. A gap in beacon numbers or a new owner triggers a refresh of
// the shard's heads. A follower that is behind a head listed in a beacon is repaired.
func (g *Gateway) handleBeacons(bs []router.Beacon) {
	if failpoint.Mutant(failpoint.NoBeacon) {
		g.beacons.record(bs, g.deps.Now(), func(router.Beacon) {})
		return
	}
	behind := map[*follower]topology.Rev{}
	stale := g.beacons.record(bs, g.deps.Now(), func(b router.Beacon) {
		for _, head := range b.Changed {
			if f := g.followers.find(head.Channel); f != nil && f.currentRev() < head.Rev {
				behind[f] = head.Rev
			}
		}
	})
	for _, s := range stale {
		g.refreshHeads(g.followers.ofShard(s)...)
	}
	if len(behind) == 0 {
		return
	}
	// The events may still be in flight, so wait before repairing.
	g.tasks.spawn(func(ctx context.Context) {
		if sleep.For(ctx, g.cfg.BeaconGrace) == nil {
			for f, rev := range behind {
				f.repair(rev)
			}
		}
	})
}

// record stores the beacons from current shard owners and calls use for each. It returns the shards
// for which events may have been missed.
func (b *beaconTracker) record(bs []router.Beacon, now time.Time, use func(router.Beacon)) (stale []topology.Shard) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, x := range bs {
		if int(x.Shard) >= len(b.shards) || x.Token < b.shards[x.Shard].token {
			continue
		}
		h := &b.shards[x.Shard]
		if x.Token > h.token || x.Number != h.number+1 {
			stale = append(stale, x.Shard)
		}
		*h = beaconState{token: x.Token, number: x.Number, lastSeen: now}
		b.lastSeen = now
		use(x)
	}
	return stale
}

// pollSilentShards refreshes the heads of each shard that has sent no beacon for SilenceMax. If no
// beacon at all has arrived for RouterSilence, the router is presumed unavailable and all shards
// are polled. Polling repeats every pollInterval until beacons resume.
func (g *Gateway) pollSilentShards(now time.Time) {
	for _, s := range g.beacons.dueForPoll(now, g.cfg) {
		g.refreshHeads(g.followers.ofShard(s)...)
	}
}

// dueForPoll returns the shards to poll now and records the poll time.
func (b *beaconTracker) dueForPoll(now time.Time, cfg Config) (out []topology.Shard) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := now.Sub(b.lastSeen) > cfg.RouterSilence
	for i := range b.shards {
		h := &b.shards[i]
		quiet := all || now.Sub(h.lastSeen) > cfg.SilenceMax
		// Allow half a tick for timer jitter.
		if quiet && now.Sub(h.lastPoll) > pollInterval-tickInterval/2 {
			h.lastPoll = now
			out = append(out, topology.Shard(i))
		}
	}
	return out
}
