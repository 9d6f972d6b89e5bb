package cluster

import (
	"context"

	"parley/internal/topology"
)

// otherCell returns whichever of the two cells does not host the first workspace.
func (c *Cluster) otherCell() topology.CellID {
	switch {
	case c.info.Workspaces[0].Cell != "eu-1":
		return "eu-1"
	case c.cfg.Apart > 0:
		return "us-1"
	default:
		return secondCell
	}
}

// recordMove records the first workspace's new cell unless the move failed, and returns err.
func (c *Cluster) recordMove(to topology.CellID, err error) error {
	if err == nil {
		c.info.Workspaces[0].Cell = to
	}
	return err
}

// Move moves the first workspace to the other cell with the CLI and waits for completion.
func (c *Cluster) Move(ctx context.Context) error {
	to := c.otherCell()
	return c.recordMove(to, c.operator.Move(ctx, c.FirstWorkspace(), string(to)))
}

// Precopy copies the first workspace to the other cell. cutOver completes the move.
func (c *Cluster) Precopy(ctx context.Context) (cutOver func(context.Context) error, err error) {
	to := c.otherCell()
	move, err := c.operator.Precopy(ctx, c.FirstWorkspace(), string(to))
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error { return c.recordMove(to, c.operator.Switch(ctx, move.Number)) }, nil
}
