package cluster

import (
	"context"
	"os"
	"slices"
	"time"

	"parley/bench/internal/launch"
	"parley/internal/problem"
	"parley/internal/topology"
)

// admins returns the URLs of the admin listeners of the given cells, or of all roles if no cell is given.
// A development cluster runs all roles in one process, so a profile from the first covers them all.
func (c *Cluster) admins(cells ...topology.CellID) (urls []string) {
	for _, a := range c.info.Admin {
		if len(cells) == 0 || slices.Contains(cells, topology.CellID(a.Name)) {
			urls = append(urls, a.URL)
		}
	}
	return urls
}

// Profile records a CPU profile for d and writes it to file.
func (c *Cluster) Profile(ctx context.Context, d time.Duration, file string) error {
	return c.record(ctx, "profile", d, file)
}

// Trace records an execution trace for d and writes it to file.
func (c *Cluster) Trace(ctx context.Context, d time.Duration, file string) error {
	return c.record(ctx, "trace", d, file)
}

func (c *Cluster) record(ctx context.Context, kind string, d time.Duration, file string) error {
	b, err := launch.Profile(ctx, c.admins()[0], kind, d)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot write %s", file)
	}
	return nil
}

// Collect triggers two garbage collections. The second frees
// memory that was held for finalizers.
func (c *Cluster) Collect(ctx context.Context) error {
	for range 2 {
		if _, err := launch.Get(ctx, callTimeout, c.admins()[0]+"/debug/pprof/heap?gc=1"); err != nil {
			return err
		}
	}
	return nil
}
