package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/presence"
	"parley/cell/router"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// presenceState tracks the statuses that this gateway has written to the store, and its pending
// writes and notifications.
type presenceState struct {
	mu           sync.Mutex
	written      map[userKey]presence.Status
	dirty        map[userKey]time.Time // users to recheck and when they were marked, for OfflineGrace
	updates      map[userKey]struct{}  // users whose change on any gateway has not been sent to sessions yet
	topics       map[topology.WorkspaceID]int
	needSnapshot map[*session]struct{} // new sessions waiting for a snapshot
	store        storeHealth

	snapshots map[*session]*presenceSnapshot // recent snapshots; accessed only by presenceLoop
}

// Presence intervals and limits. Presence is the first work to be shed under load.
const (
	presenceInterval      = time.Second
	presenceRenewInterval = presence.LeaseTTL / 10 // also how quickly data loss in the store is detected
	presenceBatch         = 1_000                  // changes per store write
	presenceQueueMax      = 10_000                 // queued updates; further updates are dropped
	presencePerTickMax    = 200                    // updates sent per tick
	presenceRecipientsMax = 1_000                  // sessions notified per update
	snapshotQueueMax      = 1_000                  // queued snapshots; further sessions get only updates
	// presenceFanoutMax is the largest number of sessions in a channel for which presence is
	// pushed. When n users connect they cause n² notifications, and a list of hundreds is of little
	// use. In larger channels, clients subscribe to the users that they display; see
	// presenceWatcher.
	presenceFanoutMax = 200
)

func (p *presenceState) init() {
	p.written = map[userKey]presence.Status{}
	p.dirty = map[userKey]time.Time{}
	p.updates = map[userKey]struct{}{}
	p.topics = map[topology.WorkspaceID]int{}
	p.needSnapshot = map[*session]struct{}{}
	p.snapshots = map[*session]*presenceSnapshot{}
}

// markPresenceDirty schedules a recheck of the user's status.
func (g *Gateway) markPresenceDirty(key userKey) {
	p := &g.presence
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.dirty[key]; !ok {
		p.dirty[key] = g.deps.Now()
	}
}

// statusOf computes a user's status from the user's sessions on this gateway.
func (g *Gateway) statusOf(key userKey) presence.Status {
	u := g.users.find(key)
	if u == nil {
		return presence.Offline
	}
	status := presence.Offline
	for _, s := range u.allSessions() {
		s.mu.Lock()
		if s.idle || s.away {
			status = max(status, presence.Away)
		} else {
			status = presence.Online
		}
		s.mu.Unlock()
	}
	return status
}

// presenceLoop periodically writes status changes in batches, renews the lease and notifies
// sessions.
func (g *Gateway) presenceLoop(ctx context.Context) {
	t := time.NewTicker(presenceInterval)
	defer t.Stop()
	renewed := g.deps.Now()
	for {
		now := g.deps.Now()
		if g.writeChanged(ctx, now, now.Sub(renewed) >= presenceRenewInterval) {
			renewed = now
		}
		g.checkPresenceStore(ctx, now)
		g.sendPresenceUpdates(ctx)
		g.burst.wait(ctx)
		g.sendPendingSnapshots(ctx)
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// writeChanged writes the changed statuses and reports whether it renewed the lease. If the lease
// had expired, the store has dropped this gateway's data, so it rewrites all statuses.
func (g *Gateway) writeChanged(ctx context.Context, now time.Time, renewDue bool) (renewed bool) {
	cs := g.changedPresence(now)
	for fullSync := false; len(cs) > 0 || renewDue; renewDue = false {
		before := g.presence.hasWritten()
		part := cs[:min(len(cs), presenceBatch)]
		kept, err := g.writePresence(ctx, part)
		if err != nil {
			if ctx.Err() == nil {
				g.log.Warn("failed to write presence; will retry", "err", err)
			}
			for _, c := range cs {
				g.markPresenceDirty(userKey{c.Place, c.User})
			}
			return renewed
		}
		renewed, cs = true, cs[len(part):]
		if !kept && before && !fullSync {
			fullSync, cs = true, g.allPresence()
		}
	}
	return renewed
}

func (p *presenceState) hasWritten() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.written) > 0
}

// allPresence returns the status of every user on this gateway.
func (g *Gateway) allPresence() []presence.Change {
	users := g.users.all()
	out := make([]presence.Change, len(users))
	for i, u := range users {
		out[i] = presence.Change{Place: u.key.Place, User: u.key.id, Status: g.statusOf(u.key)}
	}
	return out
}

// changedPresence drains the dirty set and returns the statuses that differ from the stored ones. A
// user without sessions has OfflineGrace to reconnect before being reported offline.
func (g *Gateway) changedPresence(now time.Time) []presence.Change {
	p := &g.presence
	p.mu.Lock()
	dirty := p.dirty
	p.dirty = map[userKey]time.Time{}
	p.mu.Unlock()
	var out []presence.Change
	for key, since := range dirty {
		status := g.statusOf(key)
		p.mu.Lock()
		was := p.written[key]
		switch {
		case status == presence.Offline && was != presence.Offline && now.Sub(since) < g.cfg.OfflineGrace:
			if _, again := p.dirty[key]; !again {
				p.dirty[key] = since
			}
		case status != was:
			out = append(out, presence.Change{Place: key.Place, User: key.id, Status: status})
		}
		p.mu.Unlock()
	}
	return out
}

