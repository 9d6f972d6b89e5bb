package redisdb

import (
	"context"
	"sync"
	"time"

	"parley/cell/readstate"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// putTimeout ends a Put whose caller sets no end.
const putTimeout = 5 * time.Second

// putCall is a Put under way: the lane, then the backlog has it, and answers once.
type putCall struct {
	backlogEntry

	stored string // what Redis had after it: the backlog may raise what it owes
}

var (
	errStaleGeneration = problem.New(problem.Unavailable, "read state is being filled again")
	errSlotMigrating   = withRetryAfter(problem.New(problem.Unavailable, "read state is moving to another server; try again"))
)

// Put implements readstate.Store. Concurrent calls go to Redis and to the journal
// together.
func (s *readStateStore) Put(ctx context.Context, u readstate.User, ch topology.ChannelID, m readstate.Mark) (readstate.Mark, error) {
	if err := contextError(ctx); err != nil {
		return readstate.Mark{}, err
	}
	if err := checkNames(u, ch); err != nil {
		return readstate.Mark{}, err
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline { // else its clock is enough: one for each mark would cost as much as the mark
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, putTimeout)
		defer cancel()
	}
	c := s.newCall(u, ch, m)
	put, done := c.value, s.results.get()
	var until time.Time // for how long a slot that moves is waited for; 0 = none does
	for {
		c.done = done
		if _, err := s.gates.await(ctx, c.bucket); err != nil {
			return readstate.Mark{}, err
		}
		if !s.queues.push(c) {
			return readstate.Mark{}, withRetryAfter(problem.New(problem.Unavailable, "too many marks are under way; try again"))
		}
		select {
		case err := <-done:
			if err == errStaleGeneration || err == errSlotMigrating && waitForMigration(ctx, &until) { //nolint:errorlint // it is these, unwrapped
				continue
			}
			s.results.put(done)
			if err != nil || c.stored == put {
				return m, err
			}
			return decodeMark(c.stored)
		case <-ctx.Done():
			return readstate.Mark{}, withRetryAfter(problem.Wrap(ctx.Err(), problem.Unknown, "the mark took too long: it may be stored"))
		}
	}
}

// waitForMigration waits a little for a slot that moves to another server; false when that takes too long.
func waitForMigration(ctx context.Context, until *time.Time) bool {
	if until.IsZero() {
		*until = time.Now().Add(gateWaitTimeout)
	}
	return time.Now().Before(*until) && sleep.For(ctx, gateRetryDelay) == nil
}

// newCall makes a call with the texts that Redis gets, all at once: marks are many.
func (s *readStateStore) newCall(u readstate.User, ch topology.ChannelID, m readstate.Mark) *putCall {
	var buf [256]byte
	b := appendOwner(buf[:0], u.Place, string(u.ID))
	name := len(b)
	bucket := s.buckets.forHash(hashOf(b))
	b = append(append(append(b, s.buckets.tags[bucket]...), "m:"...), b[:name]...)
	key := len(b)
	text := string(appendMark(b, m)[name:])
	key -= name
	return &putCall{backlogEntry: backlogEntry{bucket: bucket, user: u, key: text[:key], channel: string(ch), value: text[key:]}}
}

// resultPool are the channels on which calls wait, used again and again.
type resultPool struct{ pool sync.Pool }

// get gives one that holds one answer. errGenerationOver says that nothing was done.
func (a *resultPool) get() chan error {
	if done, ok := a.pool.Get().(chan error); ok {
		return done
	}
	return make(chan error, 1)
}

// put takes a channel that had its answer: nobody else has it any more.
func (a *resultPool) put(done chan error) { a.pool.Put(done) }
