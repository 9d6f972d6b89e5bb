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

// FindUsers returns up to limit users whose name or display name has a word starting with each word
// of query.
func (c *Client) FindUsers(ctx context.Context, query string, limit int) ([]chat.User, error) {
	return c.queryUsers(ctx, url.Values{"q": {query}, "limit": {strconv.Itoa(limit)}})
}

// UsersByName returns the users that up to 200 names would mention.
func (c *Client) UsersByName(ctx context.Context, names ...string) ([]chat.User, error) {
	if len(names) == 0 {
		return nil, nil
	}
	return c.queryUsers(ctx, url.Values{"names": {strings.Join(names, ",")}})
}

func (c *Client) queryUsers(ctx context.Context, query url.Values) ([]chat.User, error) {
	var page chat.UserPage
	err := c.do(ctx, call{method: http.MethodGet, path: "/api/v1/users", query: query, idempotent: true}, &page)
	return page.Users, err
}

// UpdateProfile changes the user's profile or status text.
func (c *Client) UpdateProfile(ctx context.Context, r chat.ProfileRequest) (out chat.User, err error) {
	err = c.do(ctx, call{method: http.MethodPatch, path: "/api/v1/users/me", body: r, idempotent: true}, &out)
	return out, err
}

// SetAway turns the user's away setting on or off.
func (c *Client) SetAway(ctx context.Context, away bool) error {
	return c.do(ctx, call{method: http.MethodPut, path: "/api/v1/users/me/presence", body: chat.AwaySetting{Away: away}, idempotent: true}, nil)
}

// SetDND replaces the user's do not disturb settings.
func (c *Client) SetDND(ctx context.Context, r chat.DNDRequest) (out chat.DND, err error) {
	err = c.do(ctx, call{method: http.MethodPut, path: "/api/v1/users/me/dnd", body: r, idempotent: true}, &out)
	return out, err
}

// Presence returns a page of the workspace's connected users.
func (c *Client) Presence(ctx context.Context, after string) (out chat.PresencePage, err error) {
	err = c.do(ctx, call{method: http.MethodGet, path: "/api/v1/presence", query: url.Values{"after": {after}}, idempotent: true}, &out)
	return out, err
}

// SubscribePresence replaces the set of users whose presence the socket receives.
func (s *Socket) SubscribePresence(users ...topology.UserID) error {
	return s.Send(chat.ClientFrame{Type: chat.TypePresenceSubscribe, UserIDs: users})
}
