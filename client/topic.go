package client

import (
	"context"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// TopicChange returns who last changed a channel's topic, and when.
func (c *Client) TopicChange(ctx context.Context, ch topology.ChannelID) (chat.TopicChange, error) {
	var out chat.TopicChange
	err := c.get(ctx, channelPath(ch, "/topic_change"), nil, &out)
	return out, err
}
