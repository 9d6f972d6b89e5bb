package redisdb

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"parley/cell/readstate"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// backlog takes marks that are in Redis to the journal, in order. While the journal
// is away it keeps them, of each key the highest, and they are acknowledged without it:
// they are in Redis, and go to the journal when it is back. Lost is a mark only
// if Redis loses its memory while the journal is away and this process dies, too.
type backlog struct {
	s    *readStateStore
	max  int
	wake chan struct{} // holds one

	mu          sync.Mutex
	queue       []*backlogEntry              // what waits; not those under way
	byKey       map[backlogKey]*backlogEntry // the same by key; empty while none had to wait longer
	journalDown bool
}

// backlogKey is one to one with a mark's key in this process's journal.
type backlogKey struct{ key, channel string }

// backlogEntry is a mark that the journal is to have.
type backlogEntry struct {
	bucket  int
	user    readstate.User
	key     string // of the user's hash
	channel string
	value   string // what is put, then what is stored
	gen     *generation

	done   chan error   // nil when it was answered
	merged []chan error // of others for which it stands, too
	acked  bool         // acknowledged, so it must not be dropped
}

// Pace and bounds of the backlog.
const (
	appendBatchSize  = 4096
	entryBytes       = 192             // room for one, of most
	appendTimeout    = 2 * time.Second // then the journal counts as away
	appendBackoffMin = 100 * time.Millisecond
	appendBackoffMax = 5 * time.Second
)

func (b *backlog) init(s *readStateStore, limit int) {
	b.s, b.max, b.wake, b.byKey = s, limit, make(chan struct{}, 1), map[backlogKey]*backlogEntry{}
}

// add takes marks that were put. One that need not wait longer is appended as it is,
// with others of its key: their order is that of their heights (R3).
func (b *backlog) add(cs []*putCall) {
	b.mu.Lock()
	for _, c := range cs {
		o := &c.backlogEntry
		first := b.byKey[o.id()]
		switch {
		case first != nil:
			first.merge(o)
		case len(b.queue) >= b.max:
			o.complete(withRetryAfter(problem.New(problem.Unavailable, "the journal of read state has been away for too long: no more marks are taken")))
			continue
		default:
			b.push(o)
			first = o
		}
		if b.journalDown {
			first.acked = true
			first.complete(nil)
		}
	}
	b.s.d.metrics.pending.Set(float64(len(b.queue)))
	b.mu.Unlock()
	notify(b.wake)
}

// push has a mark wait. The caller holds mu.
func (b *backlog) push(o *backlogEntry) {
	b.queue = append(b.queue, o)
	if b.journalDown || len(b.byKey) > 0 {
		b.byKey[o.id()] = o
	}
}

func (b *backlog) nextBatch() []*backlogEntry {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(b.queue), appendBatchSize)
	os := b.queue[:n:n]
	b.queue = b.queue[n:]
	if len(b.byKey) > 0 {
		for _, o := range os {
			delete(b.byKey, o.id())
		}
	}
	b.s.d.metrics.pending.Set(float64(len(b.queue)))
	return os
}

// requeue has marks tried again before those that came later.
func (b *backlog) requeue(os []*backlogEntry) {
	if len(os) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.compact()
	var first []*backlogEntry
	for _, o := range os {
		if newer := b.byKey[o.id()]; newer != nil {
			newer.merge(o)
			continue
		}
		b.byKey[o.id()] = o
		first = append(first, o)
	}
	b.queue = append(first, b.queue...)
	b.s.d.metrics.pending.Set(float64(len(b.queue)))
}

// compact leaves one mark of each key, for now they may have to wait for long. The caller
// holds mu.
func (b *backlog) compact() {
	if len(b.byKey) == len(b.queue) {
		return // they are one of each already
	}
	all := b.queue
	b.queue = make([]*backlogEntry, 0, len(all))
	clear(b.byKey)
	for _, o := range all {
		if first := b.byKey[o.id()]; first != nil {
			first.merge(o)
			continue
		}
		b.byKey[o.id()] = o
		b.queue = append(b.queue, o)
	}
}

func (o *backlogEntry) id() backlogKey { return backlogKey{o.key, o.channel} }

// merge has a mark stand for another one of its key.
func (o *backlogEntry) merge(other *backlogEntry) {
	if other.done != nil {
		o.merged = append(o.merged, other.done)
	}
	o.merged = append(o.merged, other.merged...)
	o.acked = o.acked || other.acked
	switch value := mergeMarks(o.value, other.value); value {
	case o.value:
	case other.value:
		o.value, o.gen = value, other.gen
	default: // nowhere yet: each was put into a memory that did not have the other
		o.value, o.gen = value, nil
	}
}

func (o *backlogEntry) hasWaiters() bool { return o.done != nil || len(o.merged) > 0 }

// complete answers all that wait. They may use the mark again at once.
func (o *backlogEntry) complete(err error) {
	done, more := o.done, o.merged
	o.done, o.merged = nil, nil
	if done != nil {
		done <- err
	}
	for _, done := range more {
		done <- err
	}
}

