package gateway

import (
	"slices"
	"sync"
	"time"

	"parley/cell/router"
	"parley/internal/topology"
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
	working       bool                             // userWorker.run is running
	listDirty     bool                             // the channel list needs to be synced
	dirtyReads    map[router.Notice]struct{}       // state that needs to be sent
	allReadsDirty bool                             // all read states and the inbox need to be sent
	typed         map[topology.ChannelID]time.Time // time of the last typing event per channel

	// readStateMu is held from loading read states until they are sent, so that an older state
	// cannot overwrite a newer one. It must be acquired before any other lock.
	readStateMu sync.Mutex
}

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

// noticesPendingMax limits the notices that are queued individually for a user. Beyond it, all of
// the user's state is sent instead.
const noticesPendingMax = 100

// queueNotice marks the state that a notice names as dirty. The caller must hold u.mu.
func (u *user) queueNotice(n router.Notice) {
	if len(u.dirtyReads) >= noticesPendingMax {
		u.allReadsDirty = true
		return
	}
	if u.dirtyReads == nil {
		u.dirtyReads = map[router.Notice]struct{}{}
	}
	u.dirtyReads[n] = struct{}{}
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
