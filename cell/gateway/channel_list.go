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

// changesMax bounds one read of a user's changes.
const changesMax = 500

// syncChannelList tells the user's sessions what was gained and lost, and makes each
// follow what the user is in, and nothing else.
func (g *Gateway) syncChannelList(ctx context.Context, u *user) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	live := slices.DeleteFunc(u.allSessions(), func(s *session) bool { return !s.isLive() })
	if len(live) == 0 {
		return nil
	}
	if err := g.sendListChanges(ctx, u, live); err != nil {
		return err
	}
	g.flush()
	return g.reconcileSubscriptions(ctx, u, live)
}

// sendListChanges tells sessions of the changes that they have not been told of.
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
			payload, err := g.changeEvent(ctx, u.key.Place, c, in[c.Channel])
			if err != nil {
				return err
			}
			for _, s := range live {
				s.sendListChange(c.URev, payload)
			}
			from = c.URev
		}
	}
}

// reconcileSubscriptions makes sessions follow the channels that the user is in, and no others.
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
		case len(missing) == 0:
		case m.JoinedRev == 0: // not in the channel's log yet
			g.scheduleResync(u)
		default:
			g.spawn(func(ctx context.Context) { g.subscribeAfterJoin(ctx, u, missing, m) })
		}
	}
	for _, s := range live {
		for _, f := range s.followersExcept(in) {
			g.spawn(func(ctx context.Context) { g.unsubscribeAfterLeave(ctx, u, s, f) })
		}
	}
	return nil
}

// acquireOpenSlot waits for a place among what is opened side by side.
func (g *Gateway) acquireOpenSlot(ctx context.Context) (release func(), ok bool) {
	select {
	case g.openSem <- struct{}{}:
		return func() { <-g.openSem }, true
	case <-ctx.Done():
		return nil, false
	}
}

// subscribeAfterJoin makes sessions follow a channel that their user has gained, from the
// gaining on.
func (g *Gateway) subscribeAfterJoin(ctx context.Context, u *user, ss []*session, m directory.Membership) {
	release, ok := g.acquireOpenSlot(ctx)
	if !ok {
		return
	}
	defer release()
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	fs, err := g.follow(callCtx, []topology.ChannelRef{{Place: u.key.Place, Channel: m.Channel}})
	if err != nil {
		g.log.Warn("a gained channel can't be followed yet", "channel", string(m.Channel), "err", err)
		g.scheduleResync(u)
		return
	}
	f := fs[0]
	defer f.release()
	for _, s := range ss {
		if !s.claim(f) {
			continue
		}
		if s.isStaleJoin(m.Channel, m.JoinedRev) { // asked after the claim: nobody else ends it now
			s.unclaim(f)
			continue
		}
		joined, err := s.subscribe(startPosition{f: f, member: m, checked: m.JoinedRev, cursor: m.JoinedRev - 1})
		s.finishSubscribe(f, joined, err)
	}
}

// unsubscribeAfterLeave takes a session out of a channel that its user is no longer in. Mostly the
// channel's own change does so. This is for one that comes much later, or was
// met before the session was in.
func (g *Gateway) unsubscribeAfterLeave(ctx context.Context, u *user, s *session, f *follower) {
	if !s.beginUnsubscribe(f.ref.Channel) {
		return // another is at it
	}
	defer s.endUnsubscribe(f.ref.Channel)
	if sleep.For(ctx, g.cfg.LeaveGrace) != nil || s.followerFor(f.ref.Channel) != f {
		return
	}
	if err := g.unsubscribeIfNotMember(ctx, s, f); err != nil && s.ctx.Err() == nil {
		g.log.Warn("a lost channel is looked at again", "channel", string(f.ref.Channel), "err", err)
		g.scheduleResync(u)
	}
	s.peer.flush()
}

func (g *Gateway) unsubscribeIfNotMember(ctx context.Context, s *session, f *follower) error {
	heads, err := g.fetchHeads(ctx, []*follower{f})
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
		return problem.New(problem.Unavailable, "the session is still being caught up")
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

// followerFor is the follower of a channel that the session is at, or on its way to.
func (s *session) followerFor(ch topology.ChannelID) *follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subs.find(ch)
}

// followersExcept is the same for all channels but some.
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

// sendListChange sends a change of the user's list of channels, once.
func (s *session) sendListChange(urev topology.URev, payload []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if urev <= s.urev {
		return
	}
	s.urev = urev
	s.send(frame.SessionFrame{Channel: chat.UserCursor, From: topology.Rev(urev), To: topology.Rev(urev), Payload: payload})
}

