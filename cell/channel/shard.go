package channel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/msglog"
	"parley/internal/problem"
	"parley/internal/topology"
)

// ownershipTTL is how old the last proof of ownership may be when a reader is
// answered. What was confirmed stays true for ever, but a deposed owner does
// not know of what came after it.
const ownershipTTL = time.Second

// batchBytes bounds the texts of one commit: a store takes a few MB at once
// gladly, a hundred not.
const batchBytes = 4 << 20

// shard is one shard under one token, from the take to the loss.
type shard struct {
	s        *Server
	pipeline *commitPipeline
	group    *runGroup
	id       topology.Shard
	token    topology.Token
	hold     *msglog.Hold
	members  membershipCache

	ctx         context.Context //nolint:containedctx // ends when the shard is lost: that of work for many callers, not one's
	cancel      context.CancelFunc
	confirmedAt atomic.Pointer[time.Time] // when the last proof of ownership began
	lag         atomic.Int64              // changes confirmed but not derived
	lagBytes    atomic.Int64              // about their bytes in memory

	unemitted atomic.Int64 // changes derived but not in the event log

	pipelineState // under the desk's lock

	mu       sync.Mutex
	closing  bool // takes no requests any more
	closed   bool // close was called
	channels map[topology.ChannelRef]*openChannel
	deleted  []*openChannel // of deleted channels: nobody asks for them again

	dirty           map[topology.ChannelRef]struct{} // to be recovered before anything is read
	dirtyLoaded     bool                             // false: any channel may be dirty
	cleanCandidates map[topology.ChannelRef]cleanCandidate

	backlogs           map[topology.ChannelRef]*eventBacklog // what the event log lacks
	pendingCheckpoints map[topology.ChannelRef]topology.Rev  // emitted up to there; the marks lack that, or what is derived

	beacons uint64
	changed map[topology.ChannelRef]Head // since the last beacon
}

// cleanCandidate is a channel that may go off the list of dirty ones when it has been
// idle for a while.
type cleanCandidate struct {
	upTo  topology.Rev
	since time.Time
}

func newShard(s *Server, g *runGroup, h *msglog.Hold, began time.Time) *shard {
	sh := &shard{
		s: s, pipeline: s.sharedPipeline, group: g, id: h.Shard(), token: h.Token(), hold: h,
		pipelineState: pipelineState{drained: make(chan struct{})}, channels: map[topology.ChannelRef]*openChannel{},
		dirty: map[topology.ChannelRef]struct{}{}, cleanCandidates: map[topology.ChannelRef]cleanCandidate{},
		changed:  map[topology.ChannelRef]Head{},
		backlogs: map[topology.ChannelRef]*eventBacklog{}, pendingCheckpoints: map[topology.ChannelRef]topology.Rev{},
	}
	sh.ctx, sh.cancel = context.WithCancel(g.ctx)
	if sh.pipeline == nil {
		sh.pipeline = newCommitPipeline(sh.ctx, s, g, maxShardCommits)
	}
	sh.recordConfirmed(began)
	return sh
}

// recordConfirmed notes that the shard was this server's at a time after began.
func (sh *shard) recordConfirmed(began time.Time) {
	for {
		old := sh.confirmedAt.Load()
		if old != nil && !old.Before(began) {
			return
		}
		if sh.confirmedAt.CompareAndSwap(old, &began) {
			return
		}
	}
}

// verifyOwnership makes sure that the shard was this server's less than freshMax ago, or
// just now; kind NotOwner if it is not.
func (sh *shard) verifyOwnership(ctx context.Context) error {
	if time.Since(*sh.confirmedAt.Load()) >= ownershipTTL {
		began := time.Now()
		if err := sh.hold.Confirm(ctx); err != nil {
			return sh.handleStoreError(err)
		}
		sh.recordConfirmed(began)
	}
	if sh.hold.Err() != nil { // found out by another shard's commit
		sh.close("lost")
	}
	if sh.ctx.Err() != nil {
		return notOwner(sh.id)
	}
	return nil
}

// recentlyConfirmed reports whether the shard is proven already.
func (sh *shard) recentlyConfirmed() bool {
	return time.Since(*sh.confirmedAt.Load()) < ownershipTTL && sh.hold.Err() == nil && sh.ctx.Err() == nil
}

// handleStoreError turns an error of the hold into one for a caller whose request was not
// written, and leaves the shard if the hold is lost.
func (sh *shard) handleStoreError(err error) error {
	if sh.hold.Err() != nil {
		sh.close("lost")
	}
	switch {
	case sh.ctx.Err() != nil, problem.Is(err, problem.Fenced), problem.Is(err, problem.NotOwner):
		return notOwner(sh.id)
	case problem.Is(err, problem.Full):
		return err
	default:
		return &problem.Error{
			Kind: problem.Unavailable, Msg: "the message store does not answer; try again", RetryAfter: time.Second, Cause: err,
		}
	}
}

// notOwnerIfClosed is NotOwner in place of an error that the loss of the shard may have
// caused: the next owner can do better.
func (sh *shard) notOwnerIfClosed(err error) error {
	if sh.ctx.Err() != nil && problem.Is(err, problem.Unavailable) {
		return notOwner(sh.id)
	}
	return err
}

// stopAccepting begins a hand-over: no request is taken any more.
func (sh *shard) stopAccepting() {
	sh.mu.Lock()
	sh.closing = true
	sh.pipeline.stopShard(sh)
	sh.mu.Unlock()
	if c := sh.s.peers.Load(); c != nil {
		c.recordReleased(sh.id, sh.token)
	}
}

// waitDrained waits for the turns under way; false when ctx ended first.
func (sh *shard) waitDrained(ctx context.Context) bool {
	select {
	case <-sh.drained:
		return true
	case <-ctx.Done():
		return false
	}
}

// close leaves the shard. It may be called again, and by anybody.
func (sh *shard) close(reason string) {
	sh.mu.Lock()
	if sh.closed {
		sh.mu.Unlock()
		return
	}
	sh.closed, sh.closing = true, true
	sh.pipeline.stopShard(sh)
	sh.s.open.Add(-int64(len(sh.channels)))
	sh.channels = map[topology.ChannelRef]*openChannel{}
	sh.mu.Unlock()
	sh.s.held[sh.id].CompareAndSwap(sh, nil)
	sh.cancel()
	sh.hold.Drop()
	if c := sh.s.peers.Load(); c != nil && !sh.s.crashed.Load() {
		c.recordReleased(sh.id, sh.token)
	}
	sh.s.log.Debug("left a shard", "shard", sh.id, "token", sh.token, "why", reason)
	sh.s.ownershipChanged.fire()
	sh.s.lagReduced.fire()
	sh.s.Wake()
}
