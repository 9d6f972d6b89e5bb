package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const ssoPath = "/api/v1/admin/sso"

// SSO returns the workspace's single sign-on settings. It needs an admin.
func (c *Client) SSO(ctx context.Context) (chat.SSOSettings, error) {
	var out chat.SSOSettings
	err := c.get(ctx, ssoPath, nil, &out)
	return out, err
}

// SetSSO checks single sign-on settings with their provider and, unless dryRun is set, saves them.
// It needs an owner.
func (c *Client) SetSSO(ctx context.Context, in chat.SSOSettingsRequest, dryRun bool) (chat.SSOSettings, error) {
	var out chat.SSOSettings
	query := url.Values{"dry_run": {strconv.FormatBool(dryRun)}, "origin": {cmp.Or(in.Origin, c.base.String())}}
	err := c.do(ctx, call{method: http.MethodPut, path: ssoPath, query: query, body: in, idempotent: true}, &out)
	return out, err
}

// RemoveSSO turns single sign-on off. It needs an owner.
func (c *Client) RemoveSSO(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodDelete, path: ssoPath, idempotent: true}, nil)
}

// UnlinkSSO unlinks a user from their account at the identity provider. It needs an owner.
func (c *Client) UnlinkSSO(ctx context.Context, u topology.UserID) error {
	return c.do(ctx, call{method: http.MethodDelete, path: ssoPath + "/identities/" + url.PathEscape(string(u)), idempotent: true}, nil)
}

// SSORedirectURI returns the redirect URI for users who open Parley at this client's edge.
func (c *Client) SSORedirectURI(s chat.SSOSettings) string { return c.base.String() + s.RedirectPath }

// StartSSO begins a sign-in at a workspace's identity provider. It needs no token.
func (c *Client) StartSSO(ctx context.Context, workspace string) (chat.SSOStart, error) {
	var out chat.SSOStart
	in := chat.SSOStartRequest{Origin: c.base.String()}
	err := c.do(ctx, call{method: http.MethodPost, path: authPath(workspace, "/sso/start"), body: in, idempotent: true}, &out)
	return out, err
}

// FinishSSO exchanges the provider's redirect for a sign-in link. It needs no token.
func (c *Client) FinishSSO(ctx context.Context, workspace string, in chat.SSOFinishRequest) (chat.LinkResponse, error) {
	var out chat.LinkResponse
	err := c.do(ctx, call{method: http.MethodPost, path: authPath(workspace, "/sso/finish"), body: in}, &out)
	return out, err
}

// BeginSSOLink returns a token for SSOFinishRequest.LinkToken, which links the identity to the caller.
func (c *Client) BeginSSOLink(ctx context.Context, currentPassword string) (string, error) {
	var out chat.SSOLink
	err := c.do(ctx, call{method: http.MethodPost, path: "/api/v1/account/sso_link", body: chat.BeginTOTP{CurrentPassword: currentPassword}}, &out)
	return out.Token, err
}
