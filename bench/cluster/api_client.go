package cluster

import (
	"context"

	"parley/client"
)

// ClientWithToken returns a client of the first edge.
func (c *Cluster) ClientWithToken(token string) (*client.Client, error) {
	return client.New(client.Config{URL: c.info.Edges[0].URL, Token: token})
}

// DemoAdmin returns a client with an admin service token for the first workspace.
func (c *Cluster) DemoAdmin(ctx context.Context) (*client.Client, error) {
	var out struct {
		Token string `json:"token"`
	}
	if err := c.command(ctx, callTimeout, &out, "workspace", "token", c.info.Workspaces[0].Slug, "--role", "admin"); err != nil {
		return nil, err
	}
	return c.ClientWithToken(out.Token)
}
