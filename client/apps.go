package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const adminAppsPath = adminPath + "/apps"

// CreateApp creates a bot from a Slack app manifest, and returns its secrets. It requires an admin token.
// RotateBotTokens and RevokeBot also work for an app.
func (c *Client) CreateApp(ctx context.Context, r chat.CreateAppRequest) (out chat.NewApp, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: adminAppsPath, body: r, idempotent: r.DryRun}, &out)
	return out, err
}

// App returns an app's settings. It requires an admin token.
func (c *Client) App(ctx context.Context, bot topology.UserID) (out chat.App, err error) {
	err = c.do(ctx, call{method: http.MethodGet, path: adminAppPath(bot), idempotent: true}, &out)
	return out, err
}

// UpdateApp replaces an app's settings, scopes and commands, and keeps its secrets. It requires an admin token.
func (c *Client) UpdateApp(ctx context.Context, bot topology.UserID, r chat.UpdateAppRequest) (out chat.App, err error) {
	err = c.do(ctx, call{method: http.MethodPut, path: adminAppPath(bot), body: r, idempotent: true}, &out)
	return out, err
}

// Apps returns the workspace's active apps, sorted by name. It returns none to a guest.
func (c *Client) Apps(ctx context.Context) ([]chat.AppSummary, error) {
	apps := []chat.AppSummary{}
	err := getAll(ctx, c, "/api/v1/apps", func(page chat.AppList) string {
		apps = append(apps, page.Apps...)
		return page.Next
	})
	return apps, err
}

func adminAppPath(bot topology.UserID) string {
	return adminAppsPath + "/" + url.PathEscape(string(bot))
}
