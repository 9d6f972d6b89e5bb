package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/directory"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// session is one attachment of a client's socket to this gateway.
type session struct {
	deps   *sessionDeps
	peer   *peer
	open   frame.Open
	lane   int    // lane for the user's frames
	number uint64 // position in the order of opens on the link

	openedAt time.Time

	ctx    context.Context //nolint:containedctx // canceled when the session closes
	cancel context.CancelFunc

	batchedPresence atomic.Bool // the client has subscribed, so it gets no single-user presence events

	mu             sync.Mutex
	place          topology.Place    // set by the handshake, before the hello is sent
	timeline       topology.Timeline // set with place
	user           *user             // set by the handshake, before the hello is sent
	helloSent      bool
	closed         bool
	idle           bool
	away           bool // the user's away setting as of profileVersion
	profileVersion int64
	cursors        map[topology.ChannelID]topology.Rev // nil once catch-up has started, or if no cursors are expected
	cursorsDone    chan struct{}                       // closed when all cursors have arrived; nil if none are expected
	ready          bool                                // cursorsDone is closed
	signedOutAt    int64                               // the user's SignedOut time (µs) when the session opened
	revokedSignIns string                              // the user's Ended list when the session opened
	guest          bool                                // the user is a guest as of roleChanged
	roleChanged    int64
	live           bool // caught up: urev is valid and channel list changes are delivered
	urev           topology.URev
	subs           subscriptions                       // channels that are live or catching up
	posts          []queuedPost                        // running and queued posts, oldest first, at most postsMax; nil if there are none
	leftAt         map[topology.ChannelID]topology.Rev // rev at which the user last left each channel
	unsubscribing  map[topology.ChannelID]bool         // channels being handled by unsubscribeAfterLeave
	deferPresence  bool                                // the first presence subscription waits for the restorer
	deferredUsers  []topology.UserID                   // that subscription, once it has arrived
	inFlight       int                                 // requests awaiting a response
	backlog        *backlogPosts                       // nil unless the link was behind at the latest post
}

// sessionDeps holds the dependencies that all sessions share.
type sessionDeps struct {
	prefetch  bool // catch-up is bound by round trips, not by the CPU
	now       func() time.Time
	log       *slog.Logger
	metrics   *metrics
	dir       Directory
	followers *followerSet
	lists     *listReader
	states    *stateSender
	moves     *moveAnnouncer
	presence  *presenceWriter
	onClose   func(*session) // called once, after the session has left its groups and its link
}

// cursorsMax limits the total number of cursors in a session's resume frames.
const cursorsMax = 2 * sessionChannelsMax // an edge also sends cursors for channels that the user has left

func newSession(ctx context.Context, deps *sessionDeps, p *peer, f frame.Open) *session {
	s := &session{
		deps: deps, peer: p, open: f, lane: frame.LaneOf(string(f.User)), number: p.opens.Add(1), deferPresence: f.Rehomed || f.ResumeExpected,
		openedAt: time.Now(),
	}
	if s.expectsCursors() {
		s.cursors, s.cursorsDone = map[topology.ChannelID]topology.Rev{}, make(chan struct{})
	}
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

// expectsCursors reports whether the edge will send resume cursors.
func (s *session) expectsCursors() bool { return s.open.ResumeExpected || s.open.Rehomed }

// resume records the cursors from a resume frame.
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

// close removes the session from the gateway. It is idempotent.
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
	s.peer.remove(s)
	s.deps.onClose(s)
}

// channels returns the channels that the session subscribes to.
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

// send queues an event for this session only.
func (s *session) send(f frame.SessionFrame) {
	f.Session = s.open.Session
	lane := s.lane
	if f.Channel != "" && f.Channel != chat.UserCursor {
		lane = frame.LaneOf(string(f.Channel))
	}
	s.peer.send(lane, s.timeline, f)
}

// awaitCursors waits until all cursors have arrived. If they have not yet, it first calls beforeWait.
func (s *session) awaitCursors(beforeWait func()) {
	select {
	case <-s.cursorsDone:
		return
	default:
		beforeWait()
	}
	_ = sleep.Until(s.ctx, s.cursorsDone)
}

// refuse reports err to the edge and closes the session.
func (s *session) refuse(err error) {
	if problem.Is(err, problem.Moved) {
		s.deps.moves.notifyMoved(s)
	} else {
		s.peer.sendControl(frame.Refused{
			Session: s.open.Session, Kind: problem.KindOf(err), Detail: problem.Show(err), RetryMS: retryMS,
		})
	}
	s.peer.flush()
	s.close()
}

// helloState holds the followers acquired for a session and the revs sent in its hello.
type helloState struct {
	fs           []*follower
	revs         []topology.Rev
	urev         topology.URev
	syncRequests uint64 // the user's, from before the channel list was read
	unconfirmed  bool   // the hello is not sent yet, because it must wait for the standby
}

