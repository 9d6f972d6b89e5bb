package gateway

import (
	"context"
	"slices"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// changesMax is the maximum number of channel list changes fetched per read.
const changesMax = 500

// sessionChannelsMax limits a session's channels, so that its hello fits in one link frame.
const sessionChannelsMax = 15_000

// channelRefs returns the channels that a new session subscribes to.
func channelRefs(p topology.Place, members []directory.Membership) ([]topology.ChannelRef, error) {
	if len(members) > sessionChannelsMax {
		return nil, problem.New(problem.TooLarge, "cannot connect: you are in %d channels and the limit is %d; leave some through the HTTP API", len(members), sessionChannelsMax)
	}
	refs := make([]topology.ChannelRef, len(members))
	for i, m := range members {
		refs[i] = topology.ChannelRef{Place: p, Channel: m.Channel}
	}
	return refs, nil
}

// syncChannelList sends channel list changes to the user's sessions and updates their subscriptions
// to match the user's memberships.
func (g *Gateway) syncChannelList(ctx context.Context, u *user) error {
	live := slices.DeleteFunc(u.allSessions(), func(s *session) bool { return !s.isLive() })
	if len(live) == 0 {
		return nil
	}
	if err := g.sendListChanges(ctx, u, live); err != nil {
		return err
	}
	g.peers.flush()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return g.reconcileSubscriptions(ctx, u, live)
}

// sendListChanges sends each session the channel list changes that it has not received yet.
func (g *Gateway) sendListChanges(ctx context.Context, u *user, live []*session) error {
	from := live[0].currentURev()
	for _, s := range live {
		from = min(from, s.currentURev())
	}
	for {
		changes, in, err := g.changesOf(ctx, u.key, from)
		if err != nil {
			return err
		}
		if len(changes) == 0 {
			return nil
		}
		for _, c := range changes {
			change, err := g.describeChange(ctx, u.key.Place, c, in[c.Channel])
			if err != nil {
				return err
			}
			for _, s := range live {
				if err := s.applyListChange(change, nil); err != nil && s.ctx.Err() == nil {
					s.refuse(err) // the edge resumes the session from its cursors
				}
			}
			from = c.URev
		}
	}
}

// reconcileSubscriptions subscribes the sessions to the user's channels and unsubscribes them from
// all others.
func (g *Gateway) reconcileSubscriptions(ctx context.Context, u *user, live []*session) error {
	members, err := g.deps.Directory.ChannelsOf(ctx, u.key.Place, u.key.id)
	if err != nil {
		return err
	}
	in := make(map[topology.ChannelID]bool, len(members))
	for _, m := range members {
		in[m.Channel] = true
		missing := slices.DeleteFunc(slices.Clone(live), func(s *session) bool { return s.followerFor(m.Channel) != nil })
		switch {
		case len(missing) == 0, m.Direct: // applyListChange subscribes to conversations
		case m.JoinedRev == 0: // the join has not reached the channel log yet
			g.users.scheduleResync(u)
		default:
			g.tasks.spawn(func(ctx context.Context) { g.subscribeAfterJoin(ctx, u, missing, m) })
		}
	}
	for _, s := range live {
		for _, f := range s.followersExcept(in) {
			g.tasks.spawn(func(ctx context.Context) { g.unsubscribeAfterLeave(ctx, u, s, f) })
		}
	}
	return nil
}

// subscribeAfterJoin subscribes sessions to a channel that their user has joined, starting with the
// join event.
func (g *Gateway) subscribeAfterJoin(ctx context.Context, u *user, ss []*session, m directory.Membership) {
	release, ok := g.limiter.acquireOpenSlot(ctx)
	if !ok {
		return
	}
	defer release()
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	fs, err := g.followers.follow(callCtx, []topology.ChannelRef{{Place: u.key.Place, Channel: m.Channel}})
	if err != nil {
		g.log.Warn("failed to subscribe to joined channel; will retry", "channel", string(m.Channel), "err", err)
		g.users.scheduleResync(u)
		return
	}
	f := fs[0]
	defer f.release()
	for _, s := range ss {
		if !s.claim(f) {
			continue
		}
		if s.isStaleJoin(m.Channel, m.JoinedRev) { // checked after claim, so it cannot race with an unsubscribe
			s.unclaim(f)
			continue
		}
		joined, err := s.subscribe(startPosition{f: f, member: m, checked: m.JoinedRev, cursor: m.JoinedRev - 1})
		s.finishSubscribe(f, joined, err)
	}
}

// unsubscribeAfterLeave unsubscribes a session from a channel that its user has left. Normally the
// leave event in the channel log does this. This is the fallback for an event that is long delayed
// or was processed before the session subscribed.
func (g *Gateway) unsubscribeAfterLeave(ctx context.Context, u *user, s *session, f *follower) {
	if !s.beginUnsubscribe(f.ref.Channel) {
		return // already in progress
	}
	defer s.endUnsubscribe(f.ref.Channel)
	if sleep.For(ctx, g.cfg.LeaveGrace) != nil || s.followerFor(f.ref.Channel) != f {
		return
	}
	if err := g.unsubscribeIfNotMember(ctx, s, f); err != nil && s.ctx.Err() == nil {
		g.log.Warn("failed to unsubscribe former member from channel; will retry", "channel", string(f.ref.Channel), "err", err)
		g.users.scheduleResync(u)
	}
	s.peer.flush()
}

func (g *Gateway) unsubscribeIfNotMember(ctx context.Context, s *session, f *follower) error {
	heads, err := f.deps.logs.heads(ctx, []*follower{f})
	if err != nil {
		return err
	}
	f.repair(heads[0].Rev)
	if _, err := f.waitForRev(s.ctx, heads[0].Rev); err != nil {
		return err
	}
	_, member, err := s.membership(f.ref.Channel)
	if err != nil || member {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.followerFor(f.ref.Channel) == f && !f.unsubscribe(s) {
		return problem.New(problem.Unavailable, "cannot unsubscribe while the session is catching up")
	}
	return nil
}

func (s *session) beginUnsubscribe(ch topology.ChannelID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.unsubscribing[ch] {
		return false
	}
	if s.unsubscribing == nil {
		s.unsubscribing = map[topology.ChannelID]bool{}
	}
	s.unsubscribing[ch] = true
	return true
}

func (s *session) endUnsubscribe(ch topology.ChannelID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unsubscribing, ch)
}

func (s *session) isLive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live && !s.closed
}

