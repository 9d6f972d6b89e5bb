package gctune

import (
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestHeap_IsTrimmedWhenQuiet(t *testing.T) {
	const mib = 1 << 20
	before := heapStats{allocated: 1000 * mib}
	for name, c := range map[string]struct {
		now  heapStats
		want bool
	}{
		"quiet, much garbage":   {heapStats{allocated: 1006 * mib, live: 256 * mib, held: 290 * mib}, true},
		"quiet, little garbage": {heapStats{allocated: 1006 * mib, live: 256 * mib, held: 270 * mib}, false},
		"small, not worth it":   {heapStats{allocated: 1006 * mib, live: 20 * mib, held: 27 * mib}, false},
		"small, but much of it": {heapStats{allocated: 1006 * mib, live: 20 * mib, held: 40 * mib}, true},
		"busy, with a big heap": {heapStats{allocated: 1100 * mib, live: 256 * mib, held: 380 * mib}, false},
		"busy, with much of it": {heapStats{allocated: 1200 * mib, live: 256 * mib, held: 380 * mib}, false},
	} {
		if got := c.now.idleSince(before) && c.now.shouldTrim(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestHeap_Percent(t *testing.T) {
	for name, c := range map[string]struct {
		live, allocated, earlier, memory uint64 // MiB; allocated in the last window, and in the rest of loadWindow
		want                             int
	}{
		"before the first collection":      {0, 5000, 0, 16384, maxPercent},
		"busy with a small heap":           {5, 5000, 0, 16384, maxPercent},
		"busy":                             {64, 100, 500, 16384, 200},
		"a burst":                          {128, 600, 0, 16384, 100},
		"near the capacity":                {128, 400, 2000, 16384, 310},
		"after such a load":                {128, 100, 2000, 16384, 100},
		"far above the capacity":           {128, 5000, 25000, 16384, 400},
		"near the capacity, little memory": {128, 400, 2000, 4096, 200},
		"near the capacity, least memory":  {128, 400, 2000, 512, 100},
		"busy with a large heap":           {4096, 5000, 25000, 16384, minPercent},
		"light load":                       {60, 15, 0, 16384, 100},
		"idle":                             {64, 3, 0, 16384, minPercent},
	} {
		limit := headroomLimit(memlimit.Limit(c.memory<<20), func() (uint64, error) { return 0, memlimit.ErrNoLimit })
		now, before := heapStats{live: c.live << 20, allocated: (c.earlier + c.allocated) << 20}, heapStats{allocated: c.earlier << 20}
		if got := now.percent(before, heapStats{}, limit); got != c.want {
			t.Errorf("%s: GOGC=%d, want %d", name, got, c.want)
		}
	}
}
