package gateway

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// session is one opening of a client's socket at this gateway.
type session struct {
	g      *Gateway
	peer   *peer
	open   frame.Open
	lane   int    // of the user's frames
	number uint64 // of the opening on its link

	ctx    context.Context //nolint:containedctx // the session's own life
	cancel context.CancelFunc

	mu             sync.Mutex
	place          topology.Place // set once, by begin, before hello
	user           *user          // the same
	helloSent      bool
	closed         bool
	idle           bool
	cursors        map[topology.ChannelID]topology.Rev // nil once catch-up began, or if none are expected
	cursorsDone    chan struct{}                       // closed when all cursors are there; nil as above
	ready          bool                                // resumed is closed
	signedOutAt    int64                               // µs: as the user's SignedOut was at the opening
	revokedSignIns string                              // the user's Ended then
	live           bool                                // urev counts: changes of the list of channels are told
	urev           topology.URev
	subs           subscriptions                       // joined, or on the way
	posts          map[topology.ChannelID][]frame.Post // nil while none waits
	leftAt         map[topology.ChannelID]topology.Rev // where following a channel ended, if it did
	unsubscribing  map[topology.ChannelID]bool         // those that are waited out: see lose
	inFlight       int                                 // requests without an answer
}

// cursorsMax bounds a session's cursors, over all its resume frames.
const cursorsMax = chat.CursorsMax + 1 // and the user's own

func newSession(p *peer, f frame.Open) *session {
	s := &session{
		g: p.g, peer: p, open: f, lane: frame.LaneOf(string(f.User)), number: p.opens.Add(1),
	}
	if s.expectsCursors() {
		s.cursors, s.cursorsDone = map[topology.ChannelID]topology.Rev{}, make(chan struct{})
	}
	s.ctx, s.cancel = context.WithCancel(p.g.ctx)
	return s
}

// expectsCursors reports whether cursors are to come.
func (s *session) expectsCursors() bool { return s.open.ResumeExpected || s.open.Rehomed }

// resume takes cursors.
func (s *session) resume(cs []frame.Cursor, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready || s.cursorsDone == nil {
		return
	}
	for _, c := range cs {
		if s.cursors != nil && len(s.cursors) < cursorsMax {
			s.cursors[c.Channel] = c.Rev
		}
	}
	if last {
		s.ready = true
		close(s.cursorsDone)
	}
}

// close ends the session here; it may be called more than once.
func (s *session) close() {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	s.closed = true
	subs := s.subs
	s.subs = nil
	s.mu.Unlock()
	s.cancel()
	for _, f := range subs {
		f.drop(s)
	}
	s.peer.mu.Lock()
	if s.peer.sessions[s.open.Session] == s {
		delete(s.peer.sessions, s.open.Session)
	}
	s.peer.mu.Unlock()
	g := s.g
	g.unregisterSession(s)
	g.metrics.sessions.Dec()
	g.mu.Lock()
	g.sessions--
	close(g.sessionClosed)
	g.sessionClosed = make(chan struct{})
	g.mu.Unlock()
}

// channels are those that the session follows.
func (s *session) channels() []topology.ChannelID {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]topology.ChannelID, len(s.subs))
	for i, f := range s.subs {
		out[i] = f.ref.Channel
	}
	return out
}

func (s *session) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// send queues an event for this session alone.
func (s *session) send(f frame.SessionFrame) {
	f.Session = s.open.Session
	lane := s.lane
	if f.Channel != "" && f.Channel != chat.UserCursor {
		lane = frame.LaneOf(string(f.Channel))
	}
	s.peer.send(lane, f)
}

// start opens the session and brings it up to now.
func (s *session) start(context.Context) {
	leaveBurst := s.g.burst.enter()
	defer leaveBurst()
	var state helloState
	err := errCutoverPending
	for errors.Is(err, errCutoverPending) {
		state, err = s.withOpenSlot(s.handshake)
		if errors.Is(err, errCutoverPending) {
			err = s.waitForCutover(err) // without a place among those being opened
		}
	}
	defer func() {
		for _, f := range state.fs {
			f.release()
		}
		s.peer.flush()
	}()
	if err == nil && s.expectsCursors() {
		s.awaitCursors(leaveBurst)
	}
	if err == nil && s.ctx.Err() == nil {
		err = s.catchUp(state)
	}
	leaveBurst()
	if err == nil && s.ctx.Err() == nil {
		err = s.finishCatchUp()
	}
	if err != nil && s.ctx.Err() == nil {
		s.refuse(err)
	}
}

