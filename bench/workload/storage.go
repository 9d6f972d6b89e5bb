package workload

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

const onTmpfs = "on tmpfs"

// Storage describes the file system of the data directory for reports. On tmpfs a sync
// does no disk I/O, so the results are not comparable with those on a disk.
func (e *Env) Storage() string {
	var fs unix.Statfs_t
	if err := unix.Statfs(cmp.Or(e.Dir, os.TempDir()), &fs); err != nil {
		return "unknown file system"
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return onTmpfs
	}
	return "not " + onTmpfs
}

// markTmpfs adds "on tmpfs" to the workload name of each row if the data directory is on tmpfs.
func (e *Env) markTmpfs(rows []Row) []Row {
	if e.Storage() == onTmpfs {
		for i := range rows {
			rows[i].Workload += ", " + onTmpfs
		}
	}
	return rows
}
