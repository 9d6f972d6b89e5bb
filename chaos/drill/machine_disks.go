package drill

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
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
func (c *machineCluster) mountDisk(m *machine) error {
	if !c.ownDisks {
		return nil
	}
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
	c.disks = nil
	return errs
}
