package gctune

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
		before, live, allocated uint64 // MiB
		connections             uint64
		want                    int
	}{
		"before the first collection":  {0, 0, 5000, 0, maxPercent},
		"busy with a small heap":       {5, 5, 5000, 0, maxPercent},
		"busy":                         {32, 32, 100, 0, 200},
		"bulk work":                    {64, 64, 5000, 0, 500},
		"busy with a large heap":       {4096, 4096, 5000, 0, minPercent},
		"busy while caches fill":       {30, 64, 200, 0, 100},
		"busy while some users log in": {64, 64, 200, 200, 100},
		"light load":                   {64, 64, 16, 0, 100},
		"connections ramp up":          {28, 58, 239, 2000, rampUpPercent},
		"idle":                         {64, 64, 3, 0, minPercent},
	} {
		now := heapStats{live: c.live << 20, allocated: c.allocated << 20, connections: c.connections}
		if got := now.percent(heapStats{live: c.before << 20}); got != c.want {
			t.Errorf("%s: GOGC=%d, want %d", name, got, c.want)
		}
	}
}

func TestHeap_PercentGrowsWithTheCostOfACollection(t *testing.T) {
	const gib = 1 << 30
	for scanned, want := range map[uint64]int{gib / 4: minPercent, 4 * gib: 100} {
		if got := (heapStats{live: 4 * gib, scanned: scanned, allocated: 5 * gib}).percent(heapStats{}); got != want {
			t.Errorf("%d bytes to scan: GOGC=%d, want %d", scanned, got, want)
		}
	}
}

func TestHeap_PercentIsLowWhileUploadsDominate(t *testing.T) {
	const mib = 1 << 20
	for uploaded, want := range map[uint64]int{750 * mib: 70, 50 * mib: 200} {
		if got := (heapStats{live: 32 * mib, allocated: 150 * mib, uploaded: uploaded}).percent(heapStats{}); got != want {
			t.Errorf("%d bytes uploaded: GOGC=%d, want %d", uploaded, got, want)
		}
	}
}
