package drill

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
)

// diskOptions leaves room for the copy of a rollback. A disk takes that much memory only while it is full.
const diskOptions = "size=2g,mode=700"

func mountTmpfs(dir string) error { return unix.Mount("tmpfs", dir, "tmpfs", 0, diskOptions) }

func canMount() bool {
	dir, err := os.MkdirTemp("", "parley-disk-")
	if err != nil {
		return false
	}
	defer func() { _ = os.Remove(dir) }() // it is empty
	return mountTmpfs(dir) == nil && unix.Unmount(dir, 0) == nil
}

// mountDisk gives the data directory of a new machine a file system of its own, if the drill needs that. Its log stays outside.
func (c *machineCluster) mountDisk(ctx context.Context, m *machine) (err error) {
	switch {
	case c.ownDisks:
		return c.mountSmallDisk(m)
	case c.freezableDisks:
		if m.disk, err = testcluster.MountDisk(ctx, m.DataDir); err == nil {
			c.freezable = append(c.freezable, m.disk)
		}
	}
	return err
}

func (c *machineCluster) mountSmallDisk(m *machine) error {
	dir := m.Path("disk")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := mountTmpfs(dir); err != nil {
		return problem.Wrap(err, problem.Unsupported, "fill_disk needs root, in order to mount a disk for each machine: %v", err)
	}
	c.disks, m.DataDir = append(c.disks, dir), filepath.Join(dir, "data")
	m.Config["data"] = m.DataDir
	return nil
}

func (c *machineCluster) unmountDisks() (errs error) {
	for _, dir := range c.disks {
		errs = errors.Join(errs, unix.Unmount(dir, unix.MNT_DETACH))
	}
	for _, disk := range c.freezable {
		errs = errors.Join(errs, disk.Close())
	}
	c.disks, c.freezable = nil, nil
	return errs
}
