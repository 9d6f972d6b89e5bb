package client

import (
	"context"
	"net/http"

	"parley/internal/wire/chat"
)

const callSettingsPath = "/api/v1/admin/calls"

// CallSettings returns the workspace's call settings. It requires an admin.
func (c *Client) CallSettings(ctx context.Context) (out chat.CallSettings, err error) {
	err = c.do(ctx, call{method: http.MethodGet, path: callSettingsPath, idempotent: true}, &out)
	return out, err
}

// SetCallSettings replaces the workspace's call settings. It requires an admin. To start a call, pass
// the command "call" to RunCommand.
func (c *Client) SetCallSettings(ctx context.Context, s chat.CallSettings) (out chat.CallSettings, err error) {
	err = c.do(ctx, call{method: http.MethodPut, path: callSettingsPath, body: s, idempotent: true}, &out)
	return out, err
}
