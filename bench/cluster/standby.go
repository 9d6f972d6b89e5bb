package cluster

import (
	"context"
	"strconv"
	"strings"

	"parley/internal/problem"
)

// AddStandby gives the first workspace a standby in the other cell and waits until it is ready.
func (c *Cluster) AddStandby(ctx context.Context) error {
	w, to, err := c.moveTarget()
	if err != nil {
		return err
	}
	return c.command(ctx, moveTimeout, &struct{}{}, "workspace", "update", w.Slug, "--standby", string(to))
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
