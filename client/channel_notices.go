package client

import (
	"context"
	"net/http"

	"parley/internal/wire/chat"
)

const channelNoticesPath = "/api/v1/channel_notices"

// ChannelNotices returns a page of up to 200 notices about the caller's channels, newest first.
func (c *Client) ChannelNotices(ctx context.Context, after string, limit int) (chat.ChannelNoticePage, error) {
	var out chat.ChannelNoticePage
	err := c.get(ctx, channelNoticesPath, cursorQuery(after, limit), &out)
	return out, err
}

// DismissChannelNotices removes up to 200 of the caller's notices.
func (c *Client) DismissChannelNotices(ctx context.Context, ids []string) error {
	body := chat.DismissNoticesRequest{IDs: append([]string{}, ids...)}
	return c.do(ctx, call{method: http.MethodPost, path: channelNoticesPath + "/dismiss", body: body, idempotent: true}, nil)
}
