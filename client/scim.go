package client

import (
	"context"
	"net/http"

	"parley/internal/wire/chat"
)

const scimPath = "/api/v1/admin/scim"

// SCIM returns the status of SCIM provisioning. It needs an admin.
func (c *Client) SCIM(ctx context.Context) (chat.SCIMStatus, error) {
	var out chat.SCIMStatus
	err := c.get(ctx, scimPath, nil, &out)
	return out, err
}

// CreateSCIMToken returns a new SCIM token and revokes the previous one. It needs an owner.
func (c *Client) CreateSCIMToken(ctx context.Context) (string, error) {
	var out chat.SCIMToken
	err := c.do(ctx, call{method: http.MethodPost, path: scimPath + "/token"}, &out)
	return out.Token, err
}

// RevokeSCIMToken revokes the SCIM token, if there is one. It needs an owner.
func (c *Client) RevokeSCIMToken(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodDelete, path: scimPath + "/token", idempotent: true}, nil)
}

// SCIMURL returns the base URL of the SCIM API at this client's edge.
func (c *Client) SCIMURL() string { return c.base.String() + chat.SCIMPath }
