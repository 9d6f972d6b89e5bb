package cluster

import (
	"context"

	"parley/client"
	"parley/internal/problem"
)

// ClientWithToken returns a client of the first edge.
func (c *Cluster) ClientWithToken(token string) (*client.Client, error) {
	return client.New(client.Config{URL: c.info.Edges[0].URL, Token: token})
}

// DemoAdmin returns a client for an admin of the first workspace.
func (c *Cluster) DemoAdmin(ctx context.Context) (*client.Client, error) {
	for _, u := range c.info.Workspaces[0].Users {
		api, err := c.ClientWithToken(u.Token)
		if err != nil {
			return nil, err
		}
		if me, err := api.Me(ctx); err != nil || me.Admin {
			return api, err
		}
		api.Close()
	}
	return nil, problem.New(problem.Internal, "the demo workspace has no admin")
}
