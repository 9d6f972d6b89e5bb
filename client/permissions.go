package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"parley/internal/wire/chat"
)

// Permissions returns the workspace's permissions.
func (c *Client) Permissions(ctx context.Context) (chat.Permissions, error) {
	var out chat.Permissions
	err := c.get(ctx, "/api/v1/permissions", nil, &out)
	return out, err
}

// UpdatePermissions changes the permissions that r contains, and returns all of them. A dry run stores
// nothing. It requires an admin token.
func (c *Client) UpdatePermissions(ctx context.Context, r chat.PermissionsRequest, dryRun bool) (chat.Permissions, error) {
	var out chat.Permissions
	query := url.Values{"dry_run": {strconv.FormatBool(dryRun)}}
	err := c.do(ctx, call{method: http.MethodPatch, path: adminPath + "/permissions", query: query, body: r, idempotent: true}, &out)
	return out, err
}
