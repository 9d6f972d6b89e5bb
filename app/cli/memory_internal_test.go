package cli

import "testing"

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
		"busy, with much of it": {heapStats{allocated: 1200 * mib, live: 256 * mib, held: 380 * mib}, false},
	} {
		if got := c.now.idleSince(before) && c.now.shouldTrim(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestHeap_Percent(t *testing.T) {
	for _, c := range []struct {
		before, lived, allocated uint64 // MiB
		want                     int
	}{
		{0, 0, 5000, maxGCPercent}, {10, 10, 5000, maxGCPercent}, {64, 64, 5000, 500}, {95, 100, 5000, 320}, {4096, 4096, 5000, gcPercent}, // busy
		{28, 58, 239, gcPercent}, {64, 64, 3, gcPercent}, // growing as sockets connect; idle
	} {
		if got := (heapStats{live: c.lived << 20, allocated: c.allocated << 20}).percent(heapStats{live: c.before << 20}); got != c.want {
			t.Errorf("%d MiB live, %d before, %d allocated: %d %%, not %d", c.lived, c.before, c.allocated, got, c.want)
		}
	}
}
