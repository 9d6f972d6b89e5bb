package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// UserEmail returns the address to which a user's digests are sent, or "" if there is none. It
// requires an admin token.
func (c *Client) UserEmail(ctx context.Context, u topology.UserID) (string, error) {
	var out chat.EmailAddress
	err := c.get(ctx, emailPath(u), nil, &out)
	return out.Email, err
}

// SetUserEmail sets a user's address, or removes it if address is empty, and returns it as stored. It
// requires an admin token.
func (c *Client) SetUserEmail(ctx context.Context, u topology.UserID, address string) (string, error) {
	var out chat.EmailAddress
	err := c.do(ctx, call{method: http.MethodPut, path: emailPath(u), body: chat.EmailAddress{Email: address}, idempotent: true}, &out)
	return out.Email, err
}

func emailPath(u topology.UserID) string {
	return adminPath + "/users/" + url.PathEscape(string(u)) + "/email"
}
