package regions

import (
	"context"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// etcd exits when a write fails on a full disk. To prevent that, the embedded server preallocates
// space for its database and raises etcd's NOSPACE alarm when the disk is nearly full. Reads,
// watches and lease renewals then continue, while writes are rejected. The alarm is cleared
// automatically once space is available.
const (
	// minFreeBytes is the space that etcd preallocates for a new WAL file.
	minFreeBytes = 64 << 20
	// reserve is preallocated past the end of the database. It covers writes between two checks and
	// those allowed during the alarm: lease renewals, expiries and compactions. bbolt grows in
	// steps of 16 MiB.
	reserve           = 16 << 20
	diskCheckInterval = 500 * time.Millisecond
	alarmTimeout      = 2 * time.Second
)

// diskMonitor monitors the free disk space of an embedded etcd.
type diskMonitor struct {
	etcd *Etcd
	dir  string
	free func(dir string) (uint64, error)
	used int64 // database size at the last preallocation
}

// run checks the disk periodically until the server stops.
func (r *diskMonitor) run() {
	t := time.NewTicker(diskCheckInterval)
	defer t.Stop()
	for {
		r.check()
		select {
		case <-t.C:
		case <-r.etcd.server.Server.StopNotify():
			return
		}
	}
}

func (r *diskMonitor) check() {
	free, err := r.free(r.dir)
	if err != nil {
		return // assume that there is space if the file system cannot report it
	}
	full := free < minFreeBytes
	if !full {
		r.preallocate()
	}
	overQuota := r.etcd.server.Server.Backend().Size() >= etcdQuota
	if on := r.alarmActive(); on == full || (on && overQuota) {
		return
	}
	if r.setAlarm(full) != nil {
		return // the next check retries
	}
	if full {
		r.etcd.log.Error("disk is nearly full; the embedded etcd rejects writes until space is freed", "free_bytes", free)
	} else {
		r.etcd.log.Warn("disk space is available again; the embedded etcd accepts writes")
	}
}

// preallocate allocates disk blocks for the whole database file, including holes, plus reserve.
func (r *diskMonitor) preallocate() {
	used := r.etcd.server.Server.Backend().Size()
	if used <= r.used {
		return // the file has not grown
	}
	f, err := os.OpenFile(filepath.Join(r.dir, "member", "snap", "db"), os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }() // nothing was written
	st, err := f.Stat()
	if err == nil && fileutil.Preallocate(f, st.Size()+reserve, false) == nil {
		r.used = used
	}
}

func (r *diskMonitor) alarmActive() bool {
	for _, a := range r.etcd.server.Server.Alarms() {
		if a.Alarm == pb.AlarmType_NOSPACE {
			return true
		}
	}
	return false
}

func (r *diskMonitor) setAlarm(on bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), alarmTimeout)
	defer cancel()
	s := r.etcd.server.Server
	req := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: uint64(s.MemberID()), Alarm: pb.AlarmType_NOSPACE}
	if on {
		req.Action = pb.AlarmRequest_ACTIVATE
	}
	_, err := s.Alarm(ctx, req)
	return err
}
