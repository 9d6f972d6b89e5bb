package client

import (
	"context"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// TimeRange selects messages by timestamp. Both bounds are inclusive, and zero means no bound. For an
// exclusive bound or the next page, add or subtract 1, which is one microsecond.
type TimeRange struct {
	Oldest, Latest chat.Timestamp
}

// MessageAt returns the message or reply with exactly the timestamp ts, which is unique in a channel.
func (c *Client) MessageAt(ctx context.Context, ch topology.ChannelID, ts chat.Timestamp) (chat.Message, error) {
	return c.Message(ctx, ch, topology.MessageID(ts.String()))
}

// NewestBetween returns the newest top-level messages in r, newest first.
func (c *Client) NewestBetween(ctx context.Context, ch topology.ChannelID, r TimeRange, limit int) (chat.MessagePage, error) {
	before := ""
	if r.Latest != 0 {
		before = (r.Latest + 1).String()
	}
	return r.trim(c.page(ctx, channelPath(ch, "/messages"), "before", before, limit))
}

// OldestBetween returns the oldest top-level messages in r, oldest first.
func (c *Client) OldestBetween(ctx context.Context, ch topology.ChannelID, r TimeRange, limit int) (chat.MessagePage, error) {
	return r.trim(c.page(ctx, channelPath(ch, "/messages"), "after", r.Oldest.String(), limit))
}

// RepliesBetween returns the oldest replies of a thread in r, oldest first.
func (c *Client) RepliesBetween(ctx context.Context, ch topology.ChannelID, root topology.MessageID, r TimeRange, limit int) (chat.MessagePage, error) {
	return r.trim(c.page(ctx, messagePath(ch, root)+"/replies", "after", r.Oldest.String(), limit))
}

// trim ends a page at the first message outside r. The server applies only the bound at which the
// page starts.
func (r TimeRange) trim(p chat.MessagePage, err error) (chat.MessagePage, error) {
	outside := func(m chat.Message) bool { return m.TS < r.Oldest || r.Latest != 0 && m.TS > r.Latest }
	if i := slices.IndexFunc(p.Messages, outside); i >= 0 {
		p.Messages, p.HasMore = p.Messages[:i], false
	}
	return p, err
}
