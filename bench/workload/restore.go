package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/archive"
	"parley/bench/cluster"
)

// Restore measures the restore of a backup against a move of the same workspace.
type Restore struct{ Messages int }

// RestoreSize returns the parameters used for the published results.
func RestoreSize() Restore { return Restore{Messages: CopyingSize().Messages} }

// Run imports an export, backs the workspace up, moves it to a second cell and restores it into a
// third. Each run uses a new cluster.
func (r Restore) Run(ctx context.Context, e *Env) ([]Row, error) {
	var backups, moves, restores []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		secs, err := r.runOnce(ctx, e)
		if err != nil {
			return nil, err
		}
		backups, moves, restores = append(backups, secs[0]), append(moves, secs[1]), append(restores, secs[2])
	}
	row := Row{
		Workload: fmt.Sprintf("restore of a workspace with %d messages", r.Messages), Measure: "total duration, s", Against: "move", Targets: atMost(1.5),
		Notes: []string{fmt.Sprintf("The messages are generated, and no user is online. The full backup to a directory took %.1f s. The backlog of background work is empty before each step.", statOf(backups).Median)},
	}
	row.set(restores, moves)
	return []Row{row}, nil
}

// runOnce returns the durations of the backup, the move and the restore in seconds.
func (r Restore) runOnce(ctx context.Context, e *Env) (secs []float64, err error) {
	dir, remove, err := e.tempDir("restore")
	if err != nil {
		return nil, err
	}
	defer remove()
	export := filepath.Join(dir, "export.zip")
	if err := archive.Write(export, archive.Config{Name: "restored", Messages: r.Messages, Channels: importChannels}); err != nil {
		return nil, err
	}
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data"), Cells: 3})
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	if _, err := c.Import(ctx, export); err != nil {
		return nil, err
	}
	backups, err := c.NewBackups(ctx, dir)
	if err != nil {
		return nil, err
	}
	restore := func(ctx context.Context) error { return backups.Restore(ctx, "eu-3") }
	for _, step := range []func(context.Context) error{backups.Create, c.Move, restore} {
		if err := c.Settle(ctx, 0, backlogProgress(e.Say)); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := step(ctx); err != nil {
			return nil, err
		}
		secs = append(secs, time.Since(began).Seconds())
	}
	return secs, nil
}
