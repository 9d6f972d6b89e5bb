package gateway

import (
	"context"
	"log/slog"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/store/router"
	"parley/internal/topology"
)

// receiver implements router.Receiver. It passes each message to the part that handles its topic.
type receiver struct {
	log       *slog.Logger
	lost      prometheus.Counter
	tasks     *taskGroup
	peers     *peerSet
	users     *userRegistry
	followers *followerSet
	gaps      *gapDetector
	urevs     *urevChecker
	moves     *moveAnnouncer
	prewarmer *prewarmer
	presence  *presenceService
}

// Deliver implements router.Receiver.
func (r *receiver) Deliver(ms []router.Message) {
	for _, m := range ms {
		if err := r.handleMessage(m); err != nil {
			r.log.Warn("dropped invalid router message", "topic", m.Topic, "err", err)
		}
	}
	r.peers.flush()
}

// Lost implements router.Receiver. Any message may have been dropped, so it rechecks all heads,
// urevs and moves (G3).
func (r *receiver) Lost() {
	r.lost.Inc()
	r.presence.watcher.invalidate(userKey{}, staleStatus)
	for i := range topology.Shards {
		r.followers.refreshShard(topology.Shard(i))
	}
	for _, u := range r.users.all() {
		u.clearOwnNotices()
	}
	r.tasks.Go(r.urevs.compareAll)
	r.tasks.Go(r.moves.announceAll)
}

const channelPrefix, userPrefix, typingSuffix, presencePrefix = "channel:", "user:", ":typing", "presence:"

func (r *receiver) handleMessage(m router.Message) error {
	switch {
	case m.Event != nil:
		r.handleEvent(*m.Event)
	case m.Topic == router.BeaconTopic:
		bs, err := router.DecodeBeacons(m.Payload)
		if err != nil {
			return err
		}
		r.gaps.handleBeacons(bs)
	case m.Topic == router.MembersTopic:
		return r.handleMembersNotice(m.Payload)
	case m.Topic == router.WorkspacesTopic:
		ws, event, _ := strings.Cut(string(m.Payload), " ")
		r.tasks.Go(func(context.Context) { r.sendToWorkspace(topology.WorkspaceID(ws), []byte(event)) })
	case m.Topic == router.MovesTopic:
		ws := topology.WorkspaceID(m.Payload)
		r.tasks.Go(func(ctx context.Context) { r.moves.announce(ctx, ws) })
	case m.Topic == router.ArrivalsTopic:
		as, err := router.DecodeArrivals(m.Payload)
		if err != nil {
			return err
		}
		r.tasks.Go(func(ctx context.Context) { r.prewarmer.prewarm(ctx, as) })
	case strings.HasPrefix(m.Topic, presencePrefix):
		return r.presence.handleMessage(m.Payload)
	case strings.HasPrefix(m.Topic, userPrefix):
		n, err := router.DecodeNotice(m.Payload)
		if err != nil {
			return err
		}
		for _, u := range r.users.byID(topology.UserID(m.Topic[len(userPrefix):])) {
			u.handleNotice(n)
		}
	case strings.HasSuffix(m.Topic, typingSuffix):
		id := strings.TrimSuffix(m.Topic[len(channelPrefix):], typingSuffix)
		if f := r.followers.byID(topology.ChannelID(id)); f != nil {
			user, root, _ := strings.Cut(string(m.Payload), " ")
			f.typing(topology.UserID(user), topology.MessageID(root))
		}
	default:
		e, err := router.DecodeEvent(m.Payload)
		if err != nil {
			return err
		}
		r.handleEvent(e)
	}
	return nil
}

func (r *receiver) handleEvent(e router.Event) {
	if f := r.followers.find(e.Channel); f != nil {
		f.handleEvent(e)
	}
}

// sendToWorkspace sends a client event to all sessions of a workspace.
func (r *receiver) sendToWorkspace(ws topology.WorkspaceID, event []byte) {
	for _, u := range r.users.all() {
		if u.key.Workspace == ws {
			u.sendTransient(event)
		}
	}
	r.peers.flush()
}

// handleMembersNotice passes a notice to every user who subscribes to its channel.
func (r *receiver) handleMembersNotice(payload []byte) error {
	n, err := router.DecodeNotice(payload)
	if err != nil {
		return err
	}
	f := r.followers.byID(n.Channel)
	if f == nil {
		return nil
	}
	r.tasks.Go(func(context.Context) { // a large channel must not delay the router's receiver
		for _, s := range f.sessions() {
			if u := r.users.find(userKey{s.place, s.open.User}); u != nil {
				u.handleNotice(n)
			}
		}
	})
	return nil
}
