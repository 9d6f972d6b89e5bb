package gateway

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/cell/presence"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// storeHealth tracks the availability of the presence store. It is guarded by presenceState.mu.
type storeHealth struct {
	failingSince time.Time // start of the current outage; zero if the last call succeeded
	lastFailure  time.Time
	unavailable  bool // sessions have been notified that presence is unknown
	toResync     []topology.Place
}

const (
	// presenceOutageDelay is how long the store must keep failing before sessions are notified, so
	// that a failover goes unnoticed.
	presenceOutageDelay = 5 * time.Second
	// presenceRecoveryDelay is how long the store must be healthy before it is trusted again. It
	// may have lost its data, and every gateway rewrites its users within presenceRenewInterval.
	presenceRecoveryDelay = presenceRenewInterval + 2*time.Second
	// presenceResyncBatch is the number of workspaces resynced per tick after an outage.
	presenceResyncBatch = 10
)

// recordResult updates the store's health with the result of a call.
func (p *presenceState) recordResult(ctx context.Context, now time.Time, err error) {
	if err != nil && ctx.Err() != nil {
		return // the caller's context ended, so this is not a store failure
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.store.failingSince = time.Time{}
	case p.store.failingSince.IsZero():
		p.store.failingSince, p.store.lastFailure = now, now
	default:
		p.store.lastFailure = now
	}
}

func (p *presenceState) storeUnavailable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.store.unavailable
}

// checkPresenceStore notifies sessions that presence is unknown when the store has a sustained
// outage. After the store recovers, it resyncs sessions a few workspaces at a time: it first marks
// all users offline and then sends the status of each connected user.
func (g *Gateway) checkPresenceStore(ctx context.Context, now time.Time) {
	h := &g.presence.store
	byPlace := map[topology.Place][]*session{}
	groupSessions := func() {
		for _, s := range g.users.liveSessions() {
			byPlace[s.place] = append(byPlace[s.place], s)
		}
	}
	g.presence.mu.Lock()
	wentDown := !h.unavailable && !h.failingSince.IsZero() && now.Sub(h.failingSince) >= presenceOutageDelay
	recovered := h.unavailable && h.failingSince.IsZero() && now.Sub(h.lastFailure) >= presenceRecoveryDelay
	h.unavailable = (h.unavailable || wentDown) && !recovered
	batch := h.toResync[:min(len(h.toResync), presenceResyncBatch)]
	if h.toResync = h.toResync[len(batch):]; wentDown {
		batch, h.toResync = nil, nil
	}
	g.presence.mu.Unlock()
	if wentDown || recovered {
		g.watcher.invalidate(userKey{}, staleStatus)
	}
	switch {
	case wentDown:
		g.log.Warn("presence store is unavailable; reporting presence as unknown")
		g.resetPresence(g.users.liveSessions(), presence.Unknown)
		g.peers.flush()
	case recovered:
		g.log.Info("presence store recovered")
		groupSessions()
		g.presence.mu.Lock()
		for place := range byPlace {
			h.toResync = append(h.toResync, place)
		}
		g.presence.mu.Unlock()
	case len(batch) > 0:
		groupSessions()
		for _, place := range batch {
			g.resyncPresence(ctx, place, byPlace[place])
		}
		g.peers.flush()
	}
}

func (g *Gateway) resyncPresence(ctx context.Context, place topology.Place, ss []*session) {
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	g.resetPresence(ss, presence.Offline)
	if err := g.sendPresenceSnapshot(callCtx, place, ss); err != nil && ctx.Err() == nil {
		g.log.Warn("failed to resync presence; will retry", "workspace", string(place.Workspace), "err", err)
		g.presence.mu.Lock()
		g.presence.store.toResync = append(g.presence.store.toResync, place)
		g.presence.mu.Unlock()
	}
}

// resetPresence sends the sessions one status that applies to all users, replacing their previous
// presence state.
func (g *Gateway) resetPresence(ss []*session, status presence.Status) {
	payload := chat.Encode(chat.PresenceEvent{Type: chat.TypePresence, Status: status.String()})
	for _, s := range ss {
		delete(g.presence.snapshots, s)
		s.sendPresenceEvent(payload)
	}
}

