package edge

import (
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

const (
	// resubscribeDelay postpones a subscription after a failover or move. Messages resume first, and
	// the other users have time to reach their new gateways, so they do not briefly appear offline.
	resubscribeDelay = 2 * time.Second
	// subscribeJitterMS spreads the delayed subscriptions of different sockets.
	subscribeJitterMS = 1000
	// Subscriptions wait for subscribeRetryDelay while their lane has presenceBacklogBytes queued.
	// Thousands of them at once could otherwise overflow the lane and close the link.
	presenceBacklogBytes = 1 << 20
	subscribeRetryDelay  = 100 * time.Millisecond
)

// presenceSubscription is a socket's latest subscription. It is guarded by the session's mu.
type presenceSubscription struct {
	users   []topology.UserID
	delayed *attachment // the attachment for which a timer will send the subscription, if any
}

func (s *session) handlePresenceSubscribe(f chat.ClientFrame) error {
	const field = "user_ids"
	if len(f.UserIDs) > chat.PresenceUsersMax {
		return problem.Field(field, "must have at most %d entries, has %d", chat.PresenceUsersMax, len(f.UserIDs))
	}
	for _, id := range f.UserIDs {
		if id == "" || len(id) > idBytesMax {
			return problem.Field(field, "user IDs must have 1 to %d bytes, but one has %d", idBytesMax, len(id))
		}
	}
	s.mu.Lock()
	if s.presence == nil {
		s.presence = &presenceSubscription{}
	}
	s.presence.users = f.UserIDs
	s.sendSubscription()
	s.mu.Unlock()
	if f.ID != "" {
		s.send(chat.AckEvent{Type: chat.TypeAck, ID: f.ID})
	}
	return nil
}

// canSubscribe reports whether the session has a subscription and is open on a gateway that
// supports it. The caller must hold s.mu.
func (s *session) canSubscribe() bool {
	return s.presence != nil && s.att != nil && s.att.opened && s.att.link.conn.Presence()
}

// sendSubscription forwards the subscription to the gateway, unless a timer is about to. The caller
// must hold s.mu.
func (s *session) sendSubscription() {
	switch {
	case !s.canSubscribe() || s.presence.delayed == s.att:
	case s.att.link.conn.Pending(frame.PresenceLane) >= presenceBacklogBytes:
		s.sendSubscriptionAfter(subscribeRetryDelay)
	default:
		s.att.link.send(frame.PresenceLane, frame.PresenceSubscribe{Session: s.att.id, Users: s.presence.users})
	}
}

// restoreSubscription schedules the subscription for a session that has been reopened. Until then,
// an empty subscription keeps the gateway from sending single-user events. The caller must hold
// s.mu.
func (s *session) restoreSubscription() {
	if s.canSubscribe() {
		s.att.link.queue(frame.PresenceLane, frame.PresenceSubscribe{Session: s.att.id})
		s.sendSubscriptionAfter(resubscribeDelay)
	}
}

// sendSubscriptionAfter starts the timer for the current attachment. The caller must hold s.mu.
func (s *session) sendSubscriptionAfter(delay time.Duration) {
	a := s.att
	s.presence.delayed = a
	time.AfterFunc(delay+time.Duration(s.number%subscribeJitterMS)*time.Millisecond, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.presence.delayed == a {
			s.presence.delayed = nil
			s.sendSubscription()
		}
	})
}
