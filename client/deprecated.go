package client

import (
	"context"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// SetStanding calls SetAccountStatus.
//
// Deprecated: Use [Client.SetAccountStatus].
func (c *Client) SetStanding(ctx context.Context, u topology.UserID, action string) (chat.User, error) {
	return c.SetAccountStatus(ctx, u, action)
}

// Looks calls AdminAccessLog.
//
// Deprecated: Use [Client.AdminAccessLog].
func (c *Client) Looks(ctx context.Context, ch topology.ChannelID) ([]chat.Look, error) {
	return c.AdminAccessLog(ctx, ch)
}

// SignOutTools calls RevokeServiceTokens.
//
// Deprecated: Use [Client.RevokeServiceTokens].
func (c *Client) SignOutTools(ctx context.Context) error {
	return c.RevokeServiceTokens(ctx)
}

// Look calls RequestAdminAccess.
//
// Deprecated: Use [Client.RequestAdminAccess].
func (c *Client) Look(ctx context.Context, ch topology.ChannelID, reason string) error {
	return c.RequestAdminAccess(ctx, ch, reason)
}
