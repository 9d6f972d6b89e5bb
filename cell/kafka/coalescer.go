package kafka

import (
	"context"
	"sync"
)

// coalescer lets calls that wait at the same time share one answer. Who comes while
// a request is under way waits for the next one, so that no answer is older than
// its question.
type coalescer[T any] struct {
	db *DB
	do func(ctx context.Context) (T, error)

	mu   sync.Mutex
	busy bool
	next *sharedCall[T]
}

type sharedCall[T any] struct {
	done  chan struct{} // closed when the two below are set
	value T
	err   error
}

func newCoalescer[T any](db *DB, do func(context.Context) (T, error)) *coalescer[T] {
	return &coalescer[T]{db: db, do: do}
}

// get asks, or waits for others who do.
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
		return none, unavailable(ctx.Err(), "does not answer")
	}
}

// run asks for as long as somebody waits.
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
