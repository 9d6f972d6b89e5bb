package pebbledb

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"parley/internal/disk"
	"parley/internal/failpoint"
	"parley/internal/problem"
)

// What the disk must have left for new messages. Under a disk that is full all
// writes wait, and posts should have a prompt answer; so they are refused before
// that. Flushing four memtables, a compaction beside them and the log are up to
// 250 MiB.
const (
	minFreeBytes = 256 << 20
	// spaceCheckBytes bytes written, the disk is asked, and at the first write after
	// lookAfter: others fill it, too. While it is full, at each write.
	spaceCheckBytes    = 1 << 20
	spaceCheckInterval = 100 * time.Millisecond
)

// spaceMonitor watches the space on the disk.
type spaceMonitor struct {
	fs        vfs.FS
	dir       string
	retrier   *disk.Patience
	written   atomic.Int64 // bytes written since the last look
	lastCheck atomic.Int64 // when that was, in ns since made
	created   time.Time
	full      atomic.Bool
}

func newSpaceMonitor(fs vfs.FS, dir string, p *disk.Patience) *spaceMonitor {
	r := &spaceMonitor{fs: fs, dir: dir, retrier: p, created: time.Now()}
	r.written.Store(spaceCheckBytes) // look at the first write
	return r
}

// admit refuses with kind Full n bytes more when the disk is nearly full. What
// makes room, or keeps what there is safe (takeovers, marks), does not ask.
func (r *spaceMonitor) admit(n int) error {
	now := int64(time.Since(r.created))
	if r.written.Add(int64(n)) >= spaceCheckBytes || now-r.lastCheck.Load() >= int64(spaceCheckInterval) || r.full.Load() {
		r.written.Store(0)
		r.lastCheck.Store(now)
		// A file system that can't tell is taken to have room.
		usage, err := r.fs.GetDiskUsage(r.dir)
		r.full.Store(err == nil && usage.AvailBytes < minFreeBytes)
	}
	if r.full.Load() || r.retrier.Waits() || failpoint.At(context.Background(), failpoint.DiskRoom, r.dir) != nil {
		return problem.New(problem.Full, "the disk is nearly full: free space, or add some")
	}
	return nil
}
