package regions

import (
	"context"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// etcd ends itself at the first write that finds no room on the disk. So the embedded
// one never comes to that: what its database may need soon is taken from the disk
// beforehand, and when the disk is nearly full it raises the alarm that etcd knows for
// its own quota: reads, watches and renewals of leases go on, changes are refused. It
// ends the alarm when there is room again, which takes nobody's help.
const (
	// minFreeBytes is what etcd takes at once when it begins another file of its log.
	minFreeBytes = 64 << 20
	// reserve beyond the database's end is for what is written between two looks, and
	// under the alarm: renewals, ends of leases, compactions. bbolt grows in steps of 16 MiB.
	reserve           = 16 << 20
	diskCheckInterval = 500 * time.Millisecond
	alarmTimeout      = 2 * time.Second
)

// diskMonitor keeps an eye on the disk of an embedded etcd.
type diskMonitor struct {
	etcd *Etcd
	dir  string
	free func(dir string) (uint64, error)
	used int64 // by the database, when it was last seen to that the reserve is there
}

// run looks until the server stops.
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
		return // a file system that can't tell is taken to have room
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
		return // the next look tries again
	}
	if full {
		r.etcd.log.Error("the disk is nearly full: the embedded etcd takes no changes until space is freed", "free_bytes", free)
	} else {
		r.etcd.log.Warn("the disk has room again: the embedded etcd takes changes")
	}
}

// preallocate has the disk keep blocks for the database up to beyond its end. Those of
// a hole in it count, too.
func (r *diskMonitor) preallocate() {
	used := r.etcd.server.Server.Backend().Size()
	if used <= r.used {
		return // its file has not grown either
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
