// Package unread computes unread and mention counts. Counts are computed on demand, so posting a
// message needs no write per member; only marking it as read does.
//
//	U1 A top-level message is unread if another user wrote it after the user's read
//	   position and after the user joined. Replies are not counted.
//	U2 A mention of the user or the whole channel by another user counts until its
//	   message is read. A mention in a reply counts until that reply, a later reply or
//	   a later message is read. Mentions from before the user joined do not count.
//	U3 Counts are exact up to exactCountLimit. Higher counts may include the user's
//	   own messages.
package unread

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/history"
	"parley/cell/readstate"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Members is the part of the directory that this package uses.
type Members interface {
	ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
	Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (directory.Membership, bool, error)
}

// Channels is the part of the channel server API that this package uses.
type Channels interface {
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
	Changes(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) ([]channel.Event, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, id topology.MessageID) (history.Message, error)
}

// Counter updates read positions and computes unread and mention counts.
type Counter struct {
	members  Members
	channels Channels
	store    readstate.Store
	bus      router.Bus
	authors  authorCache
}

// New returns a Counter.
func New(m Members, c Channels, s readstate.Store, b router.Bus) *Counter {
	return &Counter{members: m, channels: c, store: s, bus: b, authors: authorCache{channels: c}}
}

// MarkRead advances the user's read position in a channel to a message or reply, notifies all of
// the user's sessions and returns the new read state. The position never moves backwards.
func (c *Counter) MarkRead(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID, m topology.MessageID) (chat.ReadState, error) {
	ms, ok, err := c.members.Member(ctx, p, ch, u)
	if err != nil {
		return chat.ReadState{}, err
	}
	if !ok {
		return chat.ReadState{}, problem.New(problem.Denied, "you are not a member of this channel")
	}
	pos, err := positionAt(m)
	if err != nil {
		return chat.ReadState{}, err
	}
	if err := c.checkExists(ctx, topology.ChannelRef{Place: p, Channel: ch}, m); err != nil {
		return chat.ReadState{}, err
	}
	if err := c.put(ctx, p, u, ch, pos); err != nil {
		return chat.ReadState{}, err
	}
	states, err := c.computeStates(ctx, p, u, []directory.Membership{ms})
	if err != nil {
		return chat.ReadState{}, err
	}
	return states[0], nil
}

// MarkAllRead advances the read positions of many members to a message or reply. Imports use it to
// mark imported messages as read.
func (c *Counter) MarkAllRead(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, m topology.MessageID) error {
	pos, err := positionAt(m)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(putConcurrency)
	for _, u := range us {
		g.Go(func() error { return c.put(ctx, p, u, ch, pos) })
	}
	return g.Wait()
}

// putConcurrency limits concurrent read position writes, which share the store's syncs.
const putConcurrency = 64

// put stores a read position and notifies the user's sessions.
func (c *Counter) put(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID, m readstate.Position) error {
	if _, err := c.store.Put(ctx, readstate.User{Place: p, ID: u}, ch, m); err != nil {
		return err
	}
	c.bus.Publish(router.UserTopic(u), router.Notice{Kind: router.NoticeReadState, Channel: ch}.Encode())
	return nil
}

// positionAt returns the read position of a user who has read m. Reading a reply does not mark any
// top-level message as read.
func positionAt(m topology.MessageID) (readstate.Position, error) {
	if m == "" {
		return readstate.Position{}, problem.Field("last_read_message_id", "is required")
	}
	id, err := change.ParseID(m)
	switch {
	case err != nil:
		return readstate.Position{}, problem.Field("last_read_message_id", "must be the ID of a message or reply")
	case id.ReplyRev != 0:
		return readstate.Position{Rev: id.ReplyRev}, nil
	default:
		return readstate.Position{Seq: id.Seq, Message: m}, nil
	}
}

// checkExists returns an error unless the channel has a message or reply with ID m.
func (c *Counter) checkExists(ctx context.Context, ch topology.ChannelRef, m topology.MessageID) error {
	notFound := problem.Field("last_read_message_id", "this channel has no such message")
	id, err := change.ParseID(m)
	if err != nil {
		return notFound
	}
	if id.ReplyRev == 0 {
		_, err := c.channels.Get(ctx, ch, m)
		if problem.Is(err, problem.NotFound) {
			return notFound
		}
		return err
	}
	at, err := c.channels.Changes(ctx, ch, id.ReplyRev-1, 1)
	if problem.Is(err, problem.Conflict) { // above the head, or too old for catch-up
		return c.checkPlausibleReply(ctx, ch, id, notFound)
	}
	if err == nil && (len(at) == 0 || at[0].ID != m) {
		return notFound
	}
	return err
}

