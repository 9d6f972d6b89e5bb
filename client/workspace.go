package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// WorkspaceName returns the workspace's name. It requires an admin token.
func (c *Client) WorkspaceName(ctx context.Context) (chat.WorkspaceName, error) {
	var out chat.WorkspaceName
	err := c.get(ctx, adminPath+"/workspace/name", nil, &out)
	return out, err
}

// SetWorkspaceName sets the name that users see. An empty name selects the one in the control plane. It
// requires an admin token.
func (c *Client) SetWorkspaceName(ctx context.Context, name string) (chat.WorkspaceName, error) {
	var out chat.WorkspaceName
	err := c.do(ctx, call{method: http.MethodPut, path: adminPath + "/workspace/name", body: chat.WorkspaceNameRequest{Name: name}, idempotent: true}, &out)
	return out, err
}

// SetWorkspaceIcon sets the emoji or letters that stand for the workspace. An empty icon selects the
// initials of its name. It requires an admin token.
func (c *Client) SetWorkspaceIcon(ctx context.Context, icon string) error {
	return c.do(ctx, call{method: http.MethodPut, path: adminPath + "/workspace/icon", body: chat.WorkspaceIconRequest{Icon: icon}, idempotent: true}, nil)
}

// MakeChannelPrivate converts a public channel, which cannot be undone. It requires an admin token.
func (c *Client) MakeChannelPrivate(ctx context.Context, ch topology.ChannelID) error {
	return c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/make_private", idempotent: true}, nil)
}

// UserDirectory returns a page of up to 200 active users, sorted by display name. Each word of query must
// be part of a user's display name, name or title.
func (c *Client) UserDirectory(ctx context.Context, query, after string, limit int) (chat.UserPage, error) {
	var out chat.UserPage
	q := cursorQuery(after, limit)
	q.Set("q", query)
	err := c.get(ctx, "/api/v1/users/directory", q, &out)
	return out, err
}

// ChannelUsers returns a page of up to 200 members of a channel, sorted by display name.
func (c *Client) ChannelUsers(ctx context.Context, ch topology.ChannelID, after string, limit int) (chat.UserPage, error) {
	var out chat.UserPage
	err := c.get(ctx, channelPath(ch, "/users"), cursorQuery(after, limit), &out)
	return out, err
}

// ProfileEmail returns the email address that a user's profile shows. Guests and bots can read only their own.
func (c *Client) ProfileEmail(ctx context.Context, u topology.UserID) (chat.EmailAddress, error) {
	var out chat.EmailAddress
	err := c.get(ctx, "/api/v1/users/"+url.PathEscape(string(u))+"/email", nil, &out)
	return out, err
}
