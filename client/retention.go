package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Retention returns the retention period of a channel, or of the workspace if ch is empty.
func (c *Client) Retention(ctx context.Context, ch topology.ChannelID) (chat.Retention, error) {
	var out chat.Retention
	err := c.get(ctx, "/api/v1"+retentionPath(ch), nil, &out)
	return out, err
}

// SetRetention sets the retention period of a channel, or of the workspace if ch is empty. A dry
// run follows the server's pages and returns the totals. It requires an admin token.
func (c *Client) SetRetention(ctx context.Context, ch topology.ChannelID, r chat.RetentionRequest) (chat.RetentionResult, error) {
	var total chat.RetentionResult
	for {
		var page chat.RetentionResult
		if err := c.do(ctx, call{method: http.MethodPut, path: adminPath + retentionPath(ch), body: r, idempotent: true}, &page); err != nil {
			return chat.RetentionResult{}, err
		}
		total.Retention = page.Retention
		total.Channels += page.Channels
		total.Messages += page.Messages
		total.Files += page.Files
		total.FileBytes += page.FileBytes
		total.AtLeast = total.AtLeast || page.AtLeast
		if page.Next == "" {
			return total, nil
		}
		r.After = page.Next
	}
}

func retentionPath(ch topology.ChannelID) string {
	if ch == "" {
		return "/retention"
	}
	return "/channels/" + url.PathEscape(string(ch)) + "/retention"
}
