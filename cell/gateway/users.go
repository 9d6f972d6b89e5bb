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
	key         userKey
	lane        int
	startWorker func(*user) // starts the goroutine that handles the dirty state below; must not block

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

func (u *user) allSessions() []*session {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.sessions)
}

// requestSync schedules a sync of the user's channel list.
func (u *user) requestSync() {
	u.wake(func() { u.listDirty = true })
}

// handleNotice schedules the update that a router notice calls for.
func (u *user) handleNotice(n router.Notice) {
	switch n.Kind {
	case router.NoticeURev:
		u.requestSync()
	case router.NoticeReadState, router.NoticeThread, router.NoticeInbox:
		u.wake(func() { u.queueNotice(n) })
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

// wake calls markDirty under u.mu and starts the user's worker goroutine unless it is already
// running.
func (u *user) wake(markDirty func()) {
	u.mu.Lock()
	markDirty()
	start := !u.working
	u.working = true
	u.mu.Unlock()
	if start {
		u.startWorker(u)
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
				u.requestSync() // retry before the next tick, because a new conversation's messages wait for this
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
		g.peers.flush()
		if err != nil && !g.tasks.waitToRetry(ctx, "sync channel list and read states", err) {
			return
		}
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
	s.user.requestSync()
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
		s.user.wake(func() { s.user.allReadsDirty = true })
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
