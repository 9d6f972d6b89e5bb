package cluster

import (
	"context"
	"time"

	"parley/app/devcluster"
	"parley/internal/problem"
	"parley/internal/topology"
)

// moveTimeout limits one move, including its copy phase.
const moveTimeout = 10 * time.Minute

// moveTarget returns the first workspace and whichever of the two cells does not host it.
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

// Move moves the first workspace to the other cell with the CLI and waits for completion.
func (c *Cluster) Move(ctx context.Context) error {
	w, to, err := c.moveTarget()
	if err != nil {
		return err
	}
	var moved struct{} // ignored: the benchmark measures the move from the client side
	err = c.command(ctx, moveTimeout, &moved, "workspace", "move", w.Slug, "--to", string(to))
	if err == nil {
		w.Cell = to
	}
	return err
}

// Precopy copies the first workspace to the other cell. cutOver completes the move.
func (c *Cluster) Precopy(ctx context.Context) (cutOver func(context.Context) error, err error) {
	w, to, err := c.moveTarget()
	if err != nil {
		return nil, err
	}
	var move struct {
		Number string `json:"number"`
	}
	if err := c.command(ctx, moveTimeout, &move, "workspace", "move", w.Slug, "--to", string(to), "--precopy", "1h"); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		err := c.command(ctx, moveTimeout, &struct{}{}, "migration", "switch", move.Number)
		if err == nil {
			w.Cell = to
		}
		return err
	}, nil
}
