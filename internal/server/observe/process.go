package observe

import (
	"math"
	"sync"
	"time"

	"parley/internal/wire/cellapi"
)

const (
	// A sample that ends minLate or more after its time shows that the process could not run.
	minLate = 40 * time.Millisecond
	// The process was starved if it used less than this share of a core during such a sample, or less than
	// longStallShare during one that was late by SlowAfter. Otherwise its own work has used up its processors or its quota.
	starvedShare, longStallShare = 0.1, 0.5
	// busyDelay is the scheduling delay at which a request's dozens of handoffs add up to SlowAfter.
	busyDelay = 5 * time.Millisecond
	// heavyWrites, in bytes per second, can slow down a small cloud volume. The rate decays with writeHalfLife.
	heavyWrites, writeHalfLife = 8 << 20, 5 * time.Second
)

// Sample is one period in the life of a process.
type Sample struct {
	Took, Late time.Duration // its length, and the part of it that was not planned
	Delay      time.Duration // see admission.Sensor
	CPU        time.Duration
	Written    int64 // to disks, in bytes
}

// Process tells a process that is starved from one that is busy with its own work. Evacuation helps only the former.
// The zero value is ready to use.
type Process struct {
	starved, busy Meter

	mu        sync.Mutex
	writeRate float64
}

// Record adds a sample that has just ended.
func (p *Process) Record(now time.Time, s Sample) {
	share := s.CPU.Seconds() / s.Took.Seconds()
	switch {
	case s.Late >= minLate && share < starvedShare, s.Late >= SlowAfter && share < longStallShare:
		p.starved.Add(now, s.Late, s.Late)
	case s.Late >= minLate, s.Delay >= busyDelay:
		p.busy.Add(now, s.Late, s.Took)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	weight := 1 - math.Exp2(-float64(s.Took)/float64(writeHalfLife))
	p.writeRate += weight * (float64(s.Written)/s.Took.Seconds() - p.writeRate)
}

// Report returns the process's part of the report of a role that started at a time.
func (p *Process) Report(now, started time.Time) cellapi.ProcessReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cellapi.ProcessReport{
		Uptime: now.Sub(started), Starved: p.starved.Read(now), Busy: p.busy.Read(now), Writing: p.writeRate >= heavyWrites,
	}
}
