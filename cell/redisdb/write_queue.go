package redisdb

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"parley/internal/problem"
)

// Bounds of lanes.
const (
	writeQueueSize  = 64 << 10 // marks that wait in one
	writeBatchSize  = 2048     // marks in one round trip
	queuesPerServer = 2        // of a server: one is made ready while it does the other
)

// firstKey is where a script's command names its first key.
const firstKey = 3

// writeQueues take marks to the servers, one round trip at a time each: what comes
// meanwhile goes together with the next. A server that hangs holds up its own lanes
// only.
type writeQueues struct {
	s       *readStateStore
	current atomic.Pointer[routes]
	mu      sync.Mutex
	byAddr  map[string]*[queuesPerServer]*writeQueue // by address

	// bucketMu is held for a bucket while its marks go to Redis and on to the backlog: when
	// the layout changes two lanes have marks of one bucket, and the journal must not
	// get the higher one first (R3).
	bucketMu [readBuckets]sync.Mutex
}

// routes are the buckets' lanes in a layout.
type routes struct {
	layout *layout
	queues [readBuckets]*writeQueue
}

func (l *writeQueues) init(s *readStateStore) {
	l.s, l.byAddr = s, map[string]*[queuesPerServer]*writeQueue{}
}

// forBucket is a lane of a bucket's server. That it is the right one only saves time.
func (l *writeQueues) forBucket(bucket int) *writeQueue {
	now := l.s.d.layout.Load()
	to := l.current.Load()
	if to == nil || to.layout != now {
		to = l.route(now)
	}
	return to.queues[bucket]
}

func (l *writeQueues) route(now *layout) *routes {
	l.mu.Lock()
	defer l.mu.Unlock()
	to := &routes{layout: now}
	for bucket, slot := range l.s.buckets.slots {
		addr := now.node(slot)
		queues := l.byAddr[addr]
		if queues == nil {
			queues = &[queuesPerServer]*writeQueue{}
			for i := range queues {
				queues[i] = &writeQueue{parent: l}
			}
			l.byAddr[addr] = queues
		}
		to.queues[bucket] = queues[bucket%queuesPerServer]
	}
	l.current.Store(to)
	return to
}

func (l *writeQueues) push(c *putCall) bool {
	to := l.forBucket(c.bucket)
	to.mu.Lock()
	defer to.mu.Unlock()
	if len(to.queue) >= writeQueueSize {
		return false
	}
	to.queue = append(to.queue, c)
	if !to.busy {
		to.busy = true
		l.s.d.work.Go(to.run)
	}
	return true
}

type writeQueue struct {
	parent *writeQueues
	mu     sync.Mutex
	queue  []*putCall
	busy   bool

	// Of the round trip under way, and used again.
	batches [readBuckets]batch
	args    []any
}

// batch is a lane's marks of one bucket, and the command that puts them.
type batch struct {
	calls []*putCall
	gen   *generation
	cmd   *redis.Cmd
}

func (l *writeQueue) run() {
	for {
		l.mu.Lock()
		n := min(len(l.queue), writeBatchSize)
		if n == 0 {
			l.busy, l.queue = false, nil
			l.mu.Unlock()
			return
		}
		calls := l.queue[:n:n]
		l.queue = l.queue[n:]
		l.mu.Unlock()
		if timedOut := l.apply(l.parent.s.d.ctx, calls); timedOut {
			l.failQueued()
		}
	}
}

// failQueued answers all that wait for a server that is silent: one round trip after the
// other, each in vain, would take longer than any of them has.
func (l *writeQueue) failQueued() {
	l.mu.Lock()
	calls := l.queue
	l.queue = nil
	l.mu.Unlock()
	for _, c := range calls {
		c.complete(withRetryAfter(problem.New(problem.Unavailable, "Redis is silent; try again")))
	}
}

// apply puts marks, those of a bucket in one command, and hands them on to the
// backlog in their order. It reports whether the server was silent.
func (l *writeQueue) apply(ctx context.Context, calls []*putCall) (timedOut bool) {
	s := l.parent.s
	for _, c := range calls {
		b := &l.batches[c.bucket]
		b.calls = append(b.calls, c)
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	p := s.d.client.Pipeline()
	l.args = l.args[:0]
	for bucket := range l.batches {
		b := &l.batches[bucket]
		if b.cmd = nil; len(b.calls) == 0 {
			continue
		}
		l.parent.bucketMu[bucket].Lock() // all lanes lock upwards
		if b.gen = s.gates.current(bucket); b.gen != nil {
			b.cmd = l.command(ctx, bucket, b)
			_ = p.Process(ctx, b.cmd) // it is queued
		}
	}
	began := time.Now()
	_, err := p.Exec(ctx) // each has its error
	timedOut = err != nil && time.Since(began) >= dialTimeout
	for bucket := range l.batches {
		if b := &l.batches[bucket]; len(b.calls) > 0 {
			s.finishBatch(bucket, b)
			l.parent.bucketMu[bucket].Unlock()
			clear(b.calls)
			b.calls = b.calls[:0]
		}
	}
	clear(l.args)
	return timedOut
}

// command is what script makes, without copies: pointers cost no memory.
func (l *writeQueue) command(ctx context.Context, bucket int, b *batch) *redis.Cmd {
	from := len(l.args)
	l.args = append(l.args, "evalsha", b.gen.sha, 1+len(b.calls), l.parent.s.gates.key(bucket))
	for _, c := range b.calls {
		l.args = append(l.args, &c.key)
	}
	l.args = append(l.args, gateOpen+b.gen.name, opPut)
	for _, c := range b.calls {
		c.gen = b.gen
		l.args = append(l.args, &c.channel, &c.value)
	}
	cmd := redis.NewCmd(ctx, l.args[from:len(l.args):len(l.args)]...)
	cmd.SetFirstKeyPos(firstKey)
	return cmd
}

func (s *readStateStore) finishBatch(bucket int, b *batch) {
	fail := func(err error) {
		for _, c := range b.calls {
			c.complete(err)
		}
	}
	if b.cmd == nil {
		fail(errStaleGeneration)
		return
	}
	err := b.cmd.Err()
	switch {
	case isGenerationLost(err):
		s.gates.invalidate(bucket, b.gen)
		fail(errStaleGeneration)
		return
	case isSlotMigrating(err):
		fail(errSlotMigrating)
		return
	case err != nil:
		fail(writeError(err))
		return
	}
	if err := parsePutReply(b.cmd, len(b.calls), func(i int, value string) { b.calls[i].value = value }); err != nil {
		fail(err)
		return
	}
	for _, c := range b.calls {
		c.stored = c.value
	}
	s.backlog.add(b.calls)
}

// parsePutReply hands over what a put of n marks found stored in place of some of them.
func parsePutReply(cmd *redis.Cmd, n int, found func(i int, value string)) error {
	others, err := cmd.Slice()
	if err != nil {
		return unavailable(err)
	}
	for ; len(others) > 1; others = others[2:] {
		i, isIndex := others[0].(int64)
		value, isMark := others[1].(string)
		if !isIndex || !isMark || i < 0 || i >= int64(n) || len(value) < markDigits {
			return errUnreadable()
		}
		found(int(i), value)
	}
	return nil
}
