package gateway

import (
	"context"
	"errors"
	"time"

	"parley/internal/admission"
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
	load        *admission.Monitor
	accounts    *accountChecker
	users       *userRegistry
	followers   *followerSet
	opener      *opener
	restorer    *restorer
	hints       *changeHints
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
	l.load.RecordRequest(time.Now())
	if f.Rehomed {
		l.hints.sessionRehomed(p, f.Workspace, l.sessionDeps.now())
	}
	s := newSession(l.tasks.Context(), l.sessionDeps, p, f)
	if !p.add(s) {
		s.close()
		return
	}
	endUrgent := l.load.BeginUrgent()
	timeout := time.AfterFunc(urgentFor, endUrgent)
	l.opener.add(openRequest{session: s, endUrgent: func() { timeout.Stop(); endUrgent() }})
}

// urgentFor is how long an opening session delays the background work of all workspaces. One that takes longer
// waits for its client, its standby or a cutover.
const urgentFor = time.Second

// run opens the session and catches it up.
func (l *sessionLifecycle) run(r openRequest) {
	s := r.session
	defer r.endTurn()
	defer r.endUrgent()
	var state helloState
	err := errCutoverPending
	for errors.Is(err, errCutoverPending) {
		state, err = l.limitedHandshake(r)
		if errors.Is(err, errCutoverPending) {
			r.endTurn()
			r.account = nil
			err = s.waitForCutover(err) // wait without holding an open slot
		}
	}
	defer func() {
		releaseAll(state.fs)
		s.peer.flush()
	}()
	if err == nil && state.unconfirmed {
		err = l.sendConfirmedHello(s, state)
	}
	if err == nil && s.expectsCursors() {
		s.awaitCursors(r.endTurn)
	}
	if err == nil && s.ctx.Err() == nil {
		if err = s.catchUp(state); err == nil {
			l.presence.notifier.queueSnapshot(s)
			l.finishCatchUp(s, state)
		}
	}
	if err != nil && s.ctx.Err() == nil {
		s.refuse(err)
	}
}

// limitedHandshake runs the handshake while holding an open slot.
func (l *sessionLifecycle) limitedHandshake(r openRequest) (helloState, error) {
	slot, err := l.limiter.acquireOpenSlot(r.ctx, r.open.Workspace, r.open.User)
	if err != nil {
		return helloState{}, err
	}
	defer slot.Release()
	return l.handshake(r)
}

// handshake authorizes the user and acquires the followers of the user's channels. It sends the hello
// unless the workspace waits for a standby.
func (l *sessionLifecycle) handshake(r openRequest) (helloState, error) {
	s := r.session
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
	if r.account != nil && r.accountPlace == s.place {
		version, err = r.accountVersion, l.accounts.admit(s, *r.account)
	}
	if r.account == nil || r.accountPlace != s.place || err != nil { // a refusal must not be stale
		err = l.accounts.check(ctx, s)
	}
	if err != nil {
		return helloState{}, err
	}
	l.users.register(s) // subscribe to notices before reading the channel list, so that no change is missed
	l.presence.writer.markDirty(s.user.key)
	if version != l.accounts.version.Load() {
		if err := l.accounts.check(ctx, s); err != nil {
			return helloState{}, err
		}
	}
	syncs := s.user.syncRequests.Load()
	urev, members, err := l.dir.ListOf(ctx, s.place, s.open.User)
	if err != nil {
		return helloState{}, err
	}
	refs, err := channelRefs(s.place, members)
	if err != nil {
		return helloState{}, err
	}
	state := helloState{revs: make([]topology.Rev, len(refs)), urev: urev, syncRequests: syncs}
	if state.fs, err = l.followers.follow(ctx, refs); err != nil {
		return helloState{}, err
	}
	for i, f := range state.fs {
		state.revs[i] = f.currentRev()
	}
	if w, err = s.servedWorkspace(ctx, l.dir.Serving); err != nil { // if the workspace has moved, the hello could be stale
		releaseAll(state.fs)
		return helloState{}, err
	}
	if state.unconfirmed = w.Waits(); !state.unconfirmed {
		s.sendHello(state)
	}
	return state, nil
}

// sendConfirmedHello sends the hello once the standby has confirmed its urev.
func (l *sessionLifecycle) sendConfirmedHello(s *session, state helloState) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if err := awaitConfirmed(ctx, l.dir, s.place); err != nil {
		return err
	}
	s.sendHello(state)
	return nil
}

// finishCatchUp picks up the channels that the user has joined or left during catch-up, and queues the session for
// its remaining state.
func (l *sessionLifecycle) finishCatchUp(s *session, state helloState) {
	if !s.expectsCursors() || s.user.syncRequests.Load() != state.syncRequests {
		s.user.requestSync()
	}
	if s.expectsCursors() {
		l.restorer.add(s)
	}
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
