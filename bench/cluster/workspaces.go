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
		g.Go(func() error {
			slug := fmt.Sprintf("%s-%d", s.Prefix, i+1)
			if err := c.command(ctx, seedTimeout, &struct{}{}, "workspace", "create", "--slug", slug, "--region", "eu"); err != nil {
				return err
			}
			return c.command(ctx, seedTimeout, &seeded[i], append([]string{"seed", "--workspace", slug}, s.Args()...)...)
		})
	}
	err := g.Wait()
	for _, p := range seeded {
		all.Users, all.Channels = append(all.Users, p.Users...), append(all.Channels, p.Channels...)
	}
	return all, err
}