// awaitCursors waits until all cursors are there. Others don't wait for a client that takes its
// time with them; an edge sends them at once.
func (s *session) awaitCursors(leaveBurst func()) {
	select {
	case <-s.cursorsDone:
		return
	default:
	}
	if s.open.ResumeExpected {
		leaveBurst()
	}
	select {
	case <-s.cursorsDone:
	case <-s.ctx.Done():
	}
}

// withOpenSlot opens the session when there is room among those being opened.
func (s *session) withOpenSlot(open func() (helloState, error)) (helloState, error) {
	select {
	case s.g.openSem <- struct{}{}:
		defer func() { <-s.g.openSem }()
		defer s.g.acquireTimeSlice(s.ctx)()
		return open()
	case <-s.ctx.Done():
		return helloState{}, s.ctx.Err()
	}
}

// refuse tells the edge that the session is not served, or no longer.
func (s *session) refuse(err error) {
	if problem.Is(err, problem.Moved) {
		s.notifyMoved()
	} else {
		s.peer.send(frame.Control, frame.Refused{
			Session: s.open.Session, Kind: problem.KindOf(err), Detail: problem.Show(err), RetryMS: retryMS,
		})
	}
	s.peer.flush()
	s.close()
}

// notifyMoved tells the edge that the workspace is not served here at its epoch.
func (s *session) notifyMoved() {
	ctx, cancel := context.WithTimeout(s.g.ctx, requestTimeout)
	defer cancel()
	f := frame.Moved{Workspace: s.open.Workspace}
	if w, err := s.g.deps.Directory.Settled(ctx, s.open.Workspace); err == nil && w.State != directory.StateDeleted {
		f.Epoch, f.Cell = w.Epoch, s.g.ownerOf(w)
	}
	s.peer.sendMoved(s, f)
}

// helloState is where a session was when it said hello: fs are held, revs theirs then.
type helloState struct {
	fs   []*follower
	revs []topology.Rev
}

// handshake checks who it is and says hello.
func (s *session) handshake() (helloState, error) {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	dir := s.g.deps.Directory
	w, err := s.servedWorkspace(ctx, dir.Workspace)
	if err != nil {
		return helloState{}, err
	}
	s.mu.Lock()
	s.place = w.Place()
	s.mu.Unlock()
	version := s.g.statusVersion.Load()
	if err := s.checkAccountStatus(ctx); err != nil {
		return helloState{}, err
	}
	s.g.registerSession(s) // notices are heard from here on, so that nothing falls between
	if version != s.g.statusVersion.Load() {
		if err := s.checkAccountStatus(ctx); err != nil {
			return helloState{}, err
		}
	}
	urev, members, err := dir.ListOf(ctx, s.place, s.open.User)
	if err != nil {
		return helloState{}, err
	}
	refs := make([]topology.ChannelRef, len(members))
	for i, m := range members {
		refs[i] = topology.ChannelRef{Place: s.place, Channel: m.Channel}
	}
	state := helloState{revs: make([]topology.Rev, len(refs))}
	if state.fs, err = s.g.follow(ctx, refs); err != nil {
		return helloState{}, err
	}
	for i, f := range state.fs {
		state.revs[i] = f.currentRev()
	}
	if _, err := s.servedWorkspace(ctx, dir.Serving); err != nil { // else the hello may lack what another cell has by now
		for _, f := range state.fs {
			f.release()
		}
		return helloState{}, err
	}
	s.sendHello(state, urev)
	return state, nil
}

func (s *session) sendHello(state helloState, urev topology.URev) {
	h := chat.Hello{
		Type: chat.TypeHello, SessionID: fmt.Sprintf("%s-%d", s.peer.edge, s.open.Session), WorkspaceID: s.open.Workspace,
		UserID: s.open.User, URev: urev, Channels: make([]chat.HelloChannel, len(state.fs)), HeartbeatS: int(heartbeatInterval.Seconds()),
	}
	for i, f := range state.fs {
		h.Channels[i] = chat.HelloChannel{ID: f.ref.Channel, Rev: state.revs[i]}
	}
	s.mu.Lock()
	s.urev, s.helloSent = urev, true
	if s.signedOutAt > 0 { // the edge knows when the token was made
		h.SignedOutTS = new(chat.Timestamp(s.signedOutAt))
	}
	h.Ended = s.revokedSignIns // it knows by what the socket was opened, too
	s.mu.Unlock()
	s.peer.send(frame.Control, frame.Opened{Session: s.open.Session, Payload: chat.Encode(h)})
	s.peer.flush()
}

