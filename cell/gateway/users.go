package gateway

import (
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

type userKey struct {
	topology.Place
	id topology.UserID
}

// user is a user with sessions at this gateway.
type user struct {
	key  userKey
	lane int

	mu            sync.Mutex
	sessions      []*session                       // one or a few
	working       bool                             // work runs
	listDirty     bool                             // work is to look at the list of channels
	dirtyReads    map[topology.ChannelID]struct{}  // work is to send these read states
	allReadsDirty bool                             // or all of them
	typed         map[topology.ChannelID]time.Time // when the user's typing was last told

	// readStateMu is held from when read states are read until they are sent: else a session is
	// shown older ones last. It comes before the other locks.
	readStateMu sync.Mutex
}

// readsPendingMax bounds the read states that wait one by one.
const readsPendingMax = 100

// registerSession notes a session of its user, and hears the user's notices.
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
	if !s.closed && !slices.Contains(u.sessions, s) { // it may have waited for its workspace, and come again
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

// subscribeUser hears a user's notices, for each session anew, so that none goes on
// before they are heard. The router may be slow to answer: no lock is held
// meanwhile, and a user who has gone since is not heard any more.
func (g *Gateway) subscribeUser(id topology.UserID) {
	g.bus.Follow(router.UserTopic(id))
	g.unsubscribeUserIfIdle(id)
}

// unregisterSession forgets an ended session.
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

// removeUserIfIdle forgets a user without sessions. The caller holds g.mu.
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

// user is a user with sessions here, else nil.
func (g *Gateway) user(key userKey) *user {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.userLocked(key)
}

// usersByID are the users with an id, over places.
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

// syncUser looks at the user's list of channels soon.
func (g *Gateway) syncUser(u *user) {
	g.wakeUser(u, func() { u.listDirty = true })
}

// handleNotice takes a notice about a user.
func (g *Gateway) handleNotice(u *user, n router.Notice) {
	switch n.Kind {
	case router.NoticeURev:
		g.syncUser(u)
	case router.NoticeReadState:
		g.wakeUser(u, func() {
			if len(u.dirtyReads) >= readsPendingMax {
				u.allReadsDirty = true
				return
			}
			if u.dirtyReads == nil {
				u.dirtyReads = map[topology.ChannelID]struct{}{}
			}
			u.dirtyReads[n.Channel] = struct{}{}
		})
	}
}

// wakeUser notes work for a user; one goroutine per user does it.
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
				g.scheduleResync(u)
			}
		}
		if readErr := g.sendReadStates(ctx, u, reads, all); readErr != nil {
			u.mu.Lock()
			u.allReadsDirty = true
			u.mu.Unlock()
			err = readErr
		}
		g.flush()
		if err != nil && !g.waitToRetry(ctx, "a user's channels or read states", err) {
			return
		}
	}
}

// scheduleResync notes a user whose list of channels has to be looked at again.
func (g *Gateway) scheduleResync(u *user) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.userLocked(u.key) == u {
		g.needsResync[u] = struct{}{}
	}
}

// resyncUsers looks again at those noted.
func (g *Gateway) resyncUsers() {
	g.mu.Lock()
	us := g.needsResync
	g.needsResync = map[*user]struct{}{}
	g.mu.Unlock()
	for u := range us {
		g.syncUser(u)
	}
}

// sendReadStates sends all of the user's sessions the read state of channels.
func (g *Gateway) sendReadStates(ctx context.Context, u *user, reads map[topology.ChannelID]struct{}, all bool) error {
	if !all && len(reads) == 0 {
		return nil
	}
	u.readStateMu.Lock()
	defer u.readStateMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var states []chat.ReadState
	if all {
		var err error
		if states, err = g.deps.Unread.All(ctx, u.key.Place, u.key.id); err != nil {
			return err
		}
	}
	for ch := range reads {
		if all {
			break
		}
		st, err := g.deps.Unread.State(ctx, u.key.Place, u.key.id, ch)
		switch {
		case problem.Is(err, problem.Denied), problem.Is(err, problem.NotFound): // no longer a member
		case err != nil:
			return err
		default:
			states = append(states, st)
		}
	}
	if serving, err := g.stillServes(ctx, u.key.Place); !serving { // where it is now they are told anew
		return err
	}
	for _, st := range states {
		payload := readStateEvent(st)
		for _, s := range u.allSessions() {
			s.send(frame.SessionFrame{Payload: payload})
		}
	}
	return nil
}

func readStateEvent(st chat.ReadState) []byte {
	return chat.Encode(chat.ReadStateEvent{Type: chat.TypeReadState, ReadState: st})
}

// readStateConcurrency is few: when hundreds of sessions come at once, those that can't say anything yet
// come before the badges of others.
const readStateConcurrency = 4

// readStateDelay is when the badges of sessions that came from another gateway are counted: their clients
// have those of a moment ago, and what people say meanwhile goes first.
const readStateDelay = 500 * time.Millisecond

// loadReadStates is the user's read state, whole, in the session's turn, which begins with a look at
// what the user has gained or lost meanwhile. The turn ends before anything is sent: a link that
// hangs must not hold up others' badges.
func (s *session) loadReadStates(ctx context.Context) ([]chat.ReadState, error) {
	select {
	case s.g.readStateSem <- struct{}{}:
		defer func() { <-s.g.readStateSem }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	s.g.syncUser(s.user)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.g.deps.Unread.All(ctx, s.place, s.open.User)
}

// sendAllReadStates sends a resumed session the user's read state, whole.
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
	if err != nil { // the session is live: this can come later
		s.g.log.Warn("read states not sent yet", "user", string(s.open.User), "err", err)
		s.g.wakeUser(s.user, func() { s.user.allReadsDirty = true })
		return nil
	}
	for part := range slices.Chunk(states, readsPendingMax) {
		release, err := s.peer.lockLane(s.ctx, s.lane)
		if err != nil {
			return err
		}
		for _, st := range part {
			s.send(frame.SessionFrame{Payload: readStateEvent(st)})
		}
		release()
		s.peer.flush()
	}
	return nil
}
