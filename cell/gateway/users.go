package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/router"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

type userKey struct {
	topology.Place
	id topology.UserID
}

// user is the state shared by one user's sessions on this gateway.
type user struct {
	key  userKey
	lane int

	mu            sync.Mutex
	sessions      []*session                       // usually only a few
	working       bool                             // runUserWorker is running
	listDirty     bool                             // the channel list needs to be synced
	dirtyReads    map[router.Notice]struct{}       // state that needs to be sent
	allReadsDirty bool                             // all read states and the inbox need to be sent
	typed         map[topology.ChannelID]time.Time // time of the last typing event per channel

	// readStateMu is held from loading read states until they are sent, so that an older state
	// cannot overwrite a newer one. It must be acquired before any other lock.
	readStateMu sync.Mutex
}

// readStateBatch is the number of read states that are sent per lock of a lane.
const readStateBatch = 100

// registerSession adds a session to its user and subscribes to the user's notices.
func (g *Gateway) registerSession(s *session) {
	key := userKey{s.place, s.open.User}
	g.mu.Lock()
	u := g.userLocked(key)
	if u == nil {
		u = &user{key: key, lane: s.lane}
		g.users[key.id] = append(g.users[key.id], u)
	}
	u.mu.Lock()
	s.mu.Lock()
	s.user = u
	if !s.closed && !slices.Contains(u.sessions, s) { // the handshake may be repeated after waiting for a cutover
		u.sessions = append(u.sessions, s)
		g.sessionCounts[key.Workspace]++
	}
	s.mu.Unlock()
	u.mu.Unlock()
	g.removeUserIfIdle(u)
	g.mu.Unlock()
	g.subscribeUser(key.id)
	g.markPresenceDirty(key)
}

// subscribeUser subscribes to a user's notices. Every session calls it, so that none proceeds
// before the subscription is active. The router may be slow, so no lock is held; if the user
// disconnects in the meantime, the subscription is removed again.
func (g *Gateway) subscribeUser(id topology.UserID) {
	g.bus.Follow(router.UserTopic(id))
	g.unsubscribeUserIfIdle(id)
}

// unregisterSession removes a closed session from its user.
func (g *Gateway) unregisterSession(s *session) {
	s.mu.Lock()
	u := s.user
	s.mu.Unlock()
	if u == nil {
		return
	}
	g.mu.Lock()
	u.mu.Lock()
	before := len(u.sessions)
	u.sessions = slices.DeleteFunc(u.sessions, func(other *session) bool { return other == s })
	if g.sessionCounts[u.key.Workspace] -= before - len(u.sessions); g.sessionCounts[u.key.Workspace] <= 0 {
		delete(g.sessionCounts, u.key.Workspace)
	}
	u.mu.Unlock()
	g.removeUserIfIdle(u)
	g.mu.Unlock()
	g.markPresenceDirty(u.key)
}

// removeUserIfIdle removes a user that has no sessions. The caller must hold g.mu.
func (g *Gateway) removeUserIfIdle(u *user) {
	u.mu.Lock()
	gone := len(u.sessions) == 0
	u.mu.Unlock()
	if !gone {
		return
	}
	id := u.key.id
	g.users[id] = slices.DeleteFunc(g.users[id], func(other *user) bool { return other == u })
	delete(g.needsResync, u)
	if len(g.users[id]) == 0 {
		delete(g.users, id)
		g.bus.Unfollow(router.UserTopic(id))
	}
}

func (g *Gateway) userLocked(key userKey) *user {
	for _, u := range g.users[key.id] {
		if u.key == key {
			return u
		}
	}
	return nil
}

// user returns the user's state, or nil if the user has no sessions on this gateway.
func (g *Gateway) user(key userKey) *user {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.userLocked(key)
}

// usersByID returns the user's state for each workspace generation.
func (g *Gateway) usersByID(id topology.UserID) []*user {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.users[id])
}

func (u *user) allSessions() []*session {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.sessions)
}

// syncUser schedules a sync of the user's channel list.
func (g *Gateway) syncUser(u *user) {
	g.wakeUser(u, func() { u.listDirty = true })
}

// handleNotice schedules the update that a router notice calls for.
func (g *Gateway) handleNotice(u *user, n router.Notice) {
	switch n.Kind {
	case router.NoticeURev:
		g.syncUser(u)
	case router.NoticeReadState, router.NoticeThread, router.NoticeInbox:
		g.wakeUser(u, func() { u.queueNotice(n) })
	case router.NoticeEvent:
		u.sendTransient([]byte(n.Event))
	}
}

// sendTransient queues an event that is not stored for each of the user's sessions that has received
// its hello.
func (u *user) sendTransient(payload []byte) {
	for _, s := range u.allSessions() {
		s.mu.Lock()
		if s.helloSent && !s.closed {
			s.send(frame.SessionFrame{Payload: payload})
		}
		s.mu.Unlock()
	}
}

