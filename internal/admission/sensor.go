package admission

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"parley/internal/sleep"
)

const (
	// probeInterval is the time between two measurements of the scheduling delay.
	probeInterval = 5 * time.Millisecond
	// minBusy is the fraction of its cores that a process must use to be the cause of a delay.
	minBusy = 0.25
	// stillBusy replaces minBusy for stillBusyFor after a delay that the process has caused. Throttling lowers its CPU use, and
	// would otherwise end as soon as it takes effect, although the machine stays saturated.
	stillBusy, stillBusyFor = 0.1, 5 * time.Second
)

// ProcessSensor measures the scheduling delay of this process. A timer writes to a pipe, and a goroutine
// reads from it. The time between the two is what every network hop waits for: the Go runtime's next poll
// of the network, and then a processor.
type ProcessSensor struct {
	in, out *os.File
	cores   float64
	cpu     time.Duration // the process's CPU time at the time of the last sample
	at      time.Time
	delayed time.Time // the latest sample above busyDelay
}

// NewProcessSensor returns a sensor that the caller must close.
func NewProcessSensor() (*ProcessSensor, error) {
	in, out, err := os.Pipe()
	return &ProcessSensor{in: in, out: out, cores: float64(Cores()), cpu: ProcessCPUTime(), at: time.Now()}, err
}

// Close releases the pipe.
func (s *ProcessSensor) Close() { _, _ = s.in.Close(), s.out.Close() } // nothing is buffered

// Sample implements Sensor. It returns the mean delay, and probes only if the process has been busy
// since the previous call.
func (s *ProcessSensor) Sample(ctx context.Context, period time.Duration) time.Duration {
	cpu, began := ProcessCPUTime(), time.Now()
	used := (cpu - s.cpu).Seconds() / (s.cores * began.Sub(s.at).Seconds())
	s.cpu, s.at = cpu, began
	if !s.isBusy(used, began) {
		_ = sleep.For(ctx, period) // the caller checks ctx
		return 0
	}
	var sum, probes time.Duration
	for b := make([]byte, 1); probes == 0 || time.Since(began) < period; probes++ {
		due := time.Now().Add(probeInterval)
		time.AfterFunc(probeInterval, func() { _, _ = s.out.Write([]byte{0}) }) // fails only after Close
		if _, err := s.in.Read(b); err != nil {
			_ = sleep.For(ctx, period)
			return 0
		}
		sum += time.Since(due)
	}
	if sum/probes > busyDelay {
		s.delayed = began
	}
	return sum / probes
}

// isBusy reports whether a process that uses the given fraction of its cores can be the cause of a delay.
func (s *ProcessSensor) isBusy(used float64, now time.Time) bool {
	return used > minBusy || used > stillBusy && now.Sub(s.delayed) < stillBusyFor
}

// ProcessCPUTime returns the user and system CPU time of the process.
func ProcessCPUTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Cores returns the number of cores that the process may use. GOMAXPROCS can be above it for a while.
func Cores() int { return min(runtime.GOMAXPROCS(0), runtime.NumCPU()) }