// checkPlausibleReply validates a reply ID that cannot be looked up in the log. Its rev must not
// exceed the head, and its channel number must match.
func (c *Counter) checkPlausibleReply(ctx context.Context, ch topology.ChannelRef, id change.ID, notFound error) error {
	heads, err := c.channels.Heads(ctx, []topology.ChannelRef{ch})
	if err != nil {
		return err
	}
	newest, err := c.channels.Page(ctx, ch, history.PageQuery{Limit: 1})
	if err != nil {
		return err
	}
	if id.ReplyRev > heads[0].Rev || len(newest) == 0 {
		return notFound
	}
	if n, err := change.ParseID(newest[0].ID); err != nil || n.Number != id.Number {
		return notFound
	}
	return nil
}

// State returns the user's read state in a channel.
func (c *Counter) State(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID) (chat.ReadState, error) {
	ms, ok, err := c.members.Member(ctx, p, ch, u)
	if err != nil {
		return chat.ReadState{}, err
	}
	if !ok {
		return chat.ReadState{}, problem.New(problem.Denied, "you are not a member of this channel")
	}
	states, err := c.computeStates(ctx, p, u, []directory.Membership{ms})
	if err != nil {
		return chat.ReadState{}, err
	}
	return states[0], nil
}

// All returns the user's read state in all of their channels.
func (c *Counter) All(ctx context.Context, p topology.Place, u topology.UserID) ([]chat.ReadState, error) {
	ms, err := c.members.ChannelsOf(ctx, p, u)
	if err != nil {
		return nil, err
	}
	return c.computeStates(ctx, p, u, ms)
}

func (c *Counter) computeStates(ctx context.Context, p topology.Place, u topology.UserID, ms []directory.Membership) ([]chat.ReadState, error) {
	user := readstate.User{Place: p, ID: u}
	refs := make([]topology.ChannelRef, len(ms))
	for i, m := range ms {
		refs[i] = topology.ChannelRef{Place: p, Channel: m.Channel}
	}
	heads, err := c.channels.Heads(ctx, refs)
	if err != nil {
		return nil, err
	}
	marks, err := c.store.Marks(ctx, user)
	if err != nil {
		return nil, err
	}
	from := make(map[topology.ChannelID]readstate.From, len(ms))
	for _, m := range ms {
		mark := marks[m.Channel]
		from[m.Channel] = readstate.From{Seq: max(mark.Seq, m.JoinedSeq), Rev: max(mark.Rev, m.JoinedRev)}
	}
	mentions, err := c.store.Mentions(ctx, user, from)
	if err != nil {
		return nil, err
	}
	out := make([]chat.ReadState, len(ms))
	for i, m := range ms {
		out[i] = chat.ReadState{ChannelID: m.Channel, MentionCount: mentions[m.Channel]}
		if last := marks[m.Channel].Message; last != "" {
			out[i].LastReadMessageID = &last
		}
	}
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(scanConcurrency)
	for i, ref := range refs {
		read := from[ref.Channel].Seq
		if heads[i].Seq <= read {
			continue
		}
		own, ok := c.authors.countOwnCached(ref, u, read, heads[i].Seq)
		if out[i].UnreadCount = uint64(heads[i].Seq-read) - own; ok {
			continue
		}
		g.Go(func() error {
			out[i].UnreadCount = uint64(heads[i].Seq-read) - c.authors.countOwn(ctx, ref, u, read, heads[i].Seq)
			return nil
		})
	}
	return out, g.Wait()
}

// Limits on the scan that excludes a user's own messages from unread counts.
const (
	// exactCountLimit is the number of unread messages from other users at which the scan stops.
	// Badges show "99+" by then.
	exactCountLimit = 100
	// maxScanned limits the scan in channels where the user wrote most of the messages.
	maxScanned      = 1000
	scanConcurrency = 8
	// scanTimeout covers all of a user's channels. Messages not scanned in time count as unread.
	scanTimeout = time.Second
)
