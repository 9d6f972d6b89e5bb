package gateway

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"parley/internal/gctune"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// sessionLifecycle admits sessions, takes them through the handshake and catch-up, and unregisters
// them when they close.
type sessionLifecycle struct {
	dir         Directory
	tasks       *taskGroup
	admission   *sessionCounter
	limiter     *setupLimiter
	burst       *reconnectBurst
	accounts    *accountChecker
	users       *userRegistry
	followers   *followerSet
	states      *stateSender
	presence    *presenceService
	sessionDeps *sessionDeps
}

// open starts a session. Reusing an open session's ID is a protocol error by the edge; the new
// session replaces the old one as if Close had been sent.
func (l *sessionLifecycle) open(p *peer, f frame.Open) {
	if old := p.find(f.Session); old != nil {
		old.close()
	}
	if reason := l.admission.admit(); reason != nil {
		p.sendControl(frame.Refused{Session: f.Session, Kind: reason.Kind, Detail: reason.Msg, RetryMS: retryMS})
		return
	}
	if !f.Rehomed { // users wait for a rehomed session, so it must not trigger a collection
		gctune.ConnectionOpened()
	}
	s := newSession(l.tasks.Context(), l.sessionDeps, p, f)
	if !p.add(s) {
		s.close()
		return
	}
	l.tasks.Go(func(context.Context) { l.run(s) })
}

// run opens the session and catches it up.
func (l *sessionLifecycle) run(s *session) {
	leaveBurst := l.burst.enter()
	defer leaveBurst()
	var state helloState
	err := errCutoverPending
	for errors.Is(err, errCutoverPending) {
		state, err = l.limitedHandshake(s)
		if errors.Is(err, errCutoverPending) {
			err = s.waitForCutover(err) // wait without holding an open slot
		}
	}
	defer func() {
		for _, f := range state.fs {
			f.release()
		}
		s.peer.flush()
	}()
	if err == nil && state.unconfirmed {
		err = l.sendConfirmedHello(s, state, leaveBurst)
	}
	if err == nil && s.expectsCursors() {
		s.awaitCursors(leaveBurst)
	}
	if err == nil && s.ctx.Err() == nil {
		if err = s.catchUp(state); err == nil {
			l.presence.notifier.queueSnapshot(s)
		}
	}
	leaveBurst()
	if err == nil && s.ctx.Err() == nil {
		err = l.finishCatchUp(s)
	}
	if err != nil && s.ctx.Err() == nil {
		s.refuse(err)
	}
}

// limitedHandshake runs the handshake while holding an open slot and a time slice.
func (l *sessionLifecycle) limitedHandshake(s *session) (helloState, error) {
	slot, err := l.limiter.acquireOpenSlot(s.ctx, s.open.Workspace, s.open.User)
	if err != nil {
		return helloState{}, err
	}
	defer slot.Release()
	defer l.limiter.acquireTimeSlice(s.ctx, s.open.Workspace)()
	return l.handshake(s)
}

// handshake authorizes the user and acquires the followers of the user's channels. It sends the hello
// unless the workspace waits for a standby.
func (l *sessionLifecycle) handshake(s *session) (helloState, error) {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	w, err := s.servedWorkspace(ctx, l.dir.Workspace)
	if err != nil {
		return helloState{}, err
	}
	s.mu.Lock()
	s.place, s.timeline = w.Place(), w.Timeline
	s.mu.Unlock()
	version := l.accounts.version.Load()
	if err := l.accounts.check(ctx, s); err != nil {
		return helloState{}, err
	}
	l.users.register(s) // subscribe to notices before reading the channel list, so that no change is missed
	l.presence.writer.markDirty(s.user.key)
	if version != l.accounts.version.Load() {
		if err := l.accounts.check(ctx, s); err != nil {
			return helloState{}, err
		}
	}
	urev, members, err := l.dir.ListOf(ctx, s.place, s.open.User)
	if err != nil {
		return helloState{}, err
	}
	refs, err := channelRefs(s.place, members)
	if err != nil {
		return helloState{}, err
	}
	state := helloState{revs: make([]topology.Rev, len(refs)), urev: urev}
	if state.fs, err = l.followers.follow(ctx, refs); err != nil {
		return helloState{}, err
	}
	for i, f := range state.fs {
		state.revs[i] = f.currentRev()
	}
	if w, err = s.servedWorkspace(ctx, l.dir.Serving); err != nil { // if the workspace has moved, the hello could be stale
		for _, f := range state.fs {
			f.release()
		}
		return helloState{}, err
	}
	if state.unconfirmed = w.Waits(); !state.unconfirmed {
		s.sendHello(state)
	}
	return state, nil
}

// slowConfirmation is how long a session that waits for a standby counts as part of a reconnect burst,
// to which the background work of all workspaces yields.
const slowConfirmation = 100 * time.Millisecond

// sendConfirmedHello sends the hello once the standby has confirmed its urev.
func (l *sessionLifecycle) sendConfirmedHello(s *session, state helloState, leaveBurst func()) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	defer time.AfterFunc(slowConfirmation, leaveBurst).Stop()
	if err := awaitConfirmed(ctx, l.dir, s.place); err != nil {
		return err
	}
	s.sendHello(state)
	return nil
}

// readStateDelay postpones unread badges for sessions that came from another gateway. Their clients
// already have recent counts, and new messages take priority. A move rehomes all sessions at once, so each
// adds a random part of readStateJitter.
const readStateDelay, readStateJitter = 500 * time.Millisecond, time.Second

// finishCatchUp sends low-priority state after yielding to other sessions that are opening.
func (l *sessionLifecycle) finishCatchUp(s *session) error {
	l.burst.wait(s.ctx)
	if s.open.Rehomed {
		_ = sleep.For(s.ctx, readStateDelay+rand.N(readStateJitter))
		sendModalsVersion(s, l.dir)
	}
	if s.ctx.Err() != nil {
		return nil //nolint:nilerr // the session is closed
	}
	if s.expectsCursors() {
		return l.states.sendAllReadStates(s)
	}
	s.user.requestSync() // pick up channels joined or left during catch-up
	return nil
}

// release unregisters a closed session.
func (l *sessionLifecycle) release(s *session) {
	if s.batchedPresence.Load() {
		l.presence.watcher.subscribe(s, nil)
	}
	if u := l.users.unregister(s); u != nil {
		l.presence.writer.markDirty(u.key)
	}
	l.admission.release()
}
