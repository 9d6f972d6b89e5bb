package channel

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/job/pace"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// expiryBatch limits the posts and edits that one Expired change removes, because deriveLoop
	// erases them in one step. dryRunBatch limits those that a dry run counts.
	expiryBatch = 500
	dryRunBatch = 100_000
	// expiryTimeout limits one request, during which the channel's tail is not trimmed.
	expiryTimeout = 30 * time.Second
)

// Expiration is a request to remove a channel's messages and replies that are older than a time.
type Expiration struct {
	Channel topology.ChannelRef
	Before  int64 // µs
	DryRun  bool  // only count them, up to 100,000
}

// Expired is the result of an Expiration.
type Expired struct {
	Messages int64        // messages and replies removed, excluding deleted ones and broadcast copies
	More     bool         // more are due, so the caller should repeat the request
	Bound    change.Bound // the channel's resulting bound, even if the request did not change it
}

// Expire removes about 500 of the oldest posts that are due. It writes nothing if there are none, or
// while the channel is hidden for an import. After a failover, Messages may omit a batch.
func (c *Cluster) Expire(ctx context.Context, e Expiration) (Expired, error) {
	return callOwner(ctx, c, e.Channel, true, func(ctx context.Context, p Peer) (Expired, error) {
		return p.Expire(ctx, e)
	})
}

// Expire commits an Expired change if this server owns the shard and posts are due.
func (s *Server) Expire(ctx context.Context, e Expiration) (Expired, error) {
	ctx, cancel := context.WithTimeout(ctx, expiryTimeout)
	defer cancel()
	out, err := withReadmission(func() (Expired, error) { return s.expire(ctx, e) })
	s.countError(err)
	return out, err
}

// expireOp holds the state of an in-flight Expire request.
type expireOp struct {
	query history.ExpiryQuery
	plan  history.ExpiryPlan
}

func (s *Server) expire(ctx context.Context, e Expiration) (Expired, error) {
	shutCount := s.admission.shutCount.Load()
	if err := s.admission.checkOpen(ctx, e.Channel.Place); err != nil {
		return Expired{}, err
	}
	if info, err := s.admission.writableInfo(ctx, e.Channel); err != nil || info.Importing {
		return Expired{}, err
	}
	sh, v, err := s.readView(ctx, e.Channel)
	if err != nil {
		return Expired{}, err
	}
	op := &expireOp{query: history.ExpiryQuery{From: v.head.Expired, Before: e.Before, UpTo: v.head.Rev, Limit: expiryBatch}}
	if e.DryRun {
		op.query.Limit = dryRunBatch
	}
	if len(v.entries) > 0 { // otherwise the history store has all changes, and the channel may stay closed
		c, err := sh.acquire(ctx, e.Channel)
		if err != nil {
			return Expired{}, err
		}
		defer sh.release(c)
		defer c.suspendTrim()()
		if err := op.awaitHistory(ctx, c); err != nil {
			return Expired{}, err
		}
	}
	if op.plan, err = history.PlanExpiry(ctx, s.deps.History, e.Channel, op.query); err != nil {
		return Expired{}, sh.notOwnerIfClosed(err)
	}
	if op.plan.Change.Target != nil && !e.DryRun {
		if err := s.deleteLateCopies(ctx, e.Channel, op.plan.LateCopies); err != nil {
			return Expired{}, err
		}
		if err := op.commit(ctx, sh, e.Channel, shutCount); err != nil {
			return Expired{}, err
		}
	}
	return Expired{Messages: int64(op.plan.Change.Count), More: op.plan.More, Bound: op.plan.Change.Bound(op.query.From)}, nil //nolint:gosec // about Limit at most
}

// deleteLateCopies deletes replies that are about to expire, because that also deletes their late broadcasts. A
// broadcast that the history store does not have yet outlives its reply, and expires by its own age.
func (s *Server) deleteLateCopies(ctx context.Context, ch topology.ChannelRef, replies []topology.MessageID) error {
	for _, id := range replies {
		_, err := s.amend(ctx, Amendment{Channel: ch, Kind: change.MessageDeleted, Message: id, Admin: true, Erasure: true})
		if err != nil && !problem.Is(err, problem.NotFound) {
			return err
		}
	}
	return nil
}

// suspendTrim keeps the tail's current and future entries in memory until resume is called.
func (c *openChannel) suspendTrim() (resume func()) {
	add := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.tail.trimSuspended += n
	}
	add(1)
	return func() { add(-1) }
}

// awaitHistory waits until the history store has the posts that are due and all earlier expiries, and
// updates the query. Posts that arrive in the meantime are never due, so the wait ends.
func (op *expireOp) awaitHistory(ctx context.Context, c *openChannel) error {
	head := c.head().Rev
	for {
		applied := c.sh.s.lagReduced.next()
		c.mu.Lock()
		t := c.tail
		op.query.From, op.query.UpTo = t.head.Expired, t.applied
		ready := t.from <= t.applied+1 && !slices.ContainsFunc(t.entries[t.applied+1-t.from:], func(e entry) bool {
			return e.Kind == change.Expired || e.Kind.IsPost() && e.Rev <= head && e.TS <= op.query.Before
		})
		c.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-applied:
		case <-c.sh.ctx.Done():
			return notOwner(c.sh.id)
		case <-ctx.Done():
			return problem.Wrap(ctx.Err(), problem.Unavailable, "the history store is falling behind; try again")
		}
	}
}

func (op *expireOp) commit(ctx context.Context, sh *shard, ref topology.ChannelRef, shutCount uint64) error {
	if err := sh.s.waitForHistory(ctx); err != nil {
		return err
	}
	done, err := sh.s.deps.Pacer.Acquire(ctx, pace.Import)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "removing expired messages timed out while throttled; try again")
	}
	defer sh.s.limitTimeSlice(ctx, ref.Place, done)()
	c, err := sh.acquire(ctx, ref)
	if err != nil {
		return err
	}
	defer sh.release(c)
	_, err = sh.submit(ctx, newRequest(c, shutCount, 1, 0, op.stage))
	return err
}

// stage adds the Expired change to the draft. It keeps the threads that have gained a reply since the
// plan was made.
func (op *expireOp) stage(_ context.Context, d *draft) (result, bool, error) {
	v := d.channel.snapshot()
	if d.head.Expired != op.query.From || v.from > op.query.UpTo+1 || v.head.Rev < op.query.UpTo {
		return result{}, false, errReadmit
	}
	c := op.plan.Change
	c.Expiry = &change.Expiry{From: c.Expiry.From, Threads: slices.Clone(c.Expiry.Threads)}
	for _, es := range [][]entry{v.entries[op.query.UpTo+1-v.from:], d.entries} {
		for i := range es {
			root := rootSeq(es[i].Root)
			if last, ended := op.plan.Ended[root]; ended && es[i].Kind == change.Reply && es[i].Seq == last+1 {
				c.Expiry.Threads = append(c.Expiry.Threads, change.ThreadStart{Rev: es[i].Rev, Root: root, Seq: es[i].Seq})
			}
		}
	}
	// The timestamp is not the current time, because the head's timestamp shows user activity.
	return result{change: d.add(c, d.head.TS+1, 0, 0, 0)}, true, nil
}
