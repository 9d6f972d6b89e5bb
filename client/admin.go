package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const adminPath = "/api/v1/admin"

// PutUsers adds people, at most 1,000 in one call; names that exist are found.
// The users come back in the order of the request.
func (c *Client) PutUsers(ctx context.Context, us []chat.NewUser) ([]chat.User, error) {
	var out chat.PutUsersResponse
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/users", body: chat.PutUsersRequest{Users: us}, idempotent: true,
	}, &out)
	return out.Users, err
}

// PutPeople is PutUsers that tells how each person was come by, and can only look.
func (c *Client) PutPeople(ctx context.Context, r chat.PutUsersRequest) (chat.PutUsersResponse, error) {
	var out chat.PutUsersResponse
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/users", body: r, idempotent: true}, &out)
	return out, err
}

// SetStanding deactivates, restores or signs out (deactivate, restore, sign_out) a person, as an admin.
func (c *Client) SetStanding(ctx context.Context, u topology.UserID, action string) (chat.User, error) {
	var out chat.User
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/users/" + url.PathEscape(string(u)) + "/standing", body: chat.StandingRequest{Standing: action}, idempotent: true}, &out)
	return out, err
}

// Look lets an admin read a private channel that they are not in, for 12 hours. Its members can see that.
func (c *Client) Look(ctx context.Context, ch topology.ChannelID, reason string) error {
	return c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/look", body: chat.LookRequest{Why: reason}, idempotent: true}, nil)
}

// Looks are the admins who have read a private channel without being in it, the newest first.
func (c *Client) Looks(ctx context.Context, ch topology.ChannelID) ([]chat.Look, error) {
	var out chat.LooksResponse
	err := c.get(ctx, "/api/v1/channels/"+url.PathEscape(string(ch))+"/looks", nil, &out)
	return out.Looks, err
}

// SignOutTools ends all tokens that name nobody, this client's too if it has one.
func (c *Client) SignOutTools(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodPost, path: adminPath + "/tools/sign_out", body: struct{}{}}, nil)
}

// Imports pages the channels that imports made, by name.
func (c *Client) Imports(ctx context.Context, after string, limit int) (chat.ImportsPage, error) {
	var out chat.ImportsPage
	err := c.get(ctx, adminPath+"/imports", url.Values{"after": {after}, "limit": {strconv.Itoa(limit)}}, &out)
	return out, err
}

// DeleteChannel deletes a channel with all that is stored of it. With a rev, only if the
// channel is at that one: what somebody says meanwhile is not lost unseen.
func (c *Client) DeleteChannel(ctx context.Context, ch topology.ChannelID, atRev topology.Rev) error {
	query := url.Values{}
	if atRev != 0 {
		query.Set("at_rev", strconv.FormatUint(uint64(atRev), 10))
	}
	return c.do(ctx, call{method: http.MethodDelete, path: adminPath + "/channels/" + url.PathEscape(string(ch)), query: query, idempotent: true}, nil)
}

// AdminCreateChannel makes a channel for others, or for an import; the same
// import_digest finds the channel again.
func (c *Client) AdminCreateChannel(ctx context.Context, r chat.AdminChannelRequest) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels", body: r, idempotent: r.ImportDigest != ""}, &out)
	return out, err
}

// AdminChannel finds a channel by name, also one that is being imported.
func (c *Client) AdminChannel(ctx context.Context, name string) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.get(ctx, adminPath+"/channels", url.Values{"name": {name}}, &out)
	return out, err
}

// Import puts the next messages into a channel that is being imported. A batch
// whose From is not where the channel is gets a Conflict, and did nothing.
func (c *Client) Import(ctx context.Context, ch topology.ChannelID, r chat.ImportRequest) (chat.ImportResponse, error) {
	var out chat.ImportResponse
	err := c.do(ctx, call{method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/import", body: r}, &out)
	return out, err
}

// FinishImport shows an imported channel.
func (c *Client) FinishImport(ctx context.Context, ch topology.ChannelID) (chat.AdminChannel, error) {
	var out chat.AdminChannel
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/channels/" + url.PathEscape(string(ch)) + "/import/finish", idempotent: true,
	}, &out)
	return out, err
}

// RebuildSearch does a step of making the workspace's search index again: from the
// start without a cursor, else from where the step that gave it ended.
func (c *Client) RebuildSearch(ctx context.Context, cursor string) (chat.RebuildResponse, error) {
	var out chat.RebuildResponse
	err := c.do(ctx, call{
		method: http.MethodPost, path: adminPath + "/search/rebuild", body: chat.RebuildRequest{Cursor: cursor}, idempotent: true,
	}, &out)
	return out, err
}
