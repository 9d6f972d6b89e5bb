package cluster

import (
	"context"
	"time"

	"parley/bench/internal/launch"
	"parley/internal/sleep"
)

// AddStandby gives the first workspace a standby in the other cell and waits until it is ready.
func (c *Cluster) AddStandby(ctx context.Context) error {
	c.standby = c.otherCell()
	return c.operator.Run(ctx, launch.Timeout, "workspace", "update", c.FirstWorkspace(), "--standby", string(c.standby))
}

// WatchStandby waits until the first workspace's standby is ready, if it has one. degraded reports
// whether any write since then has not waited for the standby.
func (c *Cluster) WatchStandby(ctx context.Context) (degraded func(context.Context) (bool, error), err error) {
	if c.standby == "" {
		return func(context.Context) (bool, error) { return false, nil }, nil
	}
	ready, err := c.standbyReady(ctx)
	if err == nil && !ready {
		err = c.AddStandby(ctx) // keeps the existing standby and waits for it
	}
	if err != nil {
		return nil, err
	}
	confirmedBefore, releasedBefore, err := c.StandbyWaits(ctx)
	return func(ctx context.Context) (bool, error) {
		confirmed, released, err := c.StandbyWaits(ctx)
		if err != nil {
			return false, err
		}
		ready, err := c.standbyReady(ctx)
		return !ready || released > releasedBefore || confirmed == confirmedBefore, err
	}, err
}

// Timeout and retry interval of a request for the standby's status.
const (
	statusTimeout  = time.Minute
	statusInterval = time.Second
)

// standbyReady retries failed requests, because the control plane can lose its leader while the
// process is overloaded.
func (c *Cluster) standbyReady(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	for {
		w, err := c.operator.Placement(ctx, callTimeout, c.FirstWorkspace())
		if err == nil || sleep.For(ctx, statusInterval) != nil {
			return w.Standby.Status == "ready", err
		}
	}
}

// StandbyWaits returns how many writes a standby has confirmed, and how many stopped waiting for it because
// it was degraded.
func (c *Cluster) StandbyWaits(ctx context.Context) (confirmed, released float64, _ error) {
	const name = "parley_standby_confirmations_total"
	page, err := launch.Metrics(ctx, c.admins()...)
	return launch.SumMetric(page, name, `result="confirmed"`), launch.SumMetric(page, name, `result="released"`), err
}
