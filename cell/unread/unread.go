// Package unread tells users what they have not read. Counts are derived when they are
// asked for, so that a message costs no write per member; only reading writes.
//
//	U1 A top-level message is unread if it is above the last one read and the joining, and
//	   somebody else wrote it. Replies are not counted.
//	U2 A mention by somebody else, of the user or of everybody, counts until its message is
//	   read, or, in a reply, until that reply, a later one, or a message after it is.
//	   What was written before the user joined does not count.
//	U3 Counts are exact up to othersEnough. Above it one's own messages may be among them.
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

// Members is what this package asks of the directory.
type Members interface {
	ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
	Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (directory.Membership, bool, error)
}

// Channels is what this package asks of the channel servers.
type Channels interface {
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
	Changes(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) ([]channel.Event, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, id topology.MessageID) (history.Message, error)
}

// Counter derives read states.
type Counter struct {
	members  Members
	channels Channels
	store    readstate.Store
	bus      router.Bus
	authors  authorCache
}

// New makes a Counter.
func New(m Members, c Channels, s readstate.Store, b router.Bus) *Counter {
	return &Counter{members: m, channels: c, store: s, bus: b, authors: authorCache{channels: c}}
}

// MarkRead moves the user's mark in a channel to a message, or to a reply, and returns the
// read state afterwards. A mark further on stays: read state only moves forward. All of
// the user's sessions are told.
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

// MarkAllRead moves the marks of many members to a message of their channel, or to a
// reply, as an import does with what it brought.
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

// putConcurrency is how many marks share a store's syncs.
const putConcurrency = 64

// put stores a mark and tells the user's sessions.
func (c *Counter) put(ctx context.Context, p topology.Place, u topology.UserID, ch topology.ChannelID, m readstate.Mark) error {
	if _, err := c.store.Put(ctx, readstate.User{Place: p, ID: u}, ch, m); err != nil {
		return err
	}
	c.bus.Publish(router.UserTopic(u), router.Notice{Kind: router.NoticeReadState, Channel: ch}.Encode())
	return nil
}

// positionAt is what is read by who has read a message. To read a reply is not to read the
// channel's messages: it says nothing of them.
func positionAt(m topology.MessageID) (readstate.Mark, error) {
	if m == "" {
		return readstate.Mark{}, problem.Field("last_read_message_id", "must name a message")
	}
	id, err := change.ParseID(m)
	switch {
	case err != nil:
		return readstate.Mark{}, problem.Field("last_read_message_id", "must be the id of a message or of a reply")
	case id.ReplyRev != 0:
		return readstate.Mark{Rev: id.ReplyRev}, nil
	default:
		return readstate.Mark{Seq: id.Seq, Message: m}, nil
	}
}

// checkExists refuses the id of a message that the channel does not have.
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
	if problem.Is(err, problem.Conflict) { // above the head, or older than is kept for catching up
		return c.checkPlausibleReply(ctx, ch, id, notFound)
	}
	if err == nil && (len(at) == 0 || at[0].ID != m) {
		return notFound
	}
	return err
}

// checkPlausibleReply refuses the id of a reply that can't be an old one of the channel.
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

// State is the user's read state in a channel.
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

// All is the user's read state in all of its channels.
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

// Bounds of the look for one's own messages.
const (
	// exactCountLimit unread messages by others end it: badges say 99+ then.
	exactCountLimit = 100
	// maxScanned ends it for who writes alone.
	maxScanned      = 1000
	scanConcurrency = 8
	// scanTimeout is for all of a user's channels. What was not looked at by then counts.
	scanTimeout = time.Second
)
