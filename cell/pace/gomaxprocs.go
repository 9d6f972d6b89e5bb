package pace

import (
	"os"
	"runtime"
	"sync"
	"time"

	"parley/internal/admission"
)

// The Go runtime polls the network when it has an idle processor, and otherwise only every 10 ms.
// On two cores, background work and garbage collection leave none idle, so a post, which crosses
// the network about six times, takes 50 ms instead of 3 ms. GOMAXPROCS is therefore raised by
// spareProcessors while bulk work runs alongside user requests, and the OS shares the cores
// in shorter time slices. At other times the extra processors would make each post 10% more
// expensive.
const (
	spareProcessors = 2
	boostDuration   = 5 * time.Second // measured from the last time slice; changing GOMAXPROCS briefly stops the world
)

// procBoost temporarily raises GOMAXPROCS above the number of cores.
type procBoost struct {
	mu    sync.Mutex
	timer *time.Timer // nil while GOMAXPROCS is not raised
}

// ForProcess returns a Pacer for the whole process. It bases delays on the process's CPU time, and
// may adjust GOMAXPROCS unless $GOMAXPROCS is set.
func ForProcess() *Pacer {
	p := New(nil)
	p.cpuTime = admission.ProcessCPUTime
	if os.Getenv("GOMAXPROCS") == "" {
		p.boost = &procBoost{}
	}
	return p
}

// AddSpareProcessors raises GOMAXPROCS for the next seconds, as bulk work does.
func (p *Pacer) AddSpareProcessors() { p.boost.extend() }

// extend raises GOMAXPROCS, or restarts the timer if it is already raised.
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