// changesOf are changes of a user's list of channels after a urev, and the channels that are in it now.
func (g *Gateway) changesOf(ctx context.Context, u userKey, after topology.URev) (changes []directory.UserChange, in map[topology.ChannelID]bool, err error) {
	if changes, err = g.deps.Directory.UserChanges(ctx, u.Place, u.id, after, changesMax); err != nil {
		return nil, nil, err
	}
	if !slices.ContainsFunc(changes, func(c directory.UserChange) bool { return c.Kind == directory.Gained }) {
		return changes, nil, nil
	}
	members, err := g.deps.Directory.ChannelsOf(ctx, u.Place, u.id)
	in = make(map[topology.ChannelID]bool, len(members))
	for _, m := range members {
		in[m.Channel] = true
	}
	return changes, in, err
}

// changeEvent is the client's event for a change of a user's list of channels. How a channel is that
// was lost since is not the user's to know.
func (g *Gateway) changeEvent(ctx context.Context, p topology.Place, c directory.UserChange, isMember bool) ([]byte, error) {
	ts := chat.Timestamp(c.At)
	e := chat.ChannelEvent{Type: chat.TypeChannel, Event: chat.ChannelLost, ChannelID: c.Channel, URev: c.URev, By: c.By, TS: &ts}
	if c.Kind != directory.Gained {
		return chat.Encode(e), nil
	}
	e.Event = chat.ChannelGained
	if !isMember {
		return chat.Encode(e), nil
	}
	row, err := g.deps.Directory.Channel(ctx, p, c.Channel)
	if problem.Is(err, problem.NotFound) {
		return chat.Encode(e), nil
	}
	if err != nil {
		return nil, err
	}
	n, err := g.deps.Directory.MemberCount(ctx, p, c.Channel)
	if err != nil {
		return nil, err
	}
	e.Channel = &chat.Channel{
		ID: row.ID, Name: row.Name, Topic: row.Topic, Private: row.Private, CreatedBy: row.CreatedBy,
		CreatedTS: chat.Timestamp(row.CreatedTS), IsMember: true, MemberCount: n,
	}
	return chat.Encode(e), nil
}

// catchUpList brings the session's list of channels from its cursor to now. It
// returns the channels that were gained since.
func (s *session) catchUpList(cursors map[topology.ChannelID]topology.Rev) (map[topology.ChannelID]bool, error) {
	cursor, ok := cursors[chat.UserCursor]
	if !ok {
		return nil, nil
	}
	now := s.currentURev()
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	gained := map[topology.ChannelID]bool{}
	at := topology.URev(cursor)
	if at > now {
		s.send(frame.SessionFrame{Channel: chat.UserCursor, To: topology.Rev(now), Payload: chat.Encode(chat.ResetEvent{
			Type: chat.TypeReset, ChannelID: chat.UserCursor, Rev: topology.Rev(now), Reason: "the cursor is ahead of the user's list of channels",
		})})
		at = now
	}
	s.mu.Lock()
	s.urev = at
	s.mu.Unlock()
	for at < now {
		changes, in, err := s.g.changesOf(ctx, userKey{s.place, s.open.User}, at)
		if err != nil {
			return nil, err
		}
		if len(changes) == 0 {
			break
		}
		for _, c := range changes {
			payload, err := s.g.changeEvent(ctx, s.place, c, in[c.Channel])
			if err != nil {
				return nil, err
			}
			s.sendListChange(c.URev, payload)
			gained[c.Channel] = c.Kind == directory.Gained
			at = c.URev
		}
	}
	if s.open.ResumeExpected {
		s.send(frame.SessionFrame{Channel: chat.UserCursor, To: topology.Rev(at), Payload: chat.Encode(chat.ResumedEvent{
			Type: chat.TypeResumed, ChannelID: chat.UserCursor, Rev: topology.Rev(at),
		})})
	}
	return gained, nil
}

// urevBatchSize bounds one question for urevs.
const urevBatchSize = 1000

// compareURevs finds users whose notice was lost (G3).
func (g *Gateway) compareURevs(ctx context.Context) {
	if g.comparing.Swap(true) {
		return // one is enough: the next tick looks again
	}
	defer g.comparing.Store(false)
	byPlace := map[topology.Place][]*user{}
	g.mu.Lock()
	for _, us := range g.users {
		for _, u := range us {
			byPlace[u.key.Place] = append(byPlace[u.key.Place], u)
		}
	}
	g.mu.Unlock()
	for p, us := range byPlace {
		for part := range slices.Chunk(us, urevBatchSize) {
			if err := g.compareURevBatch(ctx, p, part); err != nil {
				g.log.Warn("urevs can't be compared; the next look will do it", "workspace", string(p.Workspace), "err", err)
			}
		}
	}
}

func (g *Gateway) compareURevBatch(ctx context.Context, p topology.Place, us []*user) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if w, err := g.deps.Directory.Workspace(ctx, p.Workspace); err == nil && (w.State == directory.StateDeleted || w.Generation > p.Generation) {
		// All that there was at the place is deleted.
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
			g.syncUser(u)
		}
	}
	return nil
}