// presenceSnapshot records the statuses sent to new sessions, including later updates. It
// suppresses duplicates: a user in the snapshot may have connected just before it was taken, and
// that change, still in flight, should reach only the other sessions.
type presenceSnapshot struct {
	at       time.Time
	statuses map[topology.UserID]presence.Status
}

// presenceSnapshotTTL is the longest that a change can be in flight while it is written, routed and
// queued for delivery.
const presenceSnapshotTTL = 5 * presenceInterval

// queueSnapshot schedules a presence snapshot for s. It is sent after the gateway has subscribed to
// presence changes, so each change appears in either the snapshot or the subscription.
func (p *presenceState) queueSnapshot(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.needSnapshot) < snapshotQueueMax {
		p.needSnapshot[s] = struct{}{}
	}
}

// shouldNotify reports whether s needs an update of a user's status. It does not if the user is its
// own, or if a recent or pending snapshot covers the status.
func (p *presenceState) shouldNotify(s *session, key userKey, status presence.Status) bool {
	if s.batchedPresence.Load() {
		return false
	}
	p.mu.Lock()
	_, pending := p.needSnapshot[s]
	p.mu.Unlock()
	if pending || s.open.User == key.id {
		return false
	}
	snapshot := p.snapshots[s]
	return snapshot == nil || snapshot.statuses[key.id] != status
}

// sendPendingSnapshots sends new sessions the presence of the users in their channels, unless more
// than presenceFanoutMax users of the workspace are connected.
func (g *Gateway) sendPendingSnapshots(ctx context.Context) {
	p := &g.presence
	p.mu.Lock()
	pending, unavailable := slices.Collect(maps.Keys(p.needSnapshot)), p.store.unavailable
	clear(p.needSnapshot)
	p.mu.Unlock()
	pending = slices.DeleteFunc(pending, func(s *session) bool { return s.batchedPresence.Load() })
	maps.DeleteFunc(p.snapshots, func(_ *session, snapshot *presenceSnapshot) bool {
		return g.deps.Now().Sub(snapshot.at) >= presenceSnapshotTTL
	})
	if unavailable { // these sessions are resynced with all others when the store recovers
		g.resetPresence(pending, presence.Unknown)
		g.peers.flush()
		return
	}
	byPlace := map[topology.Place][]*session{}
	for _, s := range pending {
		byPlace[s.place] = append(byPlace[s.place], s)
	}
	for place, ss := range byPlace {
		callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		if err := g.sendPresenceSnapshot(callCtx, place, ss); err != nil && ctx.Err() == nil {
			g.log.Warn("failed to send initial presence; will retry", "workspace", string(place.Workspace), "err", err)
			for _, s := range ss {
				p.queueSnapshot(s)
			}
		}
		cancel()
	}
	if len(byPlace) > 0 {
		g.peers.flush()
	}
}

func (g *Gateway) sendPresenceSnapshot(ctx context.Context, place topology.Place, ss []*session) error {
	statuses, err := g.deps.Presence.Present(ctx, place, presenceFanoutMax+1)
	g.presence.recordResult(ctx, g.deps.Now(), err)
	if err != nil || len(statuses) > presenceFanoutMax {
		return err
	}
	payloads := map[topology.UserID][]byte{}
	byChannel := map[topology.ChannelID][]topology.UserID{}
	for u, status := range statuses {
		ms, err := g.deps.Directory.LatelyChannelsOf(ctx, place, u)
		if err != nil {
			return err
		}
		for _, m := range ms {
			byChannel[m.Channel] = append(byChannel[m.Channel], u)
		}
		payloads[u] = chat.Encode(chat.PresenceEvent{Type: chat.TypePresence, UserID: u, Status: status.String()})
	}
	snapshot := &presenceSnapshot{at: g.deps.Now(), statuses: statuses}
	for _, s := range ss {
		g.presence.snapshots[s] = snapshot
		sent := map[topology.UserID]bool{s.open.User: true}
		for _, ch := range s.channels() {
			for _, u := range byChannel[ch] {
				if !sent[u] {
					sent[u] = true
					s.sendPresenceEvent(payloads[u])
				}
			}
		}
	}
	return nil
}