// run takes marks to the journal until ctx ends.
func (b *backlog) run(ctx context.Context) {
	defer b.flushOnClose()
	wait := appendBackoffMin
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		}
		for {
			os := b.nextBatch()
			if len(os) == 0 {
				break
			}
			if b.deliver(ctx, os) {
				wait = appendBackoffMin
				continue
			}
			if sleep.For(ctx, wait) != nil {
				return
			}
			wait = min(2*wait, appendBackoffMax)
		}
	}
}

// deliver appends marks; false if it should be tried again later.
func (b *backlog) deliver(ctx context.Context, os []*backlogEntry) bool {
	if err := b.append(ctx, os); err != nil {
		b.setJournalDown(os, err)
		_, lost := b.verify(ctx, os)
		b.rewriteLost(ctx, lost)
		b.requeue(os)
		return false
	}
	b.mu.Lock()
	b.journalDown = false
	b.mu.Unlock()
	unsure, lost := b.verify(ctx, os)
	again := b.rewriteLost(ctx, lost)
	b.requeue(append(again, unsure...))
	return len(unsure) == 0 && len(lost) == 0
}

func (b *backlog) append(ctx context.Context, os []*backlogEntry) error {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	es, buf := make([]readstate.Entry, len(os)), make([]byte, 0, len(os)*entryBytes)
	for i, o := range os {
		from := len(buf)
		buf = appendMarkKey(buf, o.user, topology.ChannelID(o.channel), b.s.process)
		key := len(buf)
		buf = append(buf, o.value...)
		es[i] = readstate.Entry{Key: buf[from:key:key], Value: buf[key:len(buf):len(buf)]}
	}
	return b.s.journal.Append(ctx, es)
}

// setJournalDown answers whom only the journal holds up.
func (b *backlog) setJournalDown(os []*backlogEntry, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.journalDown {
		b.s.d.log.Warn("the journal of read state is away; marks are kept for it", "err", err)
	}
	b.journalDown = true
	for _, entries := range [][]*backlogEntry{os, b.queue} {
		for _, o := range entries {
			if o.gen != nil {
				o.acked = o.acked || o.hasWaiters()
				o.complete(nil)
			}
		}
	}
}

// verify acknowledges marks whose generation is still there (R2). Unsure are those
// whose server does not answer, lost those that Redis has not any more.
func (b *backlog) verify(ctx context.Context, os []*backlogEntry) (unsure, lost []*backlogEntry) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var checks [readBuckets][]generationCheck
	p := b.s.d.client.Pipeline()
	for _, o := range os {
		if o.gen != nil && findCheck(checks[o.bucket], o.gen) == nil {
			checks[o.bucket] = append(checks[o.bucket], generationCheck{o.gen, b.s.script(ctx, p, o.bucket, o.gen, gateOpen, opCheck, nil, nil)})
		}
	}
	_, _ = p.Exec(ctx) // each has its error
	for _, o := range os {
		var err error
		if o.gen != nil {
			err = findCheck(checks[o.bucket], o.gen).Err()
		}
		switch {
		case o.gen == nil:
			lost = append(lost, o)
		case isGenerationLost(err):
			b.s.gates.invalidate(o.bucket, o.gen)
			o.gen = nil
			lost = append(lost, o)
		case err != nil:
			unsure = append(unsure, o)
		default:
			o.complete(nil)
		}
	}
	return unsure, lost
}

// generationCheck asks whether a generation is still there.
type generationCheck struct {
	gen *generation
	cmd *redis.Cmd
}

func findCheck(checks []generationCheck, gen *generation) *redis.Cmd {
	for _, c := range checks {
		if c.gen == gen {
			return c.cmd
		}
	}
	return nil
}

// rewriteLost puts marks into the present generation, as far as it is there. The others
// keep none, and are put the next time.
func (b *backlog) rewriteLost(ctx context.Context, lost []*backlogEntry) []*backlogEntry {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for _, o := range lost {
		gen := b.s.gates.current(o.bucket)
		if gen == nil {
			continue
		}
		cmd := b.s.script(ctx, b.s.d.client, o.bucket, gen, gateOpen, opPut, []string{o.key}, []any{o.channel, o.value})
		if isGenerationLost(cmd.Err()) {
			b.s.gates.invalidate(o.bucket, gen)
		}
		if parsePutReply(cmd, 1, func(_ int, value string) { o.value = value }) == nil {
			o.gen = gen
		}
	}
	return lost
}

// flushOnClose tries once more to have the journal take what waits.
func (b *backlog) flushOnClose() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(b.s.d.ctx), appendTimeout)
	defer cancel()
	for os := b.nextBatch(); len(os) > 0; os = b.nextBatch() {
		if err := b.append(ctx, os); err != nil {
			b.s.d.log.Error("marks did not reach the journal of read state: they are in Redis only", "marks", len(os), "err", err)
			return
		}
		for _, o := range os {
			o.complete(nil)
		}
	}
}
