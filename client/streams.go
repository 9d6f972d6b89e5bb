package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/oklog/ulid/v2"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// AppendToMessage adds parts to a message that the bot is streaming. Requests with the same key are applied
// once; an empty key selects a new one. The error is Conflict if the stream has stopped.
func (c *Client) AppendToMessage(ctx context.Context, ch topology.ChannelID, m topology.MessageID, key string, r chat.AppendRequest) (chat.Appended, error) {
	var out chat.Appended
	path := channelPath(ch, "/streams/"+url.PathEscape(string(m)))
	err := c.do(ctx, call{method: http.MethodPost, path: path, body: r, idempotent: true, key: cmp.Or(key, ulid.Make().String())}, &out)
	return out, err
}

// SetThreadStatus shows the connected members of a channel what the bot is doing in a thread.
func (c *Client) SetThreadStatus(ctx context.Context, ch topology.ChannelID, r chat.ThreadStatusRequest) error {
	return c.do(ctx, call{method: http.MethodPut, path: channelPath(ch, "/thread_status"), body: r, idempotent: true}, nil)
}
