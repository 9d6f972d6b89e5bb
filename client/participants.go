package client

import (
	"context"
	"net/url"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ThreadParticipants returns the users who last replied in each of up to 25 threads of a channel, most
// recent first. It omits messages that have no replies.
func (c *Client) ThreadParticipants(ctx context.Context, ch topology.ChannelID, roots ...topology.MessageID) (map[topology.MessageID][]topology.UserID, error) {
	ids := make([]string, len(roots))
	for i, id := range roots {
		ids[i] = string(id)
	}
	var out chat.ThreadParticipants
	err := c.get(ctx, channelPath(ch, "/thread_participants"), url.Values{"ids": {strings.Join(ids, ",")}}, &out)
	return out.UserIDs, err
}
