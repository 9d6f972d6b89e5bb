package disk

import "sync/atomic"

// stall is a time in which the stores of this process cannot write. A drill causes it.
type stall struct {
	ended  chan struct{}
	writes atomic.Int64
}

var currentStall atomic.Pointer[stall] //nolint:gochecknoglobals // like the disk, it affects the whole process

// Stall blocks the callers of AwaitWritable until resume, which returns their number. Stalls must not overlap.
func Stall() (resume func() (writes int64)) {
	s := &stall{ended: make(chan struct{})}
	currentStall.Store(s)
	return func() int64 {
		currentStall.Store(nil)
		close(s.ended)
		return s.writes.Load()
	}
}

// AwaitWritable waits until a Stall has ended. Retrier and SyncDir call it, and a store that uses neither does before it commits.
func AwaitWritable() {
	if s := currentStall.Load(); s != nil {
		s.writes.Add(1)
		<-s.ended
	}
}