func (s *session) currentURev() topology.URev {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.urev
}

// followerFor returns the channel's follower if the session is subscribed or catching up, and nil
// otherwise.
func (s *session) followerFor(ch topology.ChannelID) *follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subs.find(ch)
}

// followersExcept returns the session's followers for all channels that are not in exclude.
func (s *session) followersExcept(exclude map[topology.ChannelID]bool) []*follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*follower
	for _, f := range s.subs {
		if !exclude[f.ref.Channel] {
			out = append(out, f)
		}
	}
	return out
}

// sendListChange sends a channel list change unless the session has already received it.
func (s *session) sendListChange(urev topology.URev, payload []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if urev <= s.urev || s.closed { // a session that failed to apply a change must not skip it
		return
	}
	s.urev = urev
	s.send(frame.SessionFrame{Channel: chat.UserCursor, From: topology.Rev(urev), To: topology.Rev(urev), Payload: payload})
}

// changesOf returns the confirmed changes to a user's channel list after a urev. If any change adds a
// channel or concerns a conversation, it also returns the user's current channels.
func (g *Gateway) changesOf(ctx context.Context, u userKey, after topology.URev) (changes []directory.UserChange, in map[topology.ChannelID]bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if changes, err = g.deps.Directory.UserChanges(ctx, u.Place, u.id, after, changesMax); err != nil {
		return nil, nil, err
	}
	if len(changes) > 0 {
		if err := g.awaitConfirmed(ctx, u.Place); err != nil {
			return nil, nil, err
		}
	}
	if !slices.ContainsFunc(changes, func(c directory.UserChange) bool { return c.Kind == directory.Gained || c.Direct }) {
		return changes, nil, nil
	}
	members, err := g.deps.Directory.ChannelsOf(ctx, u.Place, u.id)
	in = make(map[topology.ChannelID]bool, len(members))
	for _, m := range members {
		in[m.Channel] = true
	}
	return changes, in, err
}

// listChange is a channel list change with its client event.
type listChange struct {
	directory.UserChange
	listed  bool // the channel is in the user's current list
	payload []byte
}

