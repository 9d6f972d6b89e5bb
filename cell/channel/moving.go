package channel

import (
	"context"
	"errors"
	"maps"
	"slices"

	"parley/cell/change"
	"parley/cell/pace"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// This file implements the channel server's part of a workspace move. The target cell commits
// copied changes unmodified (Adopt). The source cell stops writes and reports each channel's final
// head (Changed, or Shut for a list of channels).

// Copied holds consecutive changes of one channel, copied to this cell during a move. Changes that
// are already in the log are skipped.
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

// Adopt commits copied changes unmodified if this server owns the shard. It returns the channel's
// head, even if c has no changes.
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
	ok, err := s.deps.Directory.Copying(ctx, c.Channel.Place)
	if err != nil {
		return Head{}, err
	}
	if !ok {
		return Head{}, problem.New(problem.Moved, "the workspace is not being copied to this cell")
	}
	if len(c.Changes) == 0 {
		_, v, err := s.readView(ctx, c.Channel)
		return v.head, err
	}
	if !c.Urgent {
		if err := s.waitForHistory(ctx); err != nil {
			return Head{}, err
		}
		limit := adoptBatchSize
		if s.deps.Pacer.Idle() {
			limit = adoptIdleBatchSize
		}
		done, err := s.deps.Pacer.AcquireBatch(ctx, pace.Import, len(c.Changes), limit)
		if err != nil {
			return Head{}, problem.Wrap(err, problem.Unavailable, "copying changes timed out while throttled; try again")
		}
		defer done()
	}
	r, err := sh.acquire(ctx, c.Channel)
	if err != nil {
		return Head{}, err
	}
	defer sh.release(r)
	bytes := 0
	for i := range c.Changes {
		bytes += c.Changes[i].ContentBytes()
	}
	op := &adoptOp{Copied: c}
	if _, err := sh.submit(ctx, newRequest(r, shutCount, len(c.Changes), bytes, op.stage)); err != nil {
		return Head{}, err
	}
	return op.head, nil
}

// adoptOp holds the state of an in-flight Adopt request.
type adoptOp struct {
	Copied
	head Head
}

// stage adds the changes that the channel does not have yet to the draft. They keep their original
// revs.
func (op *adoptOp) stage(_ context.Context, d *draft) (result, bool, error) {
	op.head = d.head
	cs := op.Changes
	for len(cs) > 0 && cs[0].Rev <= d.head.Rev {
		cs = cs[1:]
	}
	if len(cs) == 0 {
		return result{}, d.head.Rev > d.baseRev, nil // another request may have staged some of them in this draft
	}
	if err := checkContinues(d.head, cs); err != nil {
		return result{}, false, err
	}
	d.entries = slices.Grow(d.entries, len(cs))
	for i := range cs {
		c := &cs[i]
		d.entries = append(d.entries, entry{Change: *c})
		d.head = Head{Rev: c.Rev, Seq: c.HeadSeq, TS: c.TS}
		d.deleted = c.Kind == change.Deleted
	}
	d.publishAfter, op.head = d.head.Rev, d.head
	return result{}, true, nil
}

