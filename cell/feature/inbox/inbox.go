// Package inbox implements a user's followed threads, mentions, saved messages, muted channels,
// preferences, sidebar sections, drafts and reaction activity on top of readstate records.
//
// Records that users write and records that Derive computes from the log never share a key. They
// are combined when they are read, so replaying a log cannot undo a user's choice, and the order in
// which a move copies the one and derives the other does not matter.
//
//	Kind           Owner          Item        Version           Value
//	Follow         user           root        counter           followChoice
//	ThreadRead     user           root        resets, read seq  reply count at the last reset
//	Mute           user           channel     counter           time
//	Saved          user           message     counter           time
//	Preference     user           name        counter           JSON
//	Sidebar        user           property    counter           see itemName
//	Draft          user           timeline    counter           draft
//	Reacted        user           message     rev               time
//	Started        user           root        inverted seq      none
//	Replied        user           root        seq               none
//	Replied        user           root, seq   0                 seq of a scheduled reply
//	Backfilled     user           constant    0                 none
//	Mention        user, channel  message     rev               mentionRef
//	ThreadMention  user, channel  root, seq   rev               mentionRef
//	LastReply      channel        root        seq               reply ID
//	DeletedReply   channel        root, seq   reply seq         none
//	Participant    channel        root, user  0                 none
package inbox

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/chat/channel"
	"parley/cell/chat/unread"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Directory is the part of the directory that this package uses.
type Directory interface {
	directory.Channels
	unread.Members
}

// Channels is the part of the channel server API that this package uses.
type Channels interface {
	Changes(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) ([]channel.Event, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, id topology.MessageID) (history.Message, error)
}

// Service reads and updates per-user state. All fields are required.
type Service struct {
	Directory Directory
	Channels  Channels
	Store     readstate.Store
	Unread    *unread.Counter
	Bus       router.Bus
	Now       func() time.Time
}

// PageQuery selects a page of a list.
type PageQuery struct {
	After  string // the previous page's cursor
	Limit  int
	Unread bool // select only unread entries
}

// Inbox returns the state that a client loads when it connects.
func (s *Service) Inbox(ctx context.Context, u readstate.User) (chat.Inbox, error) {
	out := chat.Inbox{UnreadThreads: []chat.ThreadState{}, MutedChannelIDs: []topology.ChannelID{}, SavedMessageIDs: []topology.MessageID{}}
	open, err := s.Directory.ChannelsOf(ctx, u.Place, u.ID)
	if err != nil {
		return out, err
	}
	threads, _, err := s.listThreads(ctx, u, open, PageQuery{Limit: chat.InboxThreadsMax, Unread: true})
	if err != nil {
		return out, err
	}
	for _, t := range threads {
		out.UnreadThreads = append(out.UnreadThreads, t.state())
	}
	muted, err := s.flagged(ctx, u, readstate.KindMute)
	if err != nil {
		return out, err
	}
	for _, r := range muted {
		out.MutedChannelIDs = append(out.MutedChannelIDs, r.Channel)
	}
	saved, err := s.flagged(ctx, u, readstate.KindSaved)
	if err != nil {
		return out, err
	}
	for _, r := range saved {
		out.SavedMessageIDs = append(out.SavedMessageIDs, topology.MessageID(r.Item))
	}
	sidebar, err := s.Sidebar(ctx, u)
	if err != nil {
		return out, err
	}
	if !isDefault(sidebar) {
		out.Sections = sidebar.Sections
	}
	out.Preferences, err = s.Preferences(ctx, u)
	return out, err
}

// put stores a user's records and notifies the user's sessions.
func (s *Service) put(ctx context.Context, u readstate.User, n router.Notice, rs ...readstate.Record) error {
	if err := s.Store.PutRecords(ctx, rs); err != nil {
		return err
	}
	s.Bus.Publish(router.UserTopic(u.ID), n.Encode())
	return nil
}

func (s *Service) requireMember(ctx context.Context, u readstate.User, ch topology.ChannelID) (directory.Membership, error) {
	m, ok, err := s.Directory.Member(ctx, u.Place, ch, u.ID)
	if err == nil && !ok {
		err = problem.New(problem.Denied, "you are not a member of this channel")
	}
	return m, err
}

func refOf(u readstate.User, ch topology.ChannelID) topology.ChannelRef {
	return topology.ChannelRef{Place: u.Place, Channel: ch}
}

// loadConcurrency limits the concurrent message reads of one request.
const loadConcurrency = 8

// loadEach calls load for each item and returns the results in order. It omits the items for which
// load returns NotFound, such as those of a channel that is being deleted.
func loadEach[I, O any](ctx context.Context, items []I, load func(context.Context, I) (O, error)) ([]O, error) {
	loaded := make([]*O, len(items))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loadConcurrency)
	for i, item := range items {
		g.Go(func() error {
			v, err := load(ctx, item)
			if problem.Is(err, problem.NotFound) {
				return nil
			}
			loaded[i] = &v
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	out := make([]O, 0, len(items))
	for _, v := range loaded {
		if v != nil {
			out = append(out, *v)
		}
	}
	return out, nil
}

// loadPage is like loadEach for the items of a page, after which the list continues at the cursor next.
// It stops when the results fill a response. It also returns the cursor of the next page, and whether
// there is one.
func loadPage[I, O any](ctx context.Context, items []I, next string, cursor func(I) string, load func(context.Context, I) (O, error)) (_ []O, _ string, hasMore bool, _ error) {
	type entry struct {
		value  O
		cursor string
	}
	out, last := make([]O, 0, len(items)), ""
	var budget paging.Budget
	for batch := range slices.Chunk(items, 2*loadConcurrency) {
		entries, err := loadEach(ctx, batch, func(ctx context.Context, item I) (entry, error) {
			v, err := load(ctx, item)
			return entry{v, cursor(item)}, err
		})
		if err != nil {
			return nil, "", false, err
		}
		for _, e := range entries {
			if !budget.Add(&e.value) {
				return out, last, true, nil
			}
			out, last = append(out, e.value), e.cursor
		}
	}
	return out, next, next != "", nil
}

// pageOf selects a page of items, which are sorted by descending cursor.
func pageOf[T any](items []T, q PageQuery, cursor func(T) string) (page []T, next string) {
	for q.After != "" && len(items) > 0 && cursor(items[0]) >= q.After {
		items = items[1:]
	}
	if len(items) <= q.Limit {
		return items, ""
	}
	return items[:q.Limit], cursor(items[q.Limit-1])
}
