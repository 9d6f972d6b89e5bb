package gateway

import (
	"context"
	"strings"

	"parley/cell/router"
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
	g.presence.watcher.invalidate(userKey{}, staleStatus)
	for i := range topology.Shards {
		g.followers.refreshShard(topology.Shard(i))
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
		g.gaps.handleBeacons(bs)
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
		g.tasks.spawn(func(ctx context.Context) { g.prewarmer.prewarm(ctx, as) })
	case strings.HasPrefix(m.Topic, presencePrefix):
		return g.presence.handleMessage(m.Payload)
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
