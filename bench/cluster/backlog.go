package cluster

import (
	"context"

	"parley/bench/backlog"
	"parley/bench/internal/launch"
	"parley/internal/problem"
)

// Behind returns the backlog of background work in the first workspace's cell and in its standby's.
func (c *Cluster) Behind(ctx context.Context) (w backlog.Waiting, err error) {
	page, err := launch.Metrics(ctx, c.admins(c.info.Workspaces[0].Cell, c.standby)...)
	if err != nil {
		return w, err
	}
	w, err = backlog.Read(page)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && (w.Told == 0 || w.Told < c.lagSeries) {
		err = problem.New(problem.Unavailable, "incomplete metrics: the cell reports %d of %d lag series", w.Told, c.lagSeries)
	}
	c.lagSeries = max(c.lagSeries, w.Told)
	return w, err
}

// Settle waits until at most limit changes and events are pending.
func (c *Cluster) Settle(ctx context.Context, limit float64, progress func(behind float64)) error {
	return backlog.Settle(ctx, limit, func(ctx context.Context) (float64, error) {
		w, err := c.Behind(ctx)
		return w.All, err
	}, progress)
}
