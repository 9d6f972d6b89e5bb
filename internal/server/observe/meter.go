// Package observe measures how long a process waits for its peers, its store and its processors. The control plane's
// leader compares these observations; see package health.
package observe

import (
	"slices"
	"sync"
	"time"

	"parley/internal/wire/cellapi"
)

// SlowAfter is the delay, beyond the usual round trip, from which a call or a write counts as slow.
const SlowAfter = 150 * time.Millisecond

// resolution is the time within which a Meter merges waits, which bounds its memory.
const resolution = 250 * time.Millisecond

// Meter sums up the waits of the last cellapi.LongWindow. The zero value is ready to use.
type Meter struct {
	mu    sync.Mutex
	waits []wait // oldest first
}

type wait struct {
	first, ended     time.Time // the ends of the first and the last of the merged waits
	counted, longest time.Duration
}

// Add records a wait that has just ended. Only its last part, of length counted, adds to the time spent waiting, and
// only as far as it does not overlap earlier waits.
func (m *Meter) Add(now time.Time, took, counted time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits = slices.DeleteFunc(m.waits, func(w wait) bool { return now.Sub(w.ended) > cellapi.LongWindow })
	counted = max(min(counted, m.read(now).sinceCounted()), 0)
	if n := len(m.waits); n > 0 && now.Sub(m.waits[n-1].first) < resolution {
		w := &m.waits[n-1]
		w.ended, w.counted, w.longest = now, w.counted+counted, max(w.longest, took)
		return
	}
	m.waits = append(m.waits, wait{first: now, ended: now, counted: counted, longest: took})
}

// Read returns the sums at a time.
func (m *Meter) Read(now time.Time) cellapi.Slowness {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cellapi.Slowness(m.read(now))
}

type sums cellapi.Slowness

func (s sums) sinceCounted() time.Duration {
	if s.Long == 0 {
		return cellapi.LongWindow
	}
	return s.Ago
}

func (m *Meter) read(now time.Time) (s sums) {
	for _, w := range m.waits {
		age := now.Sub(w.ended)
		if age > cellapi.LongWindow {
			continue
		}
		if age <= cellapi.LongestWindow {
			s.Longest = max(s.Longest, w.longest)
		}
		if w.counted > 0 {
			s.Short += max(min(w.counted, cellapi.ShortWindow-age), 0)
			s.Long += min(w.counted, cellapi.LongWindow-age, maxStall) // one stall must not lend weight to other waits for a minute
			s.Ago = age
		}
	}
	return s
}

// withOngoing adds a wait that has not ended yet.
func withOngoing(s cellapi.Slowness, took, counted time.Duration) cellapi.Slowness {
	s.Short, s.Long = min(s.Short+counted, cellapi.ShortWindow), min(s.Long+counted, cellapi.LongWindow)
	s.Longest, s.Ago = max(s.Longest, took), 0
	return s
}
