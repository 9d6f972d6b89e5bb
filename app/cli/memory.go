package cli

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// gcPercent is how much garbage a server lets grow beside what lives, in percent
	// of it. Most of what lives belongs to sockets that say nothing: Go's default of
	// 100 would have each cost its own size again.
	gcPercent = 50
	// gcTargetInterval is about how long a busy server goes on without a collection, each of which
	// looks at all that lives, and gcRoom the garbage, in bytes, that it may hold then. One
	// that is being filled with sockets holds less, or they would lie scattered over all of
	// it: 1/filling more lives than trimEvery before, and 1/kept of what was allocated is kept.
	gcTargetInterval = 4 * time.Second
	maxGCHeadroom    = 320 << 20
	maxGCPercent     = 800
	growthDivisor    = 8
	retainedDivisor  = 10
	// trimInterval is how often a server that is quiet looks whether to give back what it holds
	// beyond what lives: a tenth of that, and trimLeast, are worth a collection every trimRest.
	trimInterval = 5 * time.Second
	trimCooldown = 15 * time.Second
	minTrimBytes = 8 << 20
)

// startGCTuner sets the garbage collector for a server, unless $GOGC does, until ctx ends.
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

// heapStats is the Go heap at a moment, in bytes.
type heapStats struct {
	allocated uint64 // since the start
	live      uint64 // at the last collection
	held      uint64 // of the system: what lives, garbage, and what is free but not given back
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

// idleSince reports whether so little was allocated since an earlier moment that a
// collection of its own is no burden.
func (h heapStats) idleSince(before heapStats) bool { return h.allocated-before.allocated < h.live/2 }

// shouldTrim reports whether it is worth a collection to give back what is not needed.
func (h heapStats) shouldTrim() bool { return h.held > h.live+max(h.live/10, minTrimBytes) }

// percent is how much garbage may grow beside what lives, by what was allocated since an earlier
// moment, trimEvery ago. It is in tens, so that it seldom changes.
func (h heapStats) percent(before heapStats) int {
	allocated := h.allocated - before.allocated
	if h.live > before.live+max(before.live/growthDivisor, allocated/retainedDivisor) {
		return gcPercent
	}
	room := min(allocated*uint64(gcTargetInterval)/uint64(trimInterval), maxGCHeadroom)
	return int(max(gcPercent, min(room*10/max(h.live, 1)*10, maxGCPercent)))
}
