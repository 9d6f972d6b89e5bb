package channel

import (
	"context"
	"errors"
	"slices"

	"parley/cell/change"
	"parley/cell/job/pace"
	"parley/cell/store/history"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Copied holds consecutive changes of one channel, copied to this cell for a move, a standby or a
// restore. Changes that are already in the log are skipped.
type Copied struct {
	Channel topology.ChannelRef
	Changes []change.Change
	Urgent  bool // bypass throttling, because the batch is small or users are waiting
}

// adoptBatchSize is the number of copied changes, across all channels, that share one pacer time
// slice. Most channels have few changes, and a slice per channel would add a delay per channel.
// Without user traffic the limit is adoptIdleBatchSize: a large write takes the disk no longer than
// a small one, and delays a new request by a few tens of milliseconds at most.
const (
	adoptBatchSize     = 256
	adoptIdleBatchSize = 16 * adoptBatchSize
)

// urgentLagMultiple is the history lag at which even urgent changes wait, as a multiple of the limit
// for posts. It bounds a standby's memory while its history store is unavailable.
const urgentLagMultiple = 2

// These values of problem.Error.Field identify Adopt's errors, also across processes.
const (
	fieldGap      = "changes.gap"
	fieldDiverged = "changes.diverged"
)

// IsGap reports whether Adopt failed because the copy lacks earlier changes. The caller should get
// the head from an Adopt without changes, and copy from there.
func IsGap(err error) bool { return hasField(err, fieldGap) }

// IsDiverged reports whether Adopt failed because the copy has a different change at the same rev.
// The copy must be deleted and seeded again.
func IsDiverged(err error) bool { return hasField(err, fieldDiverged) }

func hasField(err error, field string) bool {
	for e, ok := errors.AsType[*problem.Error](err); ok; e, ok = errors.AsType[*problem.Error](e.Cause) {
		if e.Field == field {
			return true
		}
	}
	return false
}

// Adopt commits copied changes unmodified if this server owns the shard. It returns the channel's
// head, even if c has no changes. Adopted changes never wait for a standby.
func (s *Server) Adopt(ctx context.Context, c Copied) (Head, error) {
	h, err := withReadmission(func() (Head, error) { return s.adopt(ctx, c) })
	s.countError(err)
	return h, err
}

func (s *Server) adopt(ctx context.Context, c Copied) (Head, error) {
	sh, err := s.ownedShard(c.Channel)
	if err != nil {
		return Head{}, err
	}
	shutCount := s.admission.shutCount.Load()
	if err := s.admission.checkCopying(ctx, c.Channel.Place); err != nil {
		return Head{}, err
	}
	if len(c.Changes) == 0 {
		_, v, err := s.readView(ctx, c.Channel)
		return v.head, err
	}
	done, err := s.throttleAdopt(ctx, c)
	if err != nil {
		return Head{}, err
	}
	defer done()
	if err := failpoint.Hang(failpoint.ChannelAdopt, string(s.cfg.ID)); err != nil {
		return Head{}, err
	}
	r, err := sh.acquire(ctx, c.Channel)
	if err != nil {
		return Head{}, err
	}
	defer sh.release(r)
	op := &adoptOp{Copied: c}
	if err := op.compareWithLog(ctx, r); err != nil {
		return Head{}, err
	}
	req := op.newRequest(r, shutCount)
	if err := sh.enqueue(req); err != nil {
		return Head{}, err
	}
	if _, err := req.wait(ctx); err != nil {
		return Head{}, err
	}
	return op.head, nil
}

// checkCopying returns Moved unless the workspace is being copied to this cell. It reads the database
// for a refusal, and for the first check after a barrier or a shard acquisition.
func (c *admissionCache) checkCopying(ctx context.Context, p topology.Place) error {
	c.mu.Lock()
	_, known := c.copies[p]
	version := c.version
	c.mu.Unlock()
	if known {
		if ok, err := c.dir.Copying(ctx, p); ok || err != nil {
			return err
		}
	}
	ok, err := c.dir.CopyingNow(ctx, p)
	if err != nil {
		return err
	}
	if !ok {
		return problem.New(problem.Moved, "the workspace is not being copied to this cell")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version == version {
		putBounded(c.copies, p, struct{}{})
	}
	return nil
}

// throttleAdopt blocks until c may be committed. The caller must call done afterwards.
func (s *Server) throttleAdopt(ctx context.Context, c Copied) (done func(), err error) {
	if c.Urgent {
		return func() {}, s.waitForLagBelow(ctx, urgentLagMultiple)
	}
	if err := s.waitForHistory(ctx); err != nil {
		return nil, err
	}
	limit := adoptBatchSize
	if s.deps.Pacer.Idle() {
		limit = adoptIdleBatchSize
	}
	if done, err = s.deps.Pacer.AcquireBatch(ctx, pace.Import, len(c.Changes), limit); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "copying changes timed out while throttled; try again")
	}
	return done, nil
}

// adoptOp holds the state of an in-flight Adopt request.
type adoptOp struct {
	Copied
	compared topology.Rev // the newest change that compareWithLog has checked
	head     Head
}