// wakeUser calls markDirty under u.mu and starts the user's worker goroutine unless it is already
// running.
func (g *Gateway) wakeUser(u *user, markDirty func()) {
	u.mu.Lock()
	markDirty()
	start := !u.working
	u.working = true
	u.mu.Unlock()
	if start {
		g.spawn(func(ctx context.Context) { g.runUserWorker(ctx, u) })
	}
}

func (g *Gateway) runUserWorker(ctx context.Context, u *user) {
	for {
		u.mu.Lock()
		list, reads, all := u.listDirty, u.dirtyReads, u.allReadsDirty
		if (!list && len(reads) == 0 && !all) || len(u.sessions) == 0 || ctx.Err() != nil {
			u.working = false
			u.mu.Unlock()
			return
		}
		u.listDirty, u.dirtyReads, u.allReadsDirty = false, nil, false
		u.mu.Unlock()
		var err error
		if list {
			if err = g.syncChannelList(ctx, u); err != nil {
				g.syncUser(u) // retry before the next tick, because a new conversation's messages wait for this
			}
		}
		if readErr := g.sendStateEvents(ctx, u, reads, all); readErr != nil {
			u.mu.Lock()
			u.allReadsDirty = true
			for n := range reads { // the full state omits closed conversations
				u.queueNotice(n)
			}
			u.mu.Unlock()
			err = readErr
		}
		g.flush()
		if err != nil && !g.waitToRetry(ctx, "sync channel list and read states", err) {
			return
		}
	}
}

// scheduleResync marks the user's channel list to be synced again on the next tick.
func (g *Gateway) scheduleResync(u *user) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.userLocked(u.key) == u {
		g.needsResync[u] = struct{}{}
	}
}

// resyncUsers syncs the users marked by scheduleResync.
func (g *Gateway) resyncUsers() {
	g.mu.Lock()
	us := g.needsResync
	g.needsResync = map[*user]struct{}{}
	g.mu.Unlock()
	for u := range us {
		g.syncUser(u)
	}
}

// sendReadStates is like sendStateEvents, for the read states of channels.
func (g *Gateway) sendReadStates(ctx context.Context, u *user, chs map[topology.ChannelID]struct{}, all bool) error {
	notices := make(map[router.Notice]struct{}, len(chs))
	for ch := range chs {
		notices[router.Notice{Kind: router.NoticeReadState, Channel: ch}] = struct{}{}
	}
	return g.sendStateEvents(ctx, u, notices, all)
}

// sendStateEvents sends the state that the given notices name, or all state, to each of the
// user's sessions.
func (g *Gateway) sendStateEvents(ctx context.Context, u *user, reads map[router.Notice]struct{}, all bool) error {
	if !all && len(reads) == 0 {
		return nil
	}
	u.readStateMu.Lock()
	defer u.readStateMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	events, err := g.loadStateEvents(ctx, u.key, reads, all)
	if err != nil {
		return err
	}
	if serving, err := g.stillServes(ctx, u.key.Place); !serving { // if the workspace has moved, the target cell sends fresh states
		return err
	}
	for _, payload := range events {
		for _, s := range u.allSessions() {
			s.send(frame.SessionFrame{Payload: payload})
		}
	}
	return nil
}

func readStateEvent(st chat.ReadState) []byte {
	return chat.Encode(chat.ReadStateEvent{Type: chat.TypeReadState, ReadState: st})
}

// readStateConcurrency is small so that, during a reconnect burst, opening sessions takes priority
// over computing unread badges.
const readStateConcurrency = 4

// readStateDelay postpones unread badges for sessions that came from another gateway. Their clients
// already have recent counts, and new messages take priority.
const readStateDelay = 500 * time.Millisecond

// loadReadStates acquires a slot in readStateSem, schedules a channel list sync and loads all of
// the user's read states. It releases the slot before anything is sent, so that a stalled link
// cannot delay other sessions.
func (s *session) loadReadStates(ctx context.Context) ([][]byte, error) {
	select {
	case s.g.readStateSem <- struct{}{}:
		defer func() { <-s.g.readStateSem }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	s.g.syncUser(s.user)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.g.loadAllStateEvents(ctx, s.user.key)
}

// sendAllReadStates sends all of the user's read states to a resumed session.
func (s *session) sendAllReadStates() error {
	s.user.readStateMu.Lock()
	defer s.user.readStateMu.Unlock()
	states, err := s.loadReadStates(s.ctx)
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if err == nil {
		var serving bool
		if serving, err = s.g.stillServes(ctx, s.place); err == nil && !serving {
			return errMoved()
		}
	}
	if err != nil { // the session is already live, so retry in the background
		s.g.log.Warn("failed to load read states; will retry", "user", string(s.open.User), "err", err)
		s.g.wakeUser(s.user, func() { s.user.allReadsDirty = true })
		return nil
	}
	for part := range slices.Chunk(states, readStateBatch) {
		release, err := s.peer.lockLane(s.ctx, s.lane)
		if err != nil {
			return err
		}
		for _, payload := range part {
			s.send(frame.SessionFrame{Payload: payload})
		}
		release()
		s.peer.flush()
	}
	return nil
}