// describeChange encodes the client event for a channel list change. It omits the channel's details
// if the user is no longer a member and so may not see them. It reports the close of a conversation
// that is open again as "gained", because "lost" would make clients drop a cursor that they need.
func (g *Gateway) describeChange(ctx context.Context, p topology.Place, c directory.UserChange, listed bool) (_ listChange, err error) {
	e := chat.ChannelEvent{Type: chat.TypeChannel, Event: chat.ChannelGained, ChannelID: c.Channel, URev: c.URev, By: c.By, TS: new(chat.Timestamp(c.At))}
	switch {
	case c.Kind != directory.Gained && (!c.Direct || !listed):
		e.Event, e.Closed = chat.ChannelLost, c.Direct
	case listed || c.Direct:
		if e.Channel, err = g.describeChannel(ctx, p, c.Channel); problem.Is(err, problem.NotFound) {
			err = nil
		}
	}
	return listChange{c, listed, chat.Encode(e)}, err
}

func (g *Gateway) describeChannel(ctx context.Context, p topology.Place, ch topology.ChannelID) (*chat.Channel, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	row, err := g.deps.Directory.Channel(ctx, p, ch)
	if err != nil {
		return nil, err
	}
	n, err := g.deps.Directory.MemberCount(ctx, p, ch)
	if err != nil {
		return nil, err
	}
	return new(row.ToWire(true, n)), nil
}

// catchUpList sends the channel list changes after the session's "@user" cursor. It returns the
// changed channels, mapped to true if added and false if removed.
func (s *session) catchUpList(cursors map[topology.ChannelID]topology.Rev) (map[topology.ChannelID]bool, error) {
	cursor, ok := cursors[chat.UserCursor]
	if !ok {
		return nil, nil
	}
	now := s.currentURev()
	gained := map[topology.ChannelID]bool{}
	at := topology.URev(cursor)
	if at > now {
		s.reset(chat.UserCursor, topology.Rev(now), "the cursor is ahead of the user's list of channels")
		at = now
	}
	s.mu.Lock()
	s.urev = at
	s.mu.Unlock()
	for at < now {
		changes, in, err := s.g.changesOf(s.ctx, userKey{s.place, s.open.User}, at)
		if err != nil {
			return nil, err
		}
		if len(changes) == 0 {
			break
		}
		for _, c := range changes {
			change, err := s.g.describeChange(s.ctx, s.place, c, in[c.Channel])
			if err == nil {
				err = s.applyListChange(change, cursors)
			}
			if err != nil {
				return nil, err
			}
			gained[c.Channel] = c.Kind == directory.Gained
			at = c.URev
		}
	}
	s.listResumed(at)
	return gained, nil
}

// listResumed reports the end of the channel list's catch-up to a client that has asked to resume.
func (s *session) listResumed(at topology.URev) {
	if s.open.ResumeExpected {
		s.send(frame.SessionFrame{Channel: chat.UserCursor, To: topology.Rev(at), Payload: chat.Encode(chat.ResumedEvent{
			Type: chat.TypeResumed, ChannelID: chat.UserCursor, Rev: topology.Rev(at),
		})})
	}
}

// urevBatchSize is the maximum number of users in one URevs query.
const urevBatchSize = 1000

// compareURevs compares sessions' urevs with the directory to detect lost notices (G3).
func (g *Gateway) compareURevs(ctx context.Context) {
	if g.comparing.Swap(true) {
		return // a comparison is already running, and a later tick will repeat it
	}
	defer g.comparing.Store(false)
	for p, us := range g.users.byPlace() {
		for part := range slices.Chunk(us, urevBatchSize) {
			if err := g.compareURevBatch(ctx, p, part); err != nil {
				g.log.Warn("failed to compare user revisions; will retry at the next check", "workspace", string(p.Workspace), "err", err)
			}
		}
	}
}

func (g *Gateway) compareURevBatch(ctx context.Context, p topology.Place, us []*user) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if w, err := g.deps.Directory.Workspace(ctx, p.Workspace); err == nil && (w.State == directory.StateDeleted || w.Generation > p.Generation) {
		// This generation of the workspace has been deleted.
		for _, u := range us {
			for _, s := range u.allSessions() {
				s.peer.sendMoved(s, frame.Moved{Workspace: p.Workspace})
				s.close()
			}
		}
		return nil
	}
	ids := make([]topology.UserID, len(us))
	for i, u := range us {
		ids[i] = u.key.id
	}
	urevs, err := g.deps.Directory.URevs(ctx, p, ids)
	if err != nil {
		return err
	}
	for _, u := range us {
		if slices.ContainsFunc(u.allSessions(), func(s *session) bool { return s.isLive() && s.currentURev() < urevs[u.key.id] }) {
			u.requestSync()
		}
	}
	return nil
}
