// Package pace throttles background work in favor of user requests. Background work includes search
// indexing, history writes for imports, index rebuilds and copying a workspace during a move. On
// two cores, an unthrottled import increases post latency tenfold and finishes hardly any sooner.
package pace

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/sleep"
)

// Kind is a class of background work.
type Kind uint8

// Classes of background work.
const (
	Fresh  Kind = iota // indexing of new messages, which users may search for soon
	Import             // writing imported or copied messages to the log and the history store
	Old                // indexing of a backlog from an import or a rebuild
	Hash               // password hashing, which a user waits for but which must not delay posts
	Copy               // reading a workspace for a move or a standby while the process is overloaded
	numKinds
)

// delay returns how long this kind of work waits after a time slice while users are active, based
// on the slice's wall time and CPU time. It does not adapt to observed request latency, because the
// cost of CPU contention is spread over the edge, link and gateway, and none of them sees the
// total.
func (k Kind) delay(took, busy time.Duration) time.Duration {
	switch k {
	case Fresh:
		return 0
	case Hash, Copy:
		return took
	default:
		return max(took, delayFactor*busy)
	}
}

const (
	delayFactor = 9
	// burstCredit is the amount of delay that a kind may skip after being idle for the same
	// duration. It lets the copy of a small workspace finish almost unthrottled.
	burstCredit = 2 * time.Second
	// userIdleTimeout is the time after the last user request at which throttling stops.
	userIdleTimeout = time.Second
	// importIdleTimeout is how long an import or copy counts as active after its last time slice.
	// Backlog indexing yields to it as it does to users, because writing messages to the log is
	// more urgent.
	importIdleTimeout = 100 * time.Millisecond
	// importAftermath is how long after an import or copy Old work counts as indexing its messages.
	importAftermath = time.Minute
	// maxDelay caps one delay, so that a time slice stalled by a slow disk does not block its kind
	// of work for minutes.
	maxDelay = 2 * time.Second
)

// Pacer throttles the background work of one process. A nil Pacer does not throttle.
type Pacer struct {
	now         func() time.Time
	slots       [numKinds]chan struct{} // semaphores, held during a time slice and the delay before it
	lastRequest atomic.Int64            // Unix ns of the last request
	lastImport  atomic.Int64            // Unix ns of the last Import time slice
	boost       *procBoost              // if nil, GOMAXPROCS is never changed
	cpuTime     func() time.Duration    // returns the process's CPU time; if nil, wall time is used

	mu        sync.Mutex
	nextStart [numKinds]time.Time
	credit    [numKinds]time.Duration // remaining burstCredit
	batches   [numKinds]*batch        // batches that still accept members
}

// New returns a Pacer that uses the clock now, or time.Now if now is nil.
func New(now func() time.Time) *Pacer {
	if now == nil {
		now = time.Now
	}
	p := &Pacer{now: now}
	for k := range p.slots {
		p.slots[k] = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	}
	return p
}

// Request is a handle for a user request in progress.
type Request struct{}

// Begin records the start of a user request.
func (p *Pacer) Begin() Request {
	if p != nil {
		p.lastRequest.Store(p.now().UnixNano())
	}
	return Request{}
}

// End records the completion of a user request.
func (p *Pacer) End(Request) {
	if p != nil {
		p.lastRequest.Store(p.now().UnixNano())
	}
}

// Acquire blocks until a time slice of background work may start. The caller must call done when the
// work is finished. A slice should last only a few milliseconds, because it can delay user requests
// for that long.
func (p *Pacer) Acquire(ctx context.Context, k Kind) (done func(), err error) {
	if p == nil {
		return func() {}, ctx.Err()
	}
	select {
	case p.slots[k] <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := p.wait(ctx, k); err != nil {
		<-p.slots[k]
		return nil, err
	}
	if p.needsSpareProcessors(k) {
		p.boost.extend()
	}
	stop := p.measure()
	return func() {
		took, busy := stop()
		p.scheduleNext(k, took, busy)
		<-p.slots[k]
	}, nil
}

// needsSpareProcessors reports whether work of kind k would otherwise delay user requests. Ordinary load
// also causes Old work, such as merges of the search index, but then more processors only add overhead.
func (p *Pacer) needsSpareProcessors(k Kind) bool {
	if k == Fresh || p.Idle() {
		return false
	}
	return k != Old || p.now().UnixNano()-p.lastImport.Load() < int64(importAftermath)
}

// measure starts timing a slice of work. The returned function reports the elapsed wall time and
// how much of it was CPU time.
func (p *Pacer) measure() (stop func() (took, busy time.Duration)) {
	began := p.now()
	if p.cpuTime == nil {
		return func() (took, busy time.Duration) {
			took = p.now().Sub(began)
			return took, took
		}
	}
	before := p.cpuTime()
	return func() (took, busy time.Duration) {
		took = p.now().Sub(began)
		return took, min(took, p.cpuTime()-before)
	}
}

// wait sleeps until the next time slice of kind k may start.
func (p *Pacer) wait(ctx context.Context, k Kind) error {
	p.mu.Lock()
	d := p.nextStart[k].Sub(p.now())
	p.mu.Unlock()
	return sleep.For(ctx, d)
}

// Idle reports whether there have been no recent user requests, in which case background work can
// use larger batches.
func (p *Pacer) Idle() bool {
	return p == nil || p.now().UnixNano()-p.lastRequest.Load() > int64(userIdleTimeout)
}

// scheduleNext sets the earliest start of the next time slice of kind k. A slice that mostly waited
// for a remote store used little local CPU, so its delay only reserves half of that store's time
// for users.
func (p *Pacer) scheduleNext(k Kind, took, busy time.Duration) {
	if k == Import {
		p.lastImport.Store(p.now().UnixNano())
	}
	if p.Idle() && (k != Old || p.now().UnixNano()-p.lastImport.Load() > int64(importIdleTimeout)) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now, delay := p.now(), min(k.delay(took, busy), maxDelay)
	if now.Add(-took).Sub(p.nextStart[k]) >= burstCredit {
		p.credit[k] = burstCredit
	}
	skipped := min(p.credit[k], delay)
	p.credit[k] -= skipped
	p.nextStart[k] = now.Add(delay - skipped)
}