// checkContinues returns an error unless cs is a valid continuation of a log that ends at head.
func checkContinues(head Head, cs []change.Change) error {
	for i := range cs {
		c := &cs[i]
		if c.Rev != head.Rev+1 {
			return problem.New(problem.Conflict, "cannot copy rev %d: the channel is at rev %d; copy the missing changes first", c.Rev, head.Rev)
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

// errReadmit is returned for a request that was admitted before some workspace was closed to
// writes. The request must pass the admission checks again.
var errReadmit = errors.New("a workspace was closed to writes after the request was admitted")

// withReadmission calls do, and calls it again whenever it returns errReadmit.
func withReadmission[T any](do func() (T, error)) (T, error) {
	for {
		if v, err := do(); !errors.Is(err, errReadmit) {
			return v, err
		}
	}
}

// revokeAdmissions prevents previously admitted requests for the workspace from committing.
// Subsequent group commits fail them with errReadmit, and their retries read the workspace state
// from the database.
func (c *admissionCache) revokeAdmissions(p topology.Place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++ // do not cache the results of in-flight lookups
	delete(c.openPlaces, p)
	c.shutCount.Add(1)
}

// Shut stops writes to the given channels and returns the final heads of those in shards that this
// server owns. The workspace must already be fenced in the directory.
//
// The order of the steps matters:
//  1. Revoke cached admissions, so that no further write can commit.
//  2. Wait for the in-flight group commits.
//  3. Read the fence rows to confirm that this server still owns the shards, because a stale owner
//     would report an outdated head.
//
// A server that acquires one of the shards later rereads the directory.
func (s *Server) Shut(ctx context.Context, chs []topology.ChannelRef) ([]OwnedHead, error) {
	seen := map[topology.Place]bool{}
	held := map[topology.Shard]*shard{}
	for _, ch := range chs {
		if !seen[ch.Place] {
			seen[ch.Place] = true
			s.admission.revokeAdmissions(ch.Place)
		}
		if sh := s.held[ch.Shard()].Load(); sh != nil {
			held[sh.id] = sh
		}
	}
	if err := s.drainAndConfirm(ctx, held); err != nil {
		return nil, err
	}
	return exactHeads(ctx, chs, held)
}

// exactHeads returns the heads of the channels in the held shards. A shard that closes meanwhile
// counts as not owned: it has dropped its open channels, and their history checkpoints may lag.
func exactHeads(ctx context.Context, chs []topology.ChannelRef, held map[topology.Shard]*shard) ([]OwnedHead, error) {
	heads, err := headsOf(ctx, chs, true, func(ch topology.ChannelRef) *shard { return held[ch.Shard()] })
	if err != nil {
		return nil, err
	}
	for i := range heads {
		if sh := held[chs[i].Shard()]; sh != nil {
			sh.mu.Lock()
			heads[i].Owned = heads[i].Owned && !sh.closed
			sh.mu.Unlock()
		}
	}
	return heads, nil
}

// drainAndConfirm performs steps 2 and 3 of Shut.
func (s *Server) drainAndConfirm(ctx context.Context, held map[topology.Shard]*shard) error {
	s.deps.Pacer.Pause()
	inFlight := map[*commitPipeline]commitSnapshot{} // snapshot all pipelines before waiting for any
	for _, sh := range held {
		if _, ok := inFlight[sh.pipeline]; !ok {
			inFlight[sh.pipeline] = sh.pipeline.inFlightCommits()
		}
	}
	for cp, commits := range inFlight {
		if failpoint.Mutant(failpoint.LeaveTurns) {
			break
		}
		if err := cp.waitForCommits(ctx, commits); err != nil {
			return err
		}
	}
	return s.confirm(ctx, held)
}

// confirm reads the fence rows and removes from held the shards that this server no longer owns.
func (s *Server) confirm(ctx context.Context, held map[topology.Shard]*shard) error {
	if len(held) == 0 {
		return nil
	}
	fences, err := s.fences.Fences(ctx, slices.Collect(maps.Keys(held))...)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "the message store is unavailable; try again")
	}
	tokens := map[topology.Shard]topology.Token{}
	for _, f := range fences {
		tokens[f.Shard] = f.Token
	}
	for id, sh := range held {
		if sh.hold.Err() != nil {
			sh.close("lost")
		}
		if tokens[id] != sh.token || sh.ctx.Err() != nil {
			delete(held, id)
		}
	}
	return nil
}

// commitWorker tracks the progress of one pipeline worker. It is guarded by commitPipeline.mu.
type commitWorker struct{ counter uint64 } // odd while a commit is in progress

// commitSnapshot identifies the group commits that were in flight at one point in time.
type commitSnapshot map[*commitWorker]uint64

func (cp *commitPipeline) inFlightCommits() commitSnapshot {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	inFlight := commitSnapshot{}
	for t := range cp.workers {
		if t.counter%2 == 1 {
			inFlight[t] = t.counter
		}
	}
	return inFlight
}

// waitForCommits waits until all commits in the snapshot have finished.
func (cp *commitPipeline) waitForCommits(ctx context.Context, inFlight commitSnapshot) error {
	for {
		ended := cp.commitDone.next()
		cp.mu.Lock()
		for t, n := range inFlight {
			if t.counter != n {
				delete(inFlight, t)
			}
		}
		cp.mu.Unlock()
		if len(inFlight) == 0 {
			return nil
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return problem.Wrap(ctx.Err(), problem.Unavailable, "timed out waiting for in-flight commits; try again")
		}
	}
}
