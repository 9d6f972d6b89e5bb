package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// UserEmail returns a user's main address, or "" if there is none. It requires an admin token.
func (c *Client) UserEmail(ctx context.Context, u topology.UserID) (string, error) {
	out, err := c.UserAddress(ctx, u)
	return out.Email, err
}

// UserAddress is like UserEmail, and also reports whether the address is confirmed.
func (c *Client) UserAddress(ctx context.Context, u topology.UserID) (chat.EmailAddress, error) {
	var out chat.EmailAddress
	err := c.get(ctx, emailPath(u), nil, &out)
	return out, err
}

// SetUserEmail sets a user's address, or removes it if address is empty, and returns it as stored. It
// requires an admin token. A new address gets notifications once the user has confirmed it.
func (c *Client) SetUserEmail(ctx context.Context, u topology.UserID, address string) (string, error) {
	out, err := c.SetUserAddress(ctx, u, chat.EmailAddress{Email: address})
	return out.Email, err
}

// SetUserAddress is like SetUserEmail. With a service token, it can also mark the address as confirmed.
func (c *Client) SetUserAddress(ctx context.Context, u topology.UserID, in chat.EmailAddress) (chat.EmailAddress, error) {
	var out chat.EmailAddress
	err := c.do(ctx, call{method: http.MethodPut, path: emailPath(u), body: in, idempotent: true}, &out)
	return out, err
}

// SendEmailConfirmation sends a confirmation link to an address of the caller.
func (c *Client) SendEmailConfirmation(ctx context.Context, address string) error {
	return c.do(ctx, call{method: http.MethodPost, path: "/api/v1/account/email/send", body: chat.ResetMailRequest{Email: address}}, nil)
}

// ConfirmEmail confirms an address of the caller with the token that was sent to it.
func (c *Client) ConfirmEmail(ctx context.Context, address, token string) error {
	return c.do(ctx, call{method: http.MethodPost, path: "/api/v1/account/email/confirm", body: chat.ConfirmEmail{Token: token, Email: address}, idempotent: true}, nil)
}

func emailPath(u topology.UserID) string {
	return adminPath + "/users/" + url.PathEscape(string(u)) + "/email"
}
