package cluster

import (
	"context"
	"path/filepath"

	"parley/bench/internal/launch"
	"parley/internal/topology"
)

// Backups is a directory for backups of the first workspace.
type Backups struct {
	cluster       *Cluster
	location, key string
}

// NewBackups creates an encryption key in dir, which will also hold the backups.
func (c *Cluster) NewBackups(ctx context.Context, dir string) (Backups, error) {
	b := Backups{cluster: c, location: filepath.Join(dir, "backups"), key: filepath.Join(dir, "backup.key")}
	return b, c.operator.Run(ctx, callTimeout, "backup", "keygen", b.key)
}

// Create writes a backup.
func (b Backups) Create(ctx context.Context) error {
	return b.cluster.operator.Run(ctx, launch.Timeout, "backup", "create", "--to", b.location, "--key", b.key, "--workspace", b.cluster.FirstWorkspace())
}

// Restore replaces the workspace with its latest backup, in the given cell.
func (b Backups) Restore(ctx context.Context, cell topology.CellID) error {
	err := b.cluster.operator.Run(ctx, launch.Timeout, "backup", "restore", "--from", b.location, "--key", b.key, "--workspace", b.cluster.FirstWorkspace(), "--replace", "--cell", string(cell))
	return b.cluster.recordMove(cell, err)
}
