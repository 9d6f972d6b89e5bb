package workload

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const onTmpfs = "on tmpfs"

// DataDir returns the directory in which workloads create their data.
func (e *Env) DataDir() string { return cmp.Or(e.Dir, os.TempDir()) }

// EnginesDir returns the directory in which tools/engines keeps the engines' data, or its parent if
// it does not exist yet.
func EnginesDir() string {
	dir := cmp.Or(os.Getenv("PARLEY_ENGINES_DIR"), "/var/tmp/parley-engines")
	if _, err := os.Stat(dir); err != nil {
		return filepath.Dir(dir)
	}
	return dir
}

// Storage says whether the data directory is on tmpfs, where a sync does no disk I/O.
func (e *Env) Storage() string { return storageOf(e.DataDir()) }

func storageOf(dir string) string {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return "unknown file system"
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return onTmpfs
	}
	return "not " + onTmpfs
}

// MarkTmpfs adds "on tmpfs" to the workload name of each row if the data directory or one of
// otherDirs is on tmpfs. Such results are not comparable with those on a disk.
func (e *Env) MarkTmpfs(rows []Row, otherDirs ...string) []Row {
	marked := e.Storage() == onTmpfs
	for _, dir := range otherDirs {
		marked = marked || storageOf(dir) == onTmpfs
	}
	for i := 0; marked && i < len(rows); i++ {
		rows[i].Workload += ", " + onTmpfs
	}
	return rows
}

// Disk describes the file system and the device that hold dir.
func Disk(dir string) string {
	if storageOf(dir) == onTmpfs {
		return "**tmpfs: a sync reaches no disk**"
	}
	var st unix.Stat_t
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if errors.Join(err, unix.Stat(dir, &st)) != nil {
		return "unknown"
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	disk := describeMount(string(mounts), device)
	for _, parent := range []string{"", "/.."} { // a partition's model is that of its parent
		if model, err := os.ReadFile("/sys/dev/block/" + device + parent + "/device/model"); err == nil {
			return disk + ", " + strings.TrimSpace(string(model))
		}
	}
	return disk
}

// describeMount returns the file system type and the source of a device in a mountinfo file.
func describeMount(mountinfo, device string) string {
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		if ids, fs := strings.Fields(before), strings.Fields(after); len(ids) > 2 && ids[2] == device && len(fs) > 1 {
			return fs[0] + " on " + fs[1]
		}
	}
	return "unknown"
}

// Size and number of the writes that SyncLatency times.
const (
	syncBytes   = 4096
	syncSamples = 21
)

// SyncLatency returns the median time to append 4 KiB to a file in dir and sync it.
func SyncLatency(dir string) (_ time.Duration, err error) {
	f, err := os.CreateTemp(dir, "parley-bench-sync-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block, took := make([]byte, syncBytes), make([]float64, syncSamples)
	for i := range took {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took[i] = float64(time.Since(began))
	}
	return time.Duration(statOf(took).Median), nil
}
