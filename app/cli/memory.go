package cli

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent is the minimum GOGC value. Most of the live heap belongs to idle connections, and
	// Go's default of 100 would double the memory that each one uses.
	gcPercent = 50
	// A busy server raises GOGC to collect about once per gcTargetInterval, because every
	// collection scans the whole live heap. maxGCHeadroom limits the resulting garbage, in bytes.
	// While connections ramp up, GOGC stays at gcPercent so that they do not fragment a large heap.
	// A ramp-up means that in one trimInterval the live heap grew by more than 1/growthDivisor of
	// its size and by more than 1/retainedDivisor of the bytes allocated.
	gcTargetInterval = 4 * time.Second
	maxGCHeadroom    = 320 << 20
	maxGCPercent     = 800
	growthDivisor    = 8
	retainedDivisor  = 10
	// trimInterval is how often an idle server considers returning memory to the OS. It does so at
	// most once per trimCooldown, if the excess is above both 10% of the live heap and
	// minTrimBytes.
	trimInterval = 5 * time.Second
	trimCooldown = 15 * time.Second
	minTrimBytes = 8 << 20
)

// startGCTuner tunes the garbage collector in the background until ctx is done. It does nothing if
// $GOGC is set.
func startGCTuner(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	percent := gcPercent
	debug.SetGCPercent(percent)
	go func() {
		t := time.NewTicker(trimInterval)
		defer t.Stop()
		last, trimmed := readHeap(), time.Now()
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
			}
			now := readHeap()
			if now.idleSince(last) && now.shouldTrim() && time.Since(trimmed) >= trimCooldown {
				debug.FreeOSMemory() // collects first
				now, trimmed = readHeap(), time.Now()
			}
			if p := now.percent(last); p != percent {
				percent = p
				debug.SetGCPercent(p)
			}
			last = now
		}
	}()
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
func (h heapStats) idleSince(before heapStats) bool { return h.allocated-before.allocated < h.live/2 }

// shouldTrim reports whether enough memory can be released to justify a collection.
func (h heapStats) shouldTrim() bool { return h.held > h.live+max(h.live/10, minTrimBytes) }

// percent returns the GOGC value for the allocation rate since before, a snapshot taken one
// trimInterval ago. It rounds down to a multiple of 10 so that the value rarely changes.
func (h heapStats) percent(before heapStats) int {
	allocated := h.allocated - before.allocated
	if h.live > before.live+max(before.live/growthDivisor, allocated/retainedDivisor) {
		return gcPercent
	}
	room := min(allocated*uint64(gcTargetInterval)/uint64(trimInterval), maxGCHeadroom)
	return int(max(gcPercent, min(room*10/max(h.live, 1)*10, maxGCPercent)))
}
