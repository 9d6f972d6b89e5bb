package channel

import (
	"context"
	"errors"
	"slices"

	"parley/cell/change"
	"parley/cell/pace"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// When a workspace moves to another cell, that cell's channel servers take the changes of its
// channels as they are, and this cell's say where the channels have ended.

// Copied is changes of a channel of a workspace that is being copied to this cell: rising revs,
// no gaps. Those that are there already are passed over.
type Copied struct {
	Channel topology.ChannelRef
	Changes []change.Change
	Urgent  bool // it yields to nobody: there is little of it, or people wait
}

// adoptBatchSize is how many copied changes are committed side by side, of all channels: most have
// few, and a turn for each would make a copy of many channels take as many rests. With nobody there
// to rest for, it is adoptedAlone: the disk takes as long for few as for many, and who comes then
// waits for some tens of ms at most.
const (
	adoptBatchSize     = 256
	adoptIdleBatchSize = 16 * adoptBatchSize
)

// Adopt commits copied changes unaltered, if the shard is this server's, and returns the
// channel's head, also without any changes.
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
		if s.deps.Pacer.Alone() {
			limit = adoptIdleBatchSize
		}
		done, err := s.deps.Pacer.Together(ctx, pace.Import, len(c.Changes), limit)
		if err != nil {
			return Head{}, problem.Wrap(err, problem.Unavailable, "the copy waited too long; try again")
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
		bytes += len(c.Changes[i].Text)
	}
	op := &adoptOp{Copied: c}
	if _, err := sh.submit(ctx, newRequest(r, shutCount, len(c.Changes), bytes, op.stage)); err != nil {
		return Head{}, err
	}
	return op.head, nil
}

// adoptOp is copied changes on their way.
type adoptOp struct {
	Copied
	head Head
}

// stage adds the changes that the channel lacks. They have their numbers.
func (op *adoptOp) stage(_ context.Context, d *draft) (result, bool, error) {
	op.head = d.head
	cs := op.Changes
	for len(cs) > 0 && cs[0].Rev <= d.head.Rev {
		cs = cs[1:]
	}
	if len(cs) == 0 {
		return result{}, d.head.Rev > d.baseRev, nil // a part may be in the draft, by another request
	}
	if cs[0].Rev != d.head.Rev+1 {
		return result{}, false, problem.New(problem.Conflict, "rev %d follows on %d: copy what lies between first", cs[0].Rev, d.head.Rev)
	}
	d.entries = slices.Grow(d.entries, len(cs))
	for i := range cs {
		c := &cs[i]
		seq := d.head.Seq
		if c.Kind == change.Message {
			seq++
		}
		if c.HeadSeq != seq {
			return result{}, false, problem.New(problem.Unsupported, "rev %d has %d messages up to it, but %d came: the other cell has lost some", c.Rev, c.HeadSeq, seq)
		}
		d.entries = append(d.entries, entry{Change: *c})
		d.head = Head{Rev: c.Rev, Seq: c.HeadSeq, TS: c.TS}
		d.deleted = c.Kind == change.Deleted
	}
	d.publishAfter, op.head = d.head.Rev, d.head
	return result{}, true, nil
}

// errReadmit sends a request back that was let in before a workspace was shut: it has to ask
// again whether it may.
var errReadmit = errors.New("a workspace was shut since the request was let in")

// withReadmission repeats a request until no workspace was shut between its admission and its turn.
func withReadmission[T any](do func() (T, error)) (T, error) {
	for {
		if v, err := do(); !errors.Is(err, errReadmit) {
			return v, err
		}
	}
}

// revokeAdmissions makes sure that nothing of a place is committed any more that was let in before:
// from now on each turn sends back what was, and who comes again asks the directory afresh.
func (c *admissionCache) revokeAdmissions(p topology.Place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++ // an answer that is on its way is not kept
	delete(c.openPlaces, p)
	c.shutCount.Add(1)
}

// Shut gives the heads of a workspace's channels after which there is nothing, for those whose
// shards are this server's. The directory has said before that the workspace is fenced.
//
// The order matters: first nobody is let in by what was known before; then the turns under way
// end; then the shards' fences say whether this server was the owner until here, since one that
// was overtaken would name an old head. Who takes a shard later reads the directory afresh.
func (s *Server) Shut(ctx context.Context, chs []topology.ChannelRef) ([]OwnedHead, error) {
	s.deps.Pacer.Hush()
	out := make([]OwnedHead, len(chs))
	seen := map[topology.Place]bool{}
	var shards []topology.Shard
	held := map[topology.Shard]*shard{}
	for _, ch := range chs {
		if !seen[ch.Place] {
			seen[ch.Place] = true
			s.admission.revokeAdmissions(ch.Place)
		}
		if sh := s.held[ch.Shard()].Load(); sh != nil && held[sh.id] == nil {
			held[sh.id] = sh
			shards = append(shards, sh.id)
		}
	}
	if len(shards) == 0 {
		return out, nil
	}
	inFlight := map[*commitPipeline]commitSnapshot{} // of all, before the first is waited for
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
			return nil, err
		}
	}
	if err := s.confirm(ctx, shards, held); err != nil {
		return nil, err
	}
	return headsOf(ctx, chs, true, func(ch topology.ChannelRef) *shard { return held[ch.Shard()] })
}

// confirm reads the fences of shards, and takes out of held those that are not this server's.
func (s *Server) confirm(ctx context.Context, shards []topology.Shard, held map[topology.Shard]*shard) error {
	fences, err := s.fences.Fences(ctx, shards...)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "the message store does not answer; try again")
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

// commitWorker is what one of a desk's workers is at. Under the desk's lock.
type commitWorker struct{ counter uint64 } // odd while there is one

// commitSnapshot are those that were under way at some time.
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

// waitForCommits waits for some turns to end.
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
			return problem.Wrap(ctx.Err(), problem.Unavailable, "a commit takes too long; try again")
		}
	}
}
