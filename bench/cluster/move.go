package cluster

import (
	"context"
	"time"

	"parley/app/devcluster"
	"parley/internal/problem"
	"parley/internal/topology"
)

// moveTimeout bounds one move, which copies first.
const moveTimeout = 10 * time.Minute

// moveTarget is the first workspace, and the one of two cells that it is not in.
func (c *Cluster) moveTarget() (w *devcluster.WorkspaceInfo, to topology.CellID, err error) {
	if len(c.info.Workspaces) == 0 {
		return nil, "", problem.New(problem.Internal, "the cluster has no workspace")
	}
	w, to = &c.info.Workspaces[0], "eu-1"
	switch {
	case w.Cell != to:
	case c.cfg.Apart > 0:
		to = "us-1"
	default:
		to = "eu-2"
	}
	return w, to, nil
}

// Move has the first workspace go to the other one of two cells, as an operator does, and
// waits until it is there.
func (c *Cluster) Move(ctx context.Context) error {
	w, to, err := c.moveTarget()
	if err != nil {
		return err
	}
	var moved struct{} // how it went is seen from outside
	err = c.command(ctx, moveTimeout, &moved, "workspace", "move", w.Slug, "--to", string(to))
	if err == nil {
		w.Cell = to
	}
	return err
}
