package cluster

import (
	"context"
	"os"
	"strconv"
	"time"

	"parley/internal/problem"
)

// admin returns the URL of the first admin listener, or "" if there is none. A development cluster
// runs all roles in one process, so one profile covers them all.
func (c *Cluster) admin() string {
	if len(c.info.Admin) == 0 {
		return ""
	}
	return c.info.Admin[0].URL
}

// Profile records a CPU profile for d and writes it to file. It returns false if this build has no
// admin listener.
func (c *Cluster) Profile(ctx context.Context, d time.Duration, file string) (bool, error) {
	if c.admin() == "" {
		return false, nil
	}
	return true, c.record(ctx, "profile", d, file)
}

// Trace records an execution trace for d and writes it to file.
func (c *Cluster) Trace(ctx context.Context, d time.Duration, file string) error {
	if c.admin() == "" {
		return problem.New(problem.Unsupported, "cannot record a trace: this parley build has no admin listener")
	}
	return c.record(ctx, "trace", d, file)
}

func (c *Cluster) record(ctx context.Context, kind string, d time.Duration, file string) error {
	seconds := strconv.Itoa(max(int(d.Seconds()), 1))
	b, err := get(ctx, d+profileTimeout, c.admin()+"/debug/pprof/"+kind+"?seconds="+seconds)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot write %s", file)
	}
	return nil
}

// Collect triggers two garbage collections if the cluster has an admin listener. The second frees
// memory that was held for finalizers.
func (c *Cluster) Collect(ctx context.Context) error {
	for range 2 {
		if c.admin() == "" {
			return nil
		}
		if _, err := get(ctx, callTimeout, c.admin()+"/debug/pprof/heap?gc=1"); err != nil {
			return err
		}
	}
	return nil
}
