package client

import (
	"context"
	"crypto/rand"
	"net/http"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Interact sends a click, a submission or a shortcut to an app, and returns when the app has acknowledged it.
// Calls with the same key reach the app once; if key is empty, Interact generates one. If the app is offline or
// too slow, the error is a conflict.
func (c *Client) Interact(ctx context.Context, app topology.UserID, key string, r chat.InteractionRequest) (out chat.InteractionResult, err error) {
	if key == "" {
		key = rand.Text()
	}
	err = c.do(ctx, call{method: http.MethodPost, path: "/api/v1/apps/" + string(app) + "/interactions", body: r, idempotent: true, key: key}, &out)
	return out, err
}

// Modals returns the modals that apps have opened for the caller.
func (c *Client) Modals(ctx context.Context) (out chat.Modals, err error) {
	err = c.do(ctx, call{method: http.MethodGet, path: "/api/v1/modals", idempotent: true}, &out)
	return out, err
}

// AppHome returns the Home tab that an app has published for the caller.
func (c *Client) AppHome(ctx context.Context, app topology.UserID) (out chat.AppHome, err error) {
	err = c.do(ctx, call{method: http.MethodGet, path: "/api/v1/apps/" + string(app) + "/home", idempotent: true}, &out)
	return out, err
}
