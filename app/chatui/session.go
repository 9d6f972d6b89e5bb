package chatui

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/app/chatui/typeset"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// requestTimeout bounds a question to one edge, as long as there is another to ask.
	requestTimeout = 8 * time.Second
	// connectTimeout bounds the wait for a first socket.
	connectTimeout = 30 * time.Second
	// usersPage is how many people are asked for at once.
	usersPage = 1000
	// historyPage is how many old messages are asked for at once.
	historyPage = 50
	// exactUnreadLimit is up to how many unread messages a channel is loaded from its end: the
	// count is exact so far. unreadAbove is for those that were read before them, and the
	// user's own, which count as read.
	exactUnreadLimit = 100
	unreadContext    = 20
	// maxLookedUp bounds the ids that are remembered as nobody's.
	maxLookedUp = 1000
)

// session is one user at the edges. It may be used from any goroutine once it is open.
type session struct {
	edges    []*client.Client
	lastEdge atomic.Int32 // the edge that answered last
	stream   *client.Stream
	conn     *connObserver
	me       chat.User
	names    *typeset.Names

	mu       sync.Mutex
	lookedUp map[topology.UserID]bool // strangers: an id may be nobody's
}

// open finds out who the user is, finds the channel, joins it if need be, and
// connects: g runs the stream. The stream is connected before a page is read, so
// that nothing falls between.
func open(ctx context.Context, g *errgroup.Group, cfg Config) (*session, chat.Channel, error) {
	s := &session{edges: cfg.Clients, conn: &connObserver{updates: make(chan bool, 1)}, lookedUp: map[topology.UserID]bool{}}
	var ch chat.Channel
	var err error
	if s.stream, err = client.NewStream(cfg.Clients, nil, cfg.Log); err != nil {
		return nil, ch, err
	}
	s.stream.Observe(s.conn)
	s.me, err = withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.User, error) { return c.Me(ctx) })
	if err != nil {
		return nil, ch, err
	}
	s.names = typeset.NewNames(s.me.ID)
	if err := s.loadUsers(ctx); err != nil {
		return nil, ch, err
	}
	if ch, err = s.ensureJoined(ctx, cfg.Channel); err != nil {
		return nil, ch, err
	}
	g.Go(func() error { return s.stream.Run(ctx) })
	t := time.NewTimer(connectTimeout)
	defer t.Stop()
	select {
	case _, ok := <-s.stream.Events(): // the hello
		if !ok {
			return nil, ch, ctx.Err() // the group has the reason
		}
		return s, ch, nil
	case <-t.C:
		return nil, ch, problem.New(problem.Unavailable, "no edge opened a socket within %v", connectTimeout)
	case <-ctx.Done():
		return nil, ch, ctx.Err()
	}
}

// withFailover asks the edge that answered last, and if it is away, the next ones.
func withFailover[T any](ctx context.Context, s *session, request func(context.Context, *client.Client) (T, error)) (T, error) {
	var v T
	var err error
	first := int(s.lastEdge.Load())
	for n := range s.edges {
		at := (first + n) % len(s.edges)
		reqCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		v, err = request(reqCtx, s.edges[at])
		cancel()
		if err == nil {
			s.lastEdge.Store(int32(at)) //nolint:gosec // an index of a list of edges
		}
		if !isRetryable(err) || ctx.Err() != nil {
			break
		}
	}
	return v, err
}

// isRetryable reports whether an error means that another try or edge may do better.
func isRetryable(err error) bool {
	return problem.Is(err, problem.Unavailable) || problem.Is(err, problem.Unknown) || problem.Is(err, problem.Exhausted)
}

// loadUsers asks for the people who are not known yet: ids rise, so they come last.
func (s *session) loadUsers(ctx context.Context) error {
	for after := string(s.names.Newest()); ; {
		page, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.UserPage, error) {
			return c.Users(ctx, after, usersPage)
		})
		if err != nil {
			return err
		}
		s.names.AddPeople(page.Users...)
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// name is how somebody is shown.
func (s *session) name(u topology.UserID) string { return s.names.Person(u) }

// resolveUsers finds out who people are who have come to the workspace since.
func (s *session) resolveUsers(ctx context.Context, ids ...topology.UserID) {
	if s.needsLookup(ids) {
		s.refreshUsers(ctx)
	}
}

func (s *session) refreshUsers(ctx context.Context) {
	if s.loadUsers(ctx) != nil { // they are asked for again when they next say something
		s.mu.Lock()
		defer s.mu.Unlock()
		clear(s.lookedUp)
	}
}

// needsLookup reports whether somebody of these is unknown and has not been asked for.
func (s *session) needsLookup(ids []topology.UserID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed := false
	for _, id := range ids {
		if !s.lookedUp[id] && !s.names.Knows(id) {
			if len(s.lookedUp) >= maxLookedUp {
				clear(s.lookedUp)
			}
			s.lookedUp[id], needed = true, true
		}
	}
	return needed
}

