// Package throttle limits the rate of file transfers while users are posting. An unlimited transfer
// keeps every CPU busy with encryption and system calls, which triples the tail latency of posts.
package throttle

import (
	"context"
	"io"
	"runtime"
	"sync"
	"time"

	"parley/internal/sleep"
)

const (
	// BytesPerCPU is the rate per CPU, in bytes per second. It takes about a quarter of the CPU's time.
	BytesPerCPU = 20_000_000
	// burstBytes is the most that is read at a time, and so bounds how long a post can be delayed.
	burstBytes = 32 << 10
	// minSleep avoids sleeps that are shorter than the timer's resolution.
	minSleep = time.Millisecond
)

// Limiter limits the total rate of a process's transfers. A nil Limiter does not limit.
type Limiter struct {
	idle      func() bool
	bytesPerS int

	mu   sync.Mutex
	next time.Time // when the bytes read so far are paid for
}

// New returns a Limiter that applies whenever idle returns false.
func New(idle func() bool) *Limiter {
	return &Limiter{idle: idle, bytesPerS: BytesPerCPU * runtime.GOMAXPROCS(0)}
}

// Reader returns a reader that reads from r within the limit. It fails once ctx is done.
func (l *Limiter) Reader(ctx context.Context, r io.Reader) io.Reader {
	if l == nil {
		return r
	}
	return readerFunc(func(b []byte) (int, error) {
		if l.idle() {
			return r.Read(b)
		}
		n, err := r.Read(b[:min(len(b), burstBytes)])
		if delay := l.reserve(n); delay >= minSleep && err == nil {
			err = sleep.For(ctx, delay)
		}
		return n, err
	})
}

// reserve accounts for n bytes and returns how long the caller must wait.
func (l *Limiter) reserve(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if earliest := now.Add(-minSleep); l.next.Before(earliest) { // unused time is lost, except for a late wakeup
		l.next = earliest
	}
	l.next = l.next.Add(time.Duration(n) * time.Second / time.Duration(l.bytesPerS))
	return l.next.Sub(now)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
