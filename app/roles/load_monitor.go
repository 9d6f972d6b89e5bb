package roles

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"parley/cell/job/pace"
	"parley/internal/admission"
	"parley/internal/server/lifecycle"
	"parley/internal/server/observe"
	"parley/internal/sleep"
)

// processLoad is shared by all roles in the process, because they share its processors.
var processLoad = sync.OnceValue(func() *loadSampler { //nolint:gochecknoglobals // belongs to the process
	pacer := pace.ForProcess()
	return &loadSampler{pacer: pacer, monitor: pacer.Monitor(), turn: make(chan struct{}, 1)}
})

// loadSampler measures the process's scheduling delay once for all of its roles.
type loadSampler struct {
	pacer    *pace.Pacer
	monitor  *admission.Monitor
	turn     chan struct{} // held by the role that samples
	observed observe.Process

	mu    sync.Mutex
	delay time.Duration
}

// part returns the part that a role runs. One such part samples at a time, and another continues when it stops.
func (l *loadSampler) part() lifecycle.Part {
	return lifecycle.Part{Name: "load monitor", Run: func(ctx context.Context, ready func()) error {
		ready()
		select {
		case l.turn <- struct{}{}:
			defer func() { <-l.turn }()
		case <-ctx.Done():
			return nil
		}
		sensor, err := admission.NewProcessSensor()
		if err != nil {
			return err
		}
		defer sensor.Close()
		var boost processorBoost
		defer boost.end()
		for last := readProcessUsage(); ctx.Err() == nil; {
			delay := sensor.Sample(ctx, admission.SampleInterval)
			last = l.observe(last, delay)
			l.monitor.RecordDelay(delay, time.Now())
			boost.update(delay, l.monitor.HasUrgent(), time.Now())
			l.mu.Lock()
			l.delay = delay
			l.mu.Unlock()
		}
		return nil
	}}
}

// processUsage is what the process has used until a time.
type processUsage struct {
	at      time.Time
	cpu     time.Duration
	written int64
}

func readProcessUsage() processUsage {
	const blockBytes = 512
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // fails only for invalid arguments
	return processUsage{time.Now(), time.Duration(u.Utime.Nano() + u.Stime.Nano()), u.Oublock * blockBytes}
}

// observe records the sample that began at last, and returns the start of the next one.
func (l *loadSampler) observe(last processUsage, delay time.Duration) processUsage {
	now := readProcessUsage()
	if took := now.at.Sub(last.at); took >= admission.SampleInterval { // a shorter one was canceled
		l.observed.Record(now.at, observe.Sample{
			Took: took, Late: took - admission.SampleInterval, Delay: delay, CPU: now.cpu - last.cpu, Written: now.written - last.written,
		})
	}
	return now
}

// latest implements admission.Sensor.
func (l *loadSampler) latest(ctx context.Context, period time.Duration) time.Duration {
	_ = sleep.For(ctx, period) // the caller checks ctx
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delay
}