// forEachChannel goes through the channels that the user may see until f says enough.
func (s *session) forEachChannel(ctx context.Context, f func(chat.Channel) (stop bool)) error {
	for after := ""; ; {
		page, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.ChannelPage, error) {
			return c.Channels(ctx, after, chat.PageMax)
		})
		s.names.AddChannels(page.Channels...)
		if err != nil || slices.ContainsFunc(page.Channels, f) {
			return err
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// defaultChannel is where people meet who name no channel.
const defaultChannel = "general"

// maxSuggestions is how many channels somebody is told of who is in none.
const maxSuggestions = 5

// ensureJoined finds a channel by name or id ("" = general or, without it, the user's first)
// and joins it if the user is not in it.
func (s *session) ensureJoined(ctx context.Context, name string) (chat.Channel, error) {
	name = strings.TrimPrefix(name, "#")
	var found chat.Channel
	var others []string // that one may join
	err := s.forEachChannel(ctx, func(ch chat.Channel) bool {
		switch {
		case name != "":
			if ch.Name == name || string(ch.ID) == name {
				found = ch
			}
			return found.ID != ""
		case ch.IsMember && (found.ID == "" || ch.Name == defaultChannel):
			found = ch
		case !ch.IsMember && len(others) < maxSuggestions:
			others = append(others, "#"+ch.Name)
		}
		return found.Name == defaultChannel
	})
	if err != nil {
		return found, err
	}
	switch {
	case found.ID != "":
	case name != "":
		return found, problem.New(problem.NotFound, "there is no channel %q that you may see", name)
	case len(others) == 0:
		return found, problem.New(problem.NotFound, "you are in no channel, and there is none that you may join: `parley channel create NAME` makes one")
	default:
		return found, problem.New(problem.NotFound, "you are in no channel: --channel NAME joins one, as %s", strings.Join(others, ", "))
	}
	if !found.IsMember {
		_, err = withFailover(ctx, s, func(ctx context.Context, c *client.Client) (topology.Rev, error) { return c.Join(ctx, found.ID) })
		found.IsMember = true
		found.MemberCount++
	}
	return found, err
}

// before is a page of a channel's history, newest first; "" = its end.
func (s *session) before(ctx context.Context, ch topology.ChannelID, m topology.MessageID, limit int) (chat.MessagePage, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.MessagePage, error) {
		return c.Before(ctx, ch, m, limit)
	})
}

// after is the page behind a message.
func (s *session) after(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.MessagePage, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.MessagePage, error) {
		return c.After(ctx, ch, m, historyPage)
	})
}

func (s *session) unread(ctx context.Context) (chat.UnreadResponse, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.UnreadResponse, error) { return c.Unread(ctx) })
}

// sendTyping tells the others, as far as that is possible now.
func (s *session) sendTyping(ch topology.ChannelID) {
	_ = s.stream.Send(chat.ClientFrame{Type: chat.TypeTypingStart, ChannelID: ch}) // never worth an error
}

// describeEvent says what a channel event was.
func (s *session) describeEvent(c chat.ChannelEvent) string {
	const named = 5
	names := make([]string, 0, named+1)
	for _, u := range c.UserIDs[:min(len(c.UserIDs), named)] {
		names = append(names, s.name(u))
	}
	if more := len(c.UserIDs) - named; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	switch c.Event {
	case chat.MemberJoined:
		return strings.Join(names, ", ") + " joined"
	case chat.MemberLeft:
		return strings.Join(names, ", ") + " left"
	case chat.ChannelDeleted:
		return "this channel was deleted"
	default:
		return "the channel changed: " + c.Event
	}
}

// connObserver tells whether there is a socket that has said something: the newest state,
// and only that. The stream's goroutine alone tells.
type connObserver struct {
	up      bool
	updates chan bool
}

func (l *connObserver) set(up bool) {
	if l.up == up {
		return
	}
	l.up = up
	select {
	case <-l.updates:
	default:
	}
	l.updates <- up // never waits: only this goroutine fills it
}

// Opened is no news: an edge that hangs opens sockets, too.
func (*connObserver) Opened(uint64, string, bool) {}

// Resumed needs no telling.
func (*connObserver) Resumed(uint64, map[topology.ChannelID]topology.Rev) {}

// Came tells that there is a socket.
func (l *connObserver) Came(uint64, []byte) { l.set(true) }

// Closed tells that there is none.
func (l *connObserver) Closed(uint64, error) { l.set(false) }

// Failed tells that there is none yet.
func (l *connObserver) Failed(string, error) { l.set(false) }
