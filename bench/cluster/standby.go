package cluster

import (
	"context"
	"strconv"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/internal/sleep"
)

// AddStandby gives the first workspace a standby in the other cell and waits until it is ready.
func (c *Cluster) AddStandby(ctx context.Context) error {
	w, to, err := c.moveTarget()
	if err != nil {
		return err
	}
	c.standby = to
	return c.command(ctx, moveTimeout, &struct{}{}, "workspace", "update", w.Slug, "--standby", string(to))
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
	var w struct {
		Standby struct {
			Status string `json:"status"`
		} `json:"standby"`
	}
	for {
		err := c.command(ctx, callTimeout, &w, "workspace", "show", c.info.Workspaces[0].Slug)
		if err == nil || sleep.For(ctx, statusInterval) != nil {
			return w.Standby.Status == "ready", err
		}
	}
}

// StandbyWaits returns how many writes a standby has confirmed, and how many stopped waiting for it because
// it was degraded.
func (c *Cluster) StandbyWaits(ctx context.Context) (confirmed, released float64, _ error) {
	for _, admin := range c.info.Admin {
		b, err := get(ctx, callTimeout, admin.URL+"/metrics")
		if err != nil {
			return 0, 0, err
		}
		for line := range strings.Lines(string(b)) {
			if !strings.HasPrefix(line, "parley_standby_confirmations_total{") {
				continue
			}
			n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			switch {
			case err != nil:
				return 0, 0, problem.Wrap(err, problem.Internal, "cannot parse the metric %q", line)
			case strings.Contains(line, `result="confirmed"`):
				confirmed += n
			case strings.Contains(line, `result="released"`):
				released += n
			}
		}
	}
	return confirmed, released, nil
}
