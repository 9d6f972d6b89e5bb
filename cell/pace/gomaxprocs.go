package pace

import (
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Go looks at the network when it has a processor to spare, else each 10 ms. With work that nobody
// waits for and a garbage collection on two cores there is none, and a post, which crosses the
// network some six times on its way, takes 50 ms for 3. So there are spareProcessors more than cores
// while such work goes on beside people: the system then shares out the cores, in shorter slices. At
// other times they would make each post a tenth dearer.
const (
	spareProcessors = 2
	boostDuration   = 5 * time.Second // after the last piece: a change stops everything for a moment
)

// procBoost has more of Go's processors than cores for a while.
type procBoost struct {
	mu    sync.Mutex
	timer *time.Timer // nil while there are none
}

// ForProcess makes the pacer of a whole process, which goes by what the process has of the cores, and
// may also set how many processors Go uses, unless $GOMAXPROCS does.
func ForProcess() *Pacer {
	p := New(nil)
	p.cpuTime = processCPUTime
	if os.Getenv("GOMAXPROCS") == "" {
		p.boost = &procBoost{}
	}
	return p
}

// extend begins or prolongs the while.
func (s *procBoost) extend() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Reset(boostDuration)
		return
	}
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + spareProcessors)
	s.timer = time.AfterFunc(boostDuration, s.restore)
}

func (s *procBoost) restore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = nil
	runtime.SetDefaultGOMAXPROCS()
}

// processCPUTime is the time that the process has had of the cores.
func processCPUTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // which fails only for arguments that are wrong
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
