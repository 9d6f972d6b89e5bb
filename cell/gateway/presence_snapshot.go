package gateway

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/cell/presence"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// storeHealth is whether presence can be known. It is the presence state's, under
// its lock.
type storeHealth struct {
	failingSince time.Time // since when the store fails; zero: its last answer was good
	lastFailure  time.Time // when it failed last
	unavailable  bool      // sessions were told that nothing is known
	toResync     []topology.Place
}

const (
	// presenceOutageDelay is for how long the store must fail before sessions are told: a
	// fail-over is no reason.
	presenceOutageDelay = 5 * time.Second
	// presenceRecoveryDelay is for how long it must work again before it is believed: it may
	// have been emptied, and all gateways write what is theirs within presenceRenew.
	presenceRecoveryDelay = presenceRenewInterval + 2*time.Second
	// presenceResyncBatch is how many places are told in one turn when it is back.
	presenceResyncBatch = 10
)

// recordResult notes how the store answered.
func (p *presenceState) recordResult(ctx context.Context, now time.Time, err error) {
	if err != nil && ctx.Err() != nil {
		return // that was us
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

// checkPresenceStore tells sessions when presence can't be known for a while, and, place
// by place, when it can be again: everybody is offline then, but for those who are
// told after that.
func (g *Gateway) checkPresenceStore(ctx context.Context, now time.Time) {
	h := &g.presence.store
	byPlace := map[topology.Place][]*session{}
	groupSessions := func() {
		for _, s := range g.allSessions() {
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
	switch {
	case wentDown:
		g.log.Warn("presence is unknown: its store is away")
		g.resetPresence(g.allSessions(), presence.Unknown)
		g.flush()
	case recovered:
		g.log.Info("presence is known again")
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
		g.flush()
	}
}

func (g *Gateway) resyncPresence(ctx context.Context, place topology.Place, ss []*session) {
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	g.resetPresence(ss, presence.Offline)
	if err := g.sendPresenceSnapshot(callCtx, place, ss); err != nil && ctx.Err() == nil {
		g.log.Warn("presence not told; trying again", "workspace", string(place.Workspace), "err", err)
		g.presence.mu.Lock()
		g.presence.store.toResync = append(g.presence.store.toResync, place)
		g.presence.mu.Unlock()
	}
}

// resetPresence tells sessions one status of everybody: what they knew is over.
func (g *Gateway) resetPresence(ss []*session, status presence.Status) {
	payload := chat.Encode(chat.PresenceEvent{Type: chat.TypePresence, Status: status.String()})
	for _, s := range ss {
		delete(g.presence.snapshots, s)
		s.send(frame.SessionFrame{Payload: payload})
	}
}

// allSessions is the live sessions of all users.
func (g *Gateway) allSessions() []*session {
	g.mu.Lock()
	var users []*user
	for _, us := range g.users {
		users = append(users, us...)
	}
	g.mu.Unlock()
	var out []*session
	for _, u := range users {
		for _, s := range u.allSessions() {
			if s.isLive() {
				out = append(out, s)
			}
		}
	}
	return out
}

// presenceSnapshot is what sessions were told when they came, and since. Who is there may
// have come a moment before, and the change that says so is still on its way: it is
// told to all others.
type presenceSnapshot struct {
	at       time.Time
	statuses map[topology.UserID]presence.Status
}

// presenceSnapshotTTL is how long a change may be on its way: to be written, to cross the
// router, and to wait for its turn.
const presenceSnapshotTTL = 5 * presenceInterval

// queueSnapshot notes a session that is to be told who is there, once this gateway hears
// of changes: what comes between is in one or the other.
func (p *presenceState) queueSnapshot(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.needSnapshot) < snapshotQueueMax {
		p.needSnapshot[s] = struct{}{}
	}
}

// shouldNotify reports whether a session has to be told a user's status: not its own, not
// what it was told when it came, or will be soon.
func (p *presenceState) shouldNotify(s *session, key userKey, status presence.Status) bool {
	p.mu.Lock()
	_, pending := p.needSnapshot[s]
	p.mu.Unlock()
	if pending || s.open.User == key.id {
		return false
	}
	snapshot := p.snapshots[s]
	return snapshot == nil || snapshot.statuses[key.id] != status
}

// sendPendingSnapshots tells those who came who of their channels is there, unless the
// workspace is a crowd.
func (g *Gateway) sendPendingSnapshots(ctx context.Context) {
	p := &g.presence
	p.mu.Lock()
	pending, unavailable := slices.Collect(maps.Keys(p.needSnapshot)), p.store.unavailable
	clear(p.needSnapshot)
	p.mu.Unlock()
	maps.DeleteFunc(p.snapshots, func(_ *session, snapshot *presenceSnapshot) bool {
		return g.deps.Now().Sub(snapshot.at) >= presenceSnapshotTTL
	})
	if unavailable { // they are told who is there with all others, when it is known again
		g.resetPresence(pending, presence.Unknown)
		g.flush()
		return
	}
	byPlace := map[topology.Place][]*session{}
	for _, s := range pending {
		byPlace[s.place] = append(byPlace[s.place], s)
	}
	for place, ss := range byPlace {
		callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		if err := g.sendPresenceSnapshot(callCtx, place, ss); err != nil && ctx.Err() == nil {
			g.log.Warn("presence not told at opening; trying again", "workspace", string(place.Workspace), "err", err)
			for _, s := range ss {
				p.queueSnapshot(s)
			}
		}
		cancel()
	}
	if len(byPlace) > 0 {
		g.flush()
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
					s.send(frame.SessionFrame{Payload: payloads[u]})
				}
			}
		}
	}
	return nil
}
