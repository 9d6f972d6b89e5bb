package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const adminPath = "/api/v1/admin"

// PutUsers adds up to 1,000 users and returns them in request order. If a name is already taken, it
// returns the existing user.
func (c *Client) PutUsers(ctx context.Context, us []chat.NewUser) ([]chat.User, error) {
	var out chat.PutUsersResponse
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/users", body: chat.PutUsersRequest{Users: us}, idempotent: true,
	}, &out)
	return out.Users, err
}

// PutPeople is like PutUsers but also reports whether each user was found, linked or added, and
// supports a dry run.
func (c *Client) PutPeople(ctx context.Context, r chat.PutUsersRequest) (chat.PutUsersResponse, error) {
	var out chat.PutUsersResponse
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/users", body: r, idempotent: true}, &out)
	return out, err
}

// SetAccountStatus changes a user's account status. The action is "deactivate", "restore" or "sign_out".
// It requires an admin token.
func (c *Client) SetAccountStatus(ctx context.Context, u topology.UserID, action string) (chat.User, error) {
	var out chat.User
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/users/" + url.PathEscape(string(u)) + "/standing", body: chat.StandingRequest{Standing: action}, idempotent: true}, &out)
	return out, err
}

// RequestAdminAccess grants the calling admin audited read access to a private channel for 12 hours. The
// channel's members can see the access record.
func (c *Client) RequestAdminAccess(ctx context.Context, ch topology.ChannelID, reason string) error {
	return c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/look", body: chat.LookRequest{Why: reason}, idempotent: true}, nil)
}

// AdminAccessLog returns the records of audited admin access to a private channel, newest first.
func (c *Client) AdminAccessLog(ctx context.Context, ch topology.ChannelID) ([]chat.Look, error) {
	var out chat.LooksResponse
	err := c.get(ctx, "/api/v1/channels/"+url.PathEscape(string(ch))+"/looks", nil, &out)
	return out.Looks, err
}

// RevokeServiceTokens revokes all service tokens (tokens without a user), including this client's if it
// uses one.
func (c *Client) RevokeServiceTokens(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodPost, path: adminPath + "/tools/sign_out", body: struct{}{}}, nil)
}

// Imports returns a page of imported channels, sorted by name.
func (c *Client) Imports(ctx context.Context, after string, limit int) (chat.ImportsPage, error) {
	var out chat.ImportsPage
	err := c.get(ctx, adminPath+"/imports", url.Values{"after": {after}, "limit": {strconv.Itoa(limit)}}, &out)
	return out, err
}

// DeleteChannel deletes a channel and all its data. If atRev is not zero, the channel must be at
// that rev, which protects messages posted since the caller last read it.
func (c *Client) DeleteChannel(ctx context.Context, ch topology.ChannelID, atRev topology.Rev) error {
	query := url.Values{}
	if atRev != 0 {
		query.Set("at_rev", strconv.FormatUint(uint64(atRev), 10))
	}
	return c.do(ctx, call{method: http.MethodDelete, path: adminPath + "/channels/" + url.PathEscape(string(ch)), query: query, idempotent: true}, nil)
}

// AdminCreateChannel creates a channel for other users or for an import. A request with the same
// import_digest returns the same channel.
func (c *Client) AdminCreateChannel(ctx context.Context, r chat.AdminChannelRequest) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels", body: r, idempotent: r.ImportDigest != ""}, &out)
	return out, err
}

// AdminChannel finds a channel by name, including one that is being imported.
func (c *Client) AdminChannel(ctx context.Context, name string) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.get(ctx, adminPath+"/channels", url.Values{"name": {name}}, &out)
	return out, err
}

// Import appends a batch of messages to a channel that is being imported. If From does not match
// the number of messages imported so far, it returns a Conflict error and changes nothing.
func (c *Client) Import(ctx context.Context, ch topology.ChannelID, r chat.ImportRequest) (chat.ImportResponse, error) {
	var out chat.ImportResponse
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/import", body: r}, &out)
	return out, err
}

// FinishImport makes an imported channel visible.
func (c *Client) FinishImport(ctx context.Context, ch topology.ChannelID) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/import/finish", idempotent: true,
	}, &out)
	return out, err
}

// FinishDMImport turns an imported private channel into the direct conversation of the given users.
func (c *Client) FinishDMImport(ctx context.Context, ch topology.ChannelID, us []topology.UserID) error {
	return c.FinishDMImportOpen(ctx, ch, us, nil)
}

// FinishDMImportOpen is like FinishDMImport, and opens the conversation for the members in openFor.
func (c *Client) FinishDMImportOpen(ctx context.Context, ch topology.ChannelID, us, openFor []topology.UserID) error {
	return c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/import/finish_dm",
		body: chat.FinishDMImportRequest{UserIDs: us, OpenFor: openFor}, idempotent: true,
	}, nil)
}

// ResolveSlackIDs finds imported users and channels by up to 200 of their IDs in Slack. Any user can
// call it.
func (c *Client) ResolveSlackIDs(ctx context.Context, ids ...string) (out chat.SlackIDs, err error) {
	err = c.get(ctx, "/api/v1/slack_ids", url.Values{"ids": {strings.Join(ids, ",")}}, &out)
	return out, err
}

// InviteAll invites one page of the users who have never signed in. Pass an empty cursor to start, and
// the previous response's Next to continue.
func (c *Client) InviteAll(ctx context.Context, after string) (out chat.InviteAllResponse, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: invitationsPath + "/never_signed_in", body: chat.InviteAllRequest{After: after}}, &out)
	return out, err
}

// UsersNeverSignedIn returns a page of the users who have never signed in, sorted by name.
func (c *Client) UsersNeverSignedIn(ctx context.Context, after string) (out chat.AdminUserPage, err error) {
	err = c.get(ctx, adminPath+"/users", url.Values{"status": {chat.UserNeverSignedIn}, "after": {after}}, &out)
	return out, err
}

// UpdateChannel changes the given settings of a channel.
func (c *Client) UpdateChannel(ctx context.Context, ch topology.ChannelID, r chat.UpdateChannelRequest) (chat.Channel, error) {
	var out chat.Channel
	err := c.do(ctx, call{method: http.MethodPatch, path: "/api/v1/channels/" + url.PathEscape(string(ch)), body: r, idempotent: true}, &out)
	return out, err
}

// RebuildSearch runs one step of a search index rebuild. Pass an empty cursor to start, and the
// previous step's cursor to continue.
func (c *Client) RebuildSearch(ctx context.Context, cursor string) (chat.RebuildResponse, error) {
	var out chat.RebuildResponse
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/search/rebuild", body: chat.RebuildRequest{Cursor: cursor}, idempotent: true,
	}, &out)
	return out, err
}
