// Package gctune adapts the garbage collector to a server's load. An idle server keeps its heap small.
// A busy one collects rarely, because each collection scans the whole live heap and delays requests.
package gctune

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"parley/internal/sleep"
)

const (
	// minPercent is the minimum GOGC value. Most of the live heap belongs to idle connections, and
	// Go's default of 100 would double the memory that each one uses.
	minPercent = 50
	maxPercent = 800
	// A busy server raises GOGC to collect about once per targetInterval, but keeps no more than targetHeadroom
	// bytes of garbage for that.
	targetInterval = 20 * time.Second
	targetHeadroom = 128 << 20
	// Near its capacity, it needs minInterval to catch up after a collection. For that it keeps up to maxHeadroom, or
	// 1/memoryDivisor of its memory if that is less. It averages the load over loadWindow, so that a burst does not count.
	minInterval, loadWindow    = 5 * time.Second, 30 * time.Second
	maxHeadroom, memoryDivisor = 512 << 20, 16
	// The tuner runs every sampleInterval and looks at the last window.
	sampleInterval = time.Second
	window         = 5 * time.Second
	// A server is idle if it allocated less than 1/idleDivisor of the live heap, or less than
	// minBusyBytes, in a window. It then returns memory to the OS at most once per trimCooldown, if the
	// excess is above both 10% of the live heap and minTrimBytes.
	idleDivisor  = 8
	minBusyBytes = 16 << 20
	trimCooldown = 15 * time.Second
	minTrimBytes = 8 << 20
)

// Start tunes the garbage collector in the background until ctx is done. It does nothing if $GOGC is
// set.
func Start(ctx context.Context) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(minPercent)
		go run(ctx, headroomLimit(memlimit.FromSystem, memlimit.FromCgroup))
	}
}

// headroomLimit returns the most garbage that the lowest of the memory limits allows. It ignores a limit that is not set.
func headroomLimit(limits ...memlimit.Provider) uint64 {
	room := uint64(maxHeadroom)
	for _, limit := range limits {
		if bytes, err := limit(); err == nil {
			room = min(room, bytes/memoryDivisor)
		}
	}
	return room
}

func run(ctx context.Context, limit uint64) {
	tick := time.Tick(sampleInterval)
	var samples [loadWindow / sampleInterval]heapStats // a ring; the oldest is at i
	for i := range samples {
		samples[i] = readHeap()
	}
	percent, trimmed := minPercent, time.Now()
	for i := 0; ; i = (i + 1) % len(samples) {
		if sleep.Until(ctx, tick) != nil {
			return
		}
		now, before := readHeap(), samples[(i+int((loadWindow-window)/sampleInterval))%len(samples)]
		if now.idleSince(before) && now.shouldTrim() && time.Since(trimmed) >= trimCooldown {
			debug.FreeOSMemory() // collects first
			now, trimmed = readHeap(), time.Now()
		}
		if p := now.percent(before, samples[i], limit); p != percent {
			percent = p
			debug.SetGCPercent(p)
		}
		samples[i] = now
	}
}

// heapStats is a snapshot of the Go heap, in bytes.
type heapStats struct {
	allocated uint64 // total since process start
	live      uint64 // live heap at the last collection
	held      uint64 // live objects, garbage, and free memory not yet returned to the OS
}

func readHeap() heapStats {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heapStats{allocated: s[0].Value.Uint64(), live: s[1].Value.Uint64(), held: s[2].Value.Uint64() + s[3].Value.Uint64()}
}

// idleSince reports whether allocation since before was low enough to afford an extra collection.
func (h heapStats) idleSince(before heapStats) bool {
	return h.allocated-before.allocated < max(h.live/idleDivisor, minBusyBytes)
}

// shouldTrim reports whether enough memory can be released to justify a collection.
func (h heapStats) shouldTrim() bool { return h.held > h.live+max(h.live/10, minTrimBytes) }

// percent returns the GOGC value for the allocation rate since before and earliest, the snapshots from one window and
// one loadWindow ago. It rounds down to a multiple of 10 so that the value rarely changes.
func (h heapStats) percent(before, earliest heapStats, limit uint64) int {
	recent := (h.allocated - before.allocated) / uint64(window/time.Second) // per second
	lasting := min(recent, (h.allocated-earliest.allocated)/uint64(loadWindow/time.Second))
	room := max(min(recent*uint64(targetInterval/time.Second), targetHeadroom), min(lasting*uint64(minInterval/time.Second), limit))
	return int(max(minPercent, min(room*10/max(h.live, 1)*10, maxPercent)))
}
