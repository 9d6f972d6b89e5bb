package migration

import (
	"context"
	"sync"
	"time"
)

// Run executes all active moves until ctx is done.
func (d *Driver) Run(ctx context.Context) {
	type result struct {
		number uint64
		Rest
	}
	results := make(chan result)
	r := scheduler{running: map[uint64]bool{}, idle: map[uint64]Rest{}}
	var all sync.WaitGroup
	defer all.Wait()
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		var due []uint64
		var next time.Time
		changed := d.world.Moves(func(all map[uint64]Move) { due, next = r.due(all, time.Now()) })
		for _, n := range due {
			all.Go(func() {
				select {
				case results <- result{n, d.Drive(ctx, n)}:
				case <-ctx.Done():
				}
			})
		}
		t.Reset(time.Until(next))
		select {
		case e := <-results:
			r.markStopped(e.number, e.Rest)
		case <-changed:
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// scheduler tracks which moves are being driven and which are idle.
type scheduler struct {
	running map[uint64]bool
	idle    map[uint64]Rest
}

// due returns the moves that have work to do and are not running, and marks them as running. next
// is when the earliest idle move becomes due.
func (r scheduler) due(moves map[uint64]Move, now time.Time) (numbers []uint64, next time.Time) {
	next = now.Add(time.Hour)
	for n, m := range moves {
		rest := r.idle[n]
		switch {
		case !m.Active() || r.running[n]:
		case rest.Move == m && now.Before(rest.Until):
			next = earlier(next, rest.Until)
		default:
			numbers = append(numbers, n)
			r.running[n] = true
			delete(r.idle, n)
		}
	}
	return numbers, next
}

func (r scheduler) markStopped(number uint64, rest Rest) {
	delete(r.running, number)
	if !rest.Until.IsZero() {
		r.idle[number] = rest
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