// catchUp brings every channel from its cursor to now, and the list of channels.
// A channel without a cursor starts where the hello said, or at its gaining.
func (s *session) catchUp(state helloState) error {
	s.mu.Lock()
	cursors := s.cursors
	s.cursors = nil
	s.mu.Unlock()
	if !s.expectsCursors() {
		cursors = nil
	}
	gained, err := s.catchUpList(cursors)
	if err != nil {
		return err
	}
	checked := make([]topology.Rev, len(state.fs))
	for i, f := range state.fs {
		checked[i] = f.currentRev()
	}
	members, err := s.memberships() // after the revs: see place
	if err != nil {
		return err
	}
	for i, f := range state.fs {
		m, ok := members[f.ref.Channel]
		if !ok {
			continue // left since: the list of channels says so
		}
		c, resumed := cursors[f.ref.Channel]
		if !resumed {
			if c = state.revs[i]; gained[f.ref.Channel] && m.JoinedRev > 0 {
				c = min(c, m.JoinedRev-1)
			}
		}
		if err := s.ensureSubscribed(startPosition{f: f, member: m, checked: checked[i], cursor: c, resumed: resumed && s.open.ResumeExpected}); err != nil {
			return err
		}
	}
	if err := s.rejectUnknownCursors(cursors, members, gained); err != nil {
		return err
	}
	s.mu.Lock()
	s.live = true
	s.mu.Unlock()
	s.g.presence.queueSnapshot(s)
	return nil
}

// finishCatchUp tells the session what nobody waits for, after those who are on their way.
func (s *session) finishCatchUp() error {
	s.g.burst.wait(s.ctx)
	if s.open.Rehomed {
		_ = sleep.For(s.ctx, readStateDelay)
	}
	if s.ctx.Err() != nil {
		return nil //nolint:nilerr // the session is over
	}
	if s.expectsCursors() {
		return s.sendAllReadStates()
	}
	s.g.syncUser(s.user) // what was gained or lost meanwhile
	return nil
}

// ensureSubscribed follows a channel from a place on, unless it does already.
func (s *session) ensureSubscribed(at startPosition) error {
	if !s.claim(at.f) {
		return nil
	}
	joined, err := s.subscribe(at)
	if !joined {
		s.unclaim(at.f)
	}
	s.peer.flush()
	return err
}

func (s *session) memberships() (map[topology.ChannelID]directory.Membership, error) {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	ms, err := s.g.deps.Directory.ChannelsOf(ctx, s.place, s.open.User)
	out := make(map[topology.ChannelID]directory.Membership, len(ms))
	for _, m := range ms {
		out[m.Channel] = m
	}
	return out, err
}

// claim notes that the session is about to follow a channel; false if it does
// already, or has ended. What is claimed is subscribed or given up by subscribe.
func (s *session) claim(f *follower) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.subs.find(f.ref.Channel) != nil {
		return false
	}
	s.subs.add(f)
	f.retain()
	return true
}

// recordLeave notes that the user's leaving ended the following of a channel at a rev.
func (s *session) recordLeave(ch topology.ChannelID, rev topology.Rev) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leftAt == nil {
		s.leftAt = map[topology.ChannelID]topology.Rev{}
	}
	s.leftAt[ch] = max(s.leftAt[ch], rev)
}

// isStaleJoin reports whether a joining is from before such an end: who acts on it is
// late, and what came after it was given already.
func (s *session) isStaleJoin(ch topology.ChannelID, joined topology.Rev) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return joined <= s.leftAt[ch]
}

// unclaim ends what claim began.
func (s *session) unclaim(f *follower) {
	s.mu.Lock()
	claimed := s.subs.find(f.ref.Channel) == f
	if claimed {
		s.subs.drop(f)
	}
	s.mu.Unlock()
	if claimed {
		f.release()
	}
}

// setActive notes whether the user is there.
func (s *session) setActive(active bool) {
	s.mu.Lock()
	s.idle = !active
	key, known := userKey{s.place, s.open.User}, s.user != nil
	s.mu.Unlock()
	if known {
		s.g.markPresenceDirty(key)
	}
}