func (op *adoptOp) newRequest(c *openChannel, shutCount uint64) *request {
	bytes := 0
	for i := range op.Changes {
		bytes += op.Changes[i].ContentBytes()
	}
	r := newRequest(c, shutCount, len(op.Changes), bytes, op.stage)
	r.urgent = op.Urgent
	r.allowDeleted = true // the request may be a retry of the deletion
	return r
}

// overlap returns the number of leading changes with revs up to head.
func (op *adoptOp) overlap(head topology.Rev) int {
	if n := slices.IndexFunc(op.Changes, func(c change.Change) bool { return c.Rev > head }); n >= 0 {
		return n
	}
	return len(op.Changes)
}

// compareWithLog compares the newest change that the channel already has with the stored one. It
// runs before staging, so that a commit worker does not wait for the read.
func (op *adoptOp) compareWithLog(ctx context.Context, c *openChannel) error {
	n := op.overlap(c.head().Rev)
	if n == 0 {
		return nil
	}
	copied := &op.Changes[n-1]
	op.compared = copied.Rev
	if stored := c.entryAt(copied.Rev); stored != nil {
		return checkSame(&stored.Change, copied)
	}
	cs, err := c.sh.hold.Tail(ctx, c.ref, copied.Rev, 1)
	if err != nil {
		return c.sh.handleStoreError(err)
	}
	if len(cs) == 0 { // the log no longer retains the rev
		return nil
	}
	return checkSame(&cs[0], copied)
}

// compareWithDraft is like compareWithLog for a change that a concurrent request has adopted since.
func (op *adoptOp) compareWithDraft(d *draft, copied *change.Change) error {
	if copied.Rev == op.compared {
		return nil
	}
	if copied.Rev > d.baseRev {
		return checkSame(&d.entries[copied.Rev-d.baseRev-1].Change, copied)
	}
	if stored := d.channel.entryAt(copied.Rev); stored != nil {
		return checkSame(&stored.Change, copied)
	}
	return errReadmit
}

// entryAt returns the immutable entry for rev, or nil if it is not in memory.
func (c *openChannel) entryAt(rev topology.Rev) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail.at(rev)
}

// checkSame returns an error if two changes with the same rev differ. It ignores the content, which
// either cell may have redacted, and placeholders, whose timestamps are not the original ones.
func checkSame(stored, copied *change.Change) error {
	if stored.Kind == change.Forgotten || copied.Kind == change.Forgotten {
		return nil
	}
	if failpoint.Mutant(failpoint.PromoteNoBarrier) { // this check also stops an Adopt that outlasts a promotion
		return nil
	}
	if stored.TS == copied.TS && stored.Kind == copied.Kind && stored.HeadSeq == copied.HeadSeq && stored.ID == copied.ID {
		return nil
	}
	err := problem.New(problem.Unsupported, "cannot copy rev %d: this cell has a different change at that rev; delete the copy and start again", copied.Rev)
	err.Field = fieldDiverged
	return err
}

// stage adds the changes that the channel does not have yet to the draft. They keep their original
// revs.
func (op *adoptOp) stage(_ context.Context, d *draft) (result, bool, error) {
	op.head = d.head
	n := op.overlap(d.head.Rev)
	if n > 0 {
		if err := op.compareWithDraft(d, &op.Changes[n-1]); err != nil {
			return result{}, false, err
		}
	}
	cs := op.Changes[n:]
	if len(cs) == 0 {
		return result{}, d.head.Rev > d.baseRev, nil // another request may have staged some of them in this draft
	}
	if d.deleted {
		return result{}, false, errChannelDeleted()
	}
	if err := checkContinues(d.head, cs); err != nil {
		return result{}, false, err
	}
	d.entries = slices.Grow(d.entries, len(cs))
	for i := range cs {
		d.adopt(&cs[i])
	}
	d.publishAfter, op.head = d.head.Rev, d.head
	return result{}, true, nil
}

// adopt appends a copied change to the draft.
func (d *draft) adopt(c *change.Change) {
	d.entries = append(d.entries, entry{Change: *c})
	d.head.Rev, d.head.Seq, d.head.TS = c.Rev, c.HeadSeq, c.TS
	d.deleted = c.Kind == change.Deleted
	switch {
	case c.Kind == change.Expired:
		d.head.Expired = c.Bound(d.head.Expired)
	case c.Kind == change.Joined:
		d.channel.sh.members.recordAdoptedJoin(d.channel.ref, c.Subjects)
	case history.DeletesTopLevel(c):
		d.head.Deleted++
	}
}

// checkContinues returns an error unless cs is a valid continuation of a log that ends at head.
func checkContinues(head Head, cs []change.Change) error {
	for i := range cs {
		c := &cs[i]
		if c.Rev != head.Rev+1 {
			err := problem.New(problem.Conflict, "cannot copy rev %d: the channel is at rev %d; copy the missing changes first", c.Rev, head.Rev)
			err.Field = fieldGap
			return err
		}
		if head.Rev++; c.Kind == change.Message {
			head.Seq++
		}
		if c.HeadSeq != head.Seq {
			return problem.New(problem.Unsupported, "rev %d expects %d messages but %d were copied: the source cell has lost messages", c.Rev, c.HeadSeq, head.Seq)
		}
	}
	return nil
}
