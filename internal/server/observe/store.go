package observe

import (
	"context"
	"sync"
	"time"

	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

const (
	// maxWriteWait is how long a probe waits for a write. A gateway whose disk hangs therefore still reports that.
	maxWriteWait = time.Second
	// writeTimeout limits a write, unless it hangs in the kernel.
	writeTimeout = 5 * time.Second
	// failingAfter is how long writes must fail before that is reported.
	failingAfter = 2 * time.Second
)

// Store times the durable writes that probes wait for. Concurrent probes share a write, and one that has just ended
// serves the next probes too, so the number of callers does not determine the number of writes.
type Store struct {
	write func(context.Context) error
	due   chan struct{} // capacity 1
	slow  Meter

	mu           sync.Mutex
	done         chan struct{} // closed when the pending write ends; nil if there is none
	began        time.Time     // of the pending or the latest write
	lastSlow     time.Time
	failingSince time.Time
	err          error
}

// NewStore returns a Store that calls write while Run runs.
func NewStore(write func(context.Context) error) *Store {
	return &Store{write: write, due: make(chan struct{}, 1)}
}

// Run performs the writes until ctx is done.
func (s *Store) Run(ctx context.Context) {
	for sleep.Until(ctx, s.due) == nil {
		limited, cancel := context.WithTimeout(ctx, writeTimeout)
		err := s.write(limited)
		cancel()
		s.finish(time.Now(), err)
	}
}

func (s *Store) finish(now time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if took := now.Sub(s.began); took >= SlowAfter {
		s.slow.Add(now, took, took)
		s.lastSlow = now
	}
	if s.err == nil {
		s.failingSince = s.began
	}
	close(s.done)
	s.done, s.err = nil, err
}

// Wait waits for a write if one is due, and returns how long that took or has taken so far.
func (s *Store) Wait(ctx context.Context) time.Duration {
	s.mu.Lock()
	interval := minProbeInterval
	if time.Since(s.lastSlow) < closeFor {
		interval = closeInterval / 2
	}
	if s.done == nil && time.Since(s.began) >= interval {
		s.done, s.began = make(chan struct{}), time.Now()
		sleep.Wake(s.due)
	}
	done, began := s.done, s.began
	s.mu.Unlock()
	if done == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, maxWriteWait)
	defer cancel()
	_ = sleep.Until(ctx, done) // the result shows a timeout
	return time.Since(began)
}

// LastSlow returns when the latest slow write ended, and whether one is in progress.
func (s *Store) LastSlow() (ended time.Time, ongoing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastSlow, s.done != nil && time.Since(s.began) >= SlowAfter
}

// Report returns the slow writes, and the error if writes keep failing.
func (s *Store) Report(now time.Time) (slow cellapi.Slowness, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slow = s.slow.Read(now)
	if took := now.Sub(s.began); s.done != nil && took >= SlowAfter {
		slow = withOngoing(slow, took, took)
	}
	if now.Sub(s.failingSince) >= failingAfter {
		err = s.err
	}
	return slow, err
}
