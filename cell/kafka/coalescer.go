package kafka

import (
	"context"
	"sync"
)

// coalescer lets concurrent callers share one request. A caller that arrives while a request is in
// flight waits for the next one, so a result is never older than the call.
type coalescer[T any] struct {
	db *DB
	do func(ctx context.Context) (T, error)

	mu   sync.Mutex
	busy bool
	next *sharedCall[T]
}

type sharedCall[T any] struct {
	done  chan struct{} // closed once value and err are set
	value T
	err   error
}

func newCoalescer[T any](db *DB, do func(context.Context) (T, error)) *coalescer[T] {
	return &coalescer[T]{db: db, do: do}
}

// get returns the result of the next request, starting one if none is in flight.
func (f *coalescer[T]) get(ctx context.Context) (T, error) {
	var none T
	f.mu.Lock()
	if f.next == nil {
		f.next = &sharedCall[T]{done: make(chan struct{})}
	}
	call := f.next
	if !f.busy {
		if !f.db.spawn(f.run) {
			f.mu.Unlock()
			return none, errClosed()
		}
		f.busy = true
	}
	f.mu.Unlock()
	select {
	case <-call.done:
		return call.value, call.err
	case <-ctx.Done():
		return none, unavailable(ctx.Err(), "request timed out or was canceled")
	}
}

// run sends requests until no caller is waiting.
func (f *coalescer[T]) run() {
	for {
		f.mu.Lock()
		call := f.next
		f.next, f.busy = nil, call != nil
		f.mu.Unlock()
		if call == nil {
			return
		}
		ctx, cancel := context.WithTimeout(f.db.ctx, callTimeout)
		call.value, call.err = f.do(ctx)
		cancel()
		close(call.done)
	}
}
