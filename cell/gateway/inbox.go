package gateway

import (
	"context"

	"parley/cell/readstate"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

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

// handleMembersNotice passes a notice to every user who subscribes to its channel.
func (g *Gateway) handleMembersNotice(payload []byte) error {
	n, err := router.DecodeNotice(payload)
	if err != nil {
		return err
	}
	f := g.followers.byID(n.Channel)
	if f == nil {
		return nil
	}
	g.tasks.spawn(func(context.Context) { // a large channel must not delay the router's receiver
		for _, s := range f.sessions() {
			if u := g.users.find(userKey{s.place, s.open.User}); u != nil {
				u.handleNotice(n)
			}
		}
	})
	return nil
}

// loadStateEvents returns the events for the state that notices name, or for all of a user's state.
func (g *Gateway) loadStateEvents(ctx context.Context, u userKey, notices map[router.Notice]struct{}, all bool) (events [][]byte, err error) {
	if all {
		if events, err = g.loadAllStateEvents(ctx, u); err != nil {
			return nil, err
		}
	}
	for n := range notices {
		event, err := g.loadStateEvent(ctx, u, n)
		switch {
		case problem.Is(err, problem.Denied), problem.Is(err, problem.NotFound): // no longer a member
		case err != nil:
			return nil, err
		case event != nil:
			events = append(events, event)
		}
	}
	return events, nil
}

func (g *Gateway) loadAllStateEvents(ctx context.Context, u userKey) ([][]byte, error) {
	states, err := g.deps.Unread.All(ctx, u.Place, u.id)
	if err != nil {
		return nil, err
	}
	events := make([][]byte, 0, len(states)+1)
	for _, st := range states {
		events = append(events, readStateEvent(st))
	}
	inbox, err := g.loadStateEvent(ctx, u, router.Notice{Kind: router.NoticeInbox})
	if inbox != nil {
		events = append(events, inbox)
	}
	return events, err
}

// loadStateEvent returns the event for the state that a notice names, or nil if there is none.
func (g *Gateway) loadStateEvent(ctx context.Context, u userKey, n router.Notice) ([]byte, error) {
	user := readstate.User{Place: u.Place, ID: u.id}
	switch {
	case n.Kind == router.NoticeReadState:
		st, err := g.deps.Unread.State(ctx, u.Place, u.id, n.Channel)
		return readStateEvent(st), err
	case g.deps.Inbox == nil:
		return nil, nil
	case n.Kind == router.NoticeThread:
		st, err := g.deps.Inbox.ThreadState(ctx, user, n.Channel, n.Thread)
		return chat.Encode(chat.ThreadStateEvent{Type: chat.TypeThreadState, ThreadState: st}), err
	default:
		inbox, err := g.deps.Inbox.Inbox(ctx, user)
		return chat.Encode(chat.InboxEvent{Type: chat.TypeInbox, Inbox: inbox}), err
	}
}