func (s *session) sendHello(state helloState) {
	h := chat.Hello{
		Type: chat.TypeHello, SessionID: fmt.Sprintf("%s-%d", s.peer.edge, s.open.Session), EdgeID: s.peer.edge,
		WorkspaceID: s.open.Workspace, UserID: s.open.User, URev: state.urev,
		Channels: make([]chat.HelloChannel, len(state.fs)), HeartbeatS: int(heartbeatInterval.Seconds()),
	}
	for i, f := range state.fs {
		h.Channels[i] = chat.HelloChannel{ID: f.ref.Channel, Rev: state.revs[i]}
	}
	s.mu.Lock()
	s.urev, s.helloSent = state.urev, true
	if s.signedOutAt > 0 { // the edge compares this with the token's issue time
		h.SignedOutTS = new(chat.Timestamp(s.signedOutAt))
	}
	h.Ended = s.revokedSignIns // the edge compares this with the socket's sign-in session
	s.mu.Unlock()
	s.peer.send(frame.Control, s.timeline, frame.Opened{Session: s.open.Session, Payload: chat.Encode(h)})
	s.peer.flush()
}

// catchUp replays the channel list and each channel from their cursors. A channel without a cursor
// starts at the rev in the hello or, if the user has joined it since the "@user" cursor, at the
// join.
func (s *session) catchUp(state helloState) error {
	s.mu.Lock()
	cursors := s.cursors
	s.cursors, s.subs = nil, slices.Grow(s.subs, len(state.fs))
	s.mu.Unlock()
	if err := s.storedCursors(state, cursors); err != nil {
		return err
	}
	if s.deps.prefetch {
		s.deps.followers.deps.pages.prefetch(state.fs, cursors)
	}
	late, err := s.skipToCursor(topology.URev(cursors[chat.UserCursor]))
	if err != nil {
		return err
	}
	defer releaseAll(late)
	gained, err := s.catchUpList(cursors)
	if err != nil {
		return err
	}
	for _, f := range late {
		state.fs, state.revs, gained[f.ref.Channel] = append(state.fs, f), append(state.revs, f.currentRev()), true
	}
	checked := collect.Map(state.fs, (*follower).currentRev)
	members, err := s.memberships() // must be read after the revs; see startPosition
	if err == nil {
		err = s.catchUpConversations(state, members, cursors)
	}
	if err == nil && s.open.Rehomed {
		err = s.addInterruptedJoins(gained, members, cursors)
	}
	if err != nil {
		return err
	}
	for i, f := range state.fs {
		m, ok := members[f.ref.Channel]
		if !ok {
			continue // a conversation, or the user has left, which a channel list event reports
		}
		c, resumed := cursors[f.ref.Channel]
		if !resumed && gained[f.ref.Channel] && m.JoinedRev > 0 {
			c = min(state.revs[i], m.JoinedRev-1)
		} else if !resumed {
			c = state.revs[i]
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
	return nil
}

// interruptedJoinAge is how long after a join a session that has changed gateways may still be without
// the channel's first event.
const interruptedJoinAge = 5 * time.Minute

// addInterruptedJoins adds to gained the channels that the user has just joined and that have no
// cursor. The session's previous gateway sent "gained" for them, but it failed, or the workspace
// moved, before it sent the join event.
func (s *session) addInterruptedJoins(gained map[topology.ChannelID]bool, members map[topology.ChannelID]directory.Membership, cursors map[topology.ChannelID]topology.Rev) error {
	missing := false
	for ch := range members {
		_, ok := cursors[ch]
		missing = missing || !ok && !gained[ch]
	}
	if !missing || gained == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	urev := topology.URev(cursors[chat.UserCursor])
	changes, err := s.deps.dir.UserChanges(ctx, s.place, s.open.User, urev-min(urev, changesMax), changesMax)
	since := s.deps.now().Add(-interruptedJoinAge).UnixMicro()
	for _, c := range changes {
		if _, ok := members[c.Channel]; ok && c.Kind == directory.Gained && c.At > since {
			gained[c.Channel] = true
		}
	}
	return err
}

// ensureSubscribed subscribes to a channel from the given position unless the session is already
// subscribed.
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
	ms, err := s.deps.dir.ChannelsOf(ctx, s.place, s.open.User)
	out := make(map[topology.ChannelID]directory.Membership, len(ms))
	for _, m := range ms {
		out[m.Channel] = m
	}
	return out, err
}

// claim reserves the session's subscription to f's channel and retains f. It returns false if the
// session is closed or already subscribed. After a successful claim, the caller must either
// complete the subscription or call unclaim.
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

// recordLeave records the rev at which the user left a channel.
func (s *session) recordLeave(ch topology.ChannelID, rev topology.Rev) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leftAt == nil {
		s.leftAt = map[topology.ChannelID]topology.Rev{}
	}
	s.leftAt[ch] = max(s.leftAt[ch], rev)
}

// isStaleJoin reports whether a join precedes a recorded leave. Acting on such a join would
// redeliver events that the session has already received.
func (s *session) isStaleJoin(ch topology.ChannelID, joined topology.Rev) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return joined <= s.leftAt[ch]
}

// unclaim undoes claim.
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

// setActive records whether the user is active or idle in this session.
func (s *session) setActive(active bool) {
	s.mu.Lock()
	s.idle = !active
	key, known := userKey{s.place, s.open.User}, s.user != nil
	s.mu.Unlock()
	if known {
		s.deps.presence.markDirty(key)
	}
}

// setAway records the away setting from the user's profile, unless the session has seen a newer one.
func (s *session) setAway(p directory.Profile) {
	s.mu.Lock()
	was := s.away
	if p.Version >= s.profileVersion {
		s.away, s.profileVersion = p.Away, p.Version
	}
	key, changed := userKey{s.place, s.open.User}, s.away != was
	s.mu.Unlock()
	if changed {
		s.deps.presence.markDirty(key)
	}
}
