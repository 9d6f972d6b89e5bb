package client

import (
	"context"
	"net/http"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// OpenDM returns the direct conversation between the user and others, creating it if necessary.
// Unless Config.Timeout is below its default, an attempt may take 50 s, because the server allows 45 s.
func (c *Client) OpenDM(ctx context.Context, others ...topology.UserID) (chat.Channel, error) {
	var out chat.Channel
	body := chat.OpenDMRequest{UserIDs: append([]topology.UserID{}, others...)}
	extended, requests := *c, *c.http
	if extended.http = &requests; requests.Timeout >= 15*time.Second {
		requests.Timeout = max(requests.Timeout, 50*time.Second)
	}
	err := extended.do(ctx, call{method: http.MethodPost, path: "/api/v1/dms", body: body, idempotent: true}, &out)
	return out, err
}

// CloseDM removes a direct conversation from the user's list until the next message in it.
func (c *Client) CloseDM(ctx context.Context, ch topology.ChannelID) error {
	return c.do(ctx, call{method: http.MethodPost, path: channelPath(ch, "/close"), idempotent: true}, nil)
}

// DMs returns a page of the user's direct conversations.
func (c *Client) DMs(ctx context.Context, openOnly bool, after string, limit int) (chat.ChannelPage, error) {
	q := cursorQuery(after, limit)
	if openOnly {
		q.Set("open", "true")
	}
	var out chat.ChannelPage
	err := c.get(ctx, "/api/v1/dms", q, &out)
	return out, err
}