func (g *Gateway) writePresence(ctx context.Context, cs []presence.Change) (kept bool, err error) {
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	kept, err = g.deps.Presence.Set(callCtx, g.cfg.ID, cs)
	g.presence.recordResult(ctx, g.deps.Now(), err)
	if err != nil {
		return false, err
	}
	byWorkspace := map[topology.WorkspaceID][]presence.Change{}
	followed := map[topology.WorkspaceID]bool{} // true if the workspace now has users on this gateway
	p := &g.presence
	p.mu.Lock()
	for _, c := range cs {
		if p.recordWritten(userKey{c.Place, c.User}, c.Status) {
			followed[c.Workspace] = p.topics[c.Workspace] > 0
		}
		byWorkspace[c.Workspace] = append(byWorkspace[c.Workspace], c)
	}
	p.mu.Unlock()
	for ws, hasUsers := range followed { // outside the lock, because the router may be slow
		if hasUsers {
			g.topics.Follow(router.PresenceTopic(ws))
			g.watcher.invalidate(userKey{Place: byWorkspace[ws][0].Place}, staleStatus) // changes before Follow were missed
		} else {
			g.topics.Unfollow(router.PresenceTopic(ws))
		}
	}
	for ws, cs := range byWorkspace {
		g.deps.Bus.Publish(router.PresenceTopic(ws), presence.Encode(cs))
	}
	return kept, nil
}

// recordWritten records a stored status. It reports whether the user is the workspace's first to
// connect or last to disconnect. The caller must hold p.mu.
func (p *presenceState) recordWritten(key userKey, status presence.Status) bool {
	was := p.written[key]
	if status == presence.Offline {
		delete(p.written, key)
	} else {
		p.written[key] = status
	}
	switch {
	case was == presence.Offline && status != presence.Offline:
		p.topics[key.Workspace]++
		return p.topics[key.Workspace] == 1
	case was != presence.Offline && status == presence.Offline:
		if p.topics[key.Workspace]--; p.topics[key.Workspace] == 0 {
			delete(p.topics, key.Workspace)
			return true
		}
	}
	return false
}

// handlePresence queues the changes in a router message for delivery to sessions.
func (g *Gateway) handlePresence(payload []byte) error {
	cs, err := presence.Decode(payload)
	if err != nil {
		return err
	}
	p := &g.presence
	for _, c := range cs {
		p.queueUpdate(userKey{c.Place, c.User})
		g.watcher.invalidate(userKey{c.Place, c.User}, staleStatus)
	}
	return nil
}

func (p *presenceState) queueUpdate(key userKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.updates) < presenceQueueMax {
		p.updates[key] = struct{}{}
	}
}

// sendPresenceUpdates reads each queued user's status, aggregated over all gateways, and sends it
// to the sessions that share a channel with that user.
func (g *Gateway) sendPresenceUpdates(ctx context.Context) {
	p := &g.presence
	byPlace := map[topology.Place][]topology.UserID{}
	n := 0
	p.mu.Lock()
	for key := range p.updates {
		if n++; n > presencePerTickMax {
			break
		}
		delete(p.updates, key)
		byPlace[key.Place] = append(byPlace[key.Place], key.id)
	}
	if len(byPlace) > 0 && len(p.updates) == 0 {
		p.updates = map[userKey]struct{}{} // reallocate, since an emptied map keeps its peak capacity
	}
	p.mu.Unlock()
	for place, us := range byPlace {
		callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		statuses, err := g.deps.Presence.Read(callCtx, place, us)
		p.recordResult(ctx, g.deps.Now(), err)
		for _, u := range us {
			switch {
			case statuses == nil:
				p.queueUpdate(userKey{place, u}) // retry on a later tick
			case err == nil:
				err = g.sendUserPresence(callCtx, userKey{place, u}, statuses[u])
			}
		}
		cancel()
		if err != nil && ctx.Err() == nil {
			g.log.Warn("failed to send presence updates", "workspace", string(place.Workspace), "err", err)
		}
	}
	if len(byPlace) > 0 {
		g.peers.flush()
	}
}

func (g *Gateway) sendUserPresence(ctx context.Context, key userKey, status presence.Status) error {
	members, err := g.deps.Directory.LatelyChannelsOf(ctx, key.Place, key.id)
	if err != nil {
		return err
	}
	payload := chat.Encode(chat.PresenceEvent{Type: chat.TypePresence, UserID: key.id, Status: status.String()})
	var recipients []*session
	seen := map[*session]bool{}
	for _, m := range members {
		f := g.followers.find(topology.ChannelRef{Place: key.Place, Channel: m.Channel})
		if f == nil || len(recipients) >= presenceRecipientsMax {
			continue
		}
		present := f.sessions()
		if len(present) > presenceFanoutMax {
			continue
		}
		for _, s := range present {
			if !seen[s] && g.presence.shouldNotify(s, key, status) {
				seen[s] = true
				recipients = append(recipients, s)
			}
		}
	}
	recipients = slices.Clip(recipients[:min(len(recipients), presenceRecipientsMax)])
	for _, s := range recipients {
		s.sendPresenceEvent(payload)
		if snapshot := g.presence.snapshots[s]; snapshot != nil { // update only after choosing recipients, because sessions share snapshots
			snapshot.statuses[key.id] = status
		}
	}
	return nil
}

// sendPresenceEvent sends a single-user presence event unless the client has subscribed to batches.
// The lock keeps the event from following the first batch.
func (s *session) sendPresenceEvent(payload []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.batchedPresence.Load() {
		s.send(frame.SessionFrame{Payload: payload})
	}
}
