package client

import (
	"context"
	"net/http"

	"parley/internal/wire/chat"
)

const appsPath = adminPath + "/apps"

// CreateApp creates an app from a Slack manifest and returns its secrets. It requires an admin token.
func (c *Client) CreateApp(ctx context.Context, r chat.CreateAppRequest) (out chat.NewApp, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: appsPath, body: r}, &out)
	return out, err
}
