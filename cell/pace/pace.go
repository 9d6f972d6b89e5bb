// Package pace lets work that nobody waits for yield to people's requests: the index's
// feed, derived rows of an import, a rebuild, the copy of a workspace that moves. On two cores an
// import that takes all it can get makes everybody's posts ten times slower, and is done hardly sooner.
package pace

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/sleep"
)

// Kind is a kind of work that nobody waits for.
type Kind uint8

// The kinds.
const (
	Fresh  Kind = iota // what people have just said, on its way to the index: they look for it soon
	Import             // messages of an import or a copy, on their way into the log and the history
	Old                // the index's backlog: an import's messages, a rebuild
	numKinds
)

// delay is how long a kind rests after a piece of work while people are there, in times of what the
// cores did meanwhile. It is the same however fast their requests seem: what a busy core costs them adds up
// on the way through edge, link and gateway, of which none sees the whole.
func (k Kind) delay(took, busy time.Duration) time.Duration {
	if k == Fresh {
		return 0
	}
	return max(took, delayFactor*busy)
}

const (
	delayFactor = 9
	// burstCredit is the rest that a kind is spared once it has done nothing for as long: a small workspace's
	// copy is over before it would have had a second rest.
	burstCredit = 2 * time.Second
	// userIdleTimeout is how long after the last request nobody is there to yield to.
	userIdleTimeout = time.Second
	// importIdleTimeout is how long after its last piece an import, or a copy, is taken to go on. The index's
	// backlog yields to it as to people: what is in no log yet is more urgent.
	importIdleTimeout = 100 * time.Millisecond
	// maxDelay bounds one rest: a piece that took long because the disk did must not stop
	// its kind for minutes.
	maxDelay = 2 * time.Second
)

// Pacer sets the pace of one process. A nil one paces nothing.
type Pacer struct {
	now         func() time.Time
	slots       [numKinds]chan struct{} // held during a piece of work and the rest before it
	lastRequest atomic.Int64            // Unix ns of the last request
	lastImport  atomic.Int64            // … and of the last piece of an import
	boost       *procBoost              // nil: it leaves Go's processors as they are
	cpuTime     func() time.Duration    // what the process has had of the cores; nil: all the time

	mu         sync.Mutex
	nextStart  [numKinds]time.Time
	credit     [numKinds]time.Duration // what is left of atOnce
	batches    [numKinds]*batch        // that may be joined
	pauseStart time.Time               // since when everything rests, or last did …
	pauseEnd   time.Time               // … and until when
}

// New makes a pacer; now nil means time.Now.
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

// Request is one of a person's.
type Request struct{}

// Begin notes that somebody makes a request.
func (p *Pacer) Begin() Request {
	if p != nil {
		p.lastRequest.Store(p.now().UnixNano())
	}
	return Request{}
}

// End notes that a request was answered.
func (p *Pacer) End(Request) {
	if p != nil {
		p.lastRequest.Store(p.now().UnixNano())
	}
}

// Turn waits until a piece of work may begin; its end is told by done. Pieces should be
// short, some milliseconds: people who come meanwhile wait for that long.
func (p *Pacer) Turn(ctx context.Context, k Kind) (done func(), err error) {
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
	if k != Fresh && !p.Alone() {
		p.boost.extend()
	}
	stop := p.measure()
	return func() {
		took, busy := stop()
		p.scheduleNext(k, took, busy)
		<-p.slots[k]
	}, nil
}

// measure begins a piece of work, whose end tells how long it took, and for how much of that the cores
// were busy.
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

// wait rests until the kind's next piece may begin.
func (p *Pacer) wait(ctx context.Context, k Kind) error {
	p.mu.Lock()
	d := p.nextStart[k].Sub(p.now())
	p.mu.Unlock()
	if err := sleep.For(ctx, d); err != nil {
		return err
	}
	return p.Quiet(ctx)
}

// Alone reports whether there is nobody to yield to: work need not be cut into small pieces.
func (p *Pacer) Alone() bool {
	return p == nil || p.now().UnixNano()-p.lastRequest.Load() > int64(userIdleTimeout)
}

// scheduleNext notes how long the kind has to rest after a piece. One that mostly waited, for a store on
// another machine, took little from people here, and leaves them half of that store's time.
func (p *Pacer) scheduleNext(k Kind, took, busy time.Duration) {
	if k == Import {
		p.lastImport.Store(p.now().UnixNano())
	}
	if p.Alone() && (k != Old || p.now().UnixNano()-p.lastImport.Load() > int64(importIdleTimeout)) {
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
