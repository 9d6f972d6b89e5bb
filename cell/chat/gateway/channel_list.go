package gateway

import (
	"context"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// sessionChannelsMax limits a session's channels, so that its hello fits in one link frame. It
// leaves room for open direct conversations, which can exceed chat.OpenDMsMax until the roster closes them.
const sessionChannelsMax = chat.UserChannelsMax + 1_000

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

// skipToCursor handles a "@user" cursor that is newer than the hello, because the client's previous socket has delivered a
// change meanwhile. It advances the session to the cursor, and returns the followers of the channels that the user has gained
// in between. It does nothing if the list has not reached the cursor.
func (s *session) skipToCursor(cursor topology.URev) ([]*follower, error) {
	if cursor <= s.currentURev() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	changes, err := s.deps.dir.UserChanges(ctx, s.place, s.open.User, s.currentURev(), changesMax)
	if err != nil || len(changes) == 0 || changes[len(changes)-1].URev < cursor {
		return nil, err
	}
	var gained []topology.ChannelRef
	for _, c := range changes {
		if c.URev <= cursor && c.Kind == directory.Gained && !c.Direct {
			gained = append(gained, topology.ChannelRef{Place: s.place, Channel: c.Channel})
		}
	}
	s.mu.Lock()
	s.urev = cursor
	s.mu.Unlock()
	return s.deps.followers.follow(ctx, gained)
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
		changes, in, err := s.deps.lists.changesOf(s.ctx, userKey{s.place, s.open.User}, at)
		if err != nil {
			return nil, err
		}
		if len(changes) == 0 {
			break
		}
		for _, c := range changes {
			change, err := s.deps.lists.describeChange(s.ctx, s.place, c, in[c.Channel])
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
