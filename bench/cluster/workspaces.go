package cluster

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// workspaceConcurrency is the number of workspaces that are created and seeded concurrently.
const workspaceConcurrency = 8

// SeedWorkspaces creates n workspaces in the first region and seeds each with s. It returns the
// users and channels of all of them, ordered by workspace.
func (c *Cluster) SeedWorkspaces(ctx context.Context, n int, s Seed) (all People, _ error) {
	seeded := make([]People, n)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(workspaceConcurrency)
	for i := range seeded {
		g.Go(func() (err error) {
			seeded[i], err = c.SeedWorkspace(ctx, fmt.Sprintf("%s-%d", s.Prefix, i+1), s)
			return err
		})
	}
	err := g.Wait()
	for _, p := range seeded {
		all.Users, all.Channels = append(all.Users, p.Users...), append(all.Channels, p.Channels...)
	}
	return all, err
}

// SeedWorkspace creates a workspace in the first region and seeds it.
func (c *Cluster) SeedWorkspace(ctx context.Context, slug string, s Seed) (p People, err error) {
	if err := c.operator.CreateWorkspace(ctx, slug, "eu"); err != nil {
		return p, err
	}
	return c.operator.Seed(ctx, slug, s)
}

// FirstWorkspace returns the slug of the workspace that Seed fills.
func (c *Cluster) FirstWorkspace() string { return c.info.Workspaces[0].Slug }
