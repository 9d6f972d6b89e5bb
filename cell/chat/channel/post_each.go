package channel

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
)

// stallInterval is how often a group doubles the goroutines that check its posts, as long as some have not started. A check
// that misses a cache waits for a store, and must not hold up the other posts.
const stallInterval = 2 * time.Millisecond

// IndexedResult is the result of the post at an index.
type IndexedResult struct {
	PostResult

	Index int
}

// PostEach implements Servers.
func (c *Cluster) PostEach(ctx context.Context, ps []Post, report func([]IndexedResult)) {
	g := &postGroup{
		cluster: c, posts: ps, attempts: make([]firstAttempt, len(ps)),
		attempted: make(chan int, len(ps)), retried: make(chan IndexedResult, len(ps)), ready: make([]IndexedResult, 0, len(ps)),
	}
	flush := func() {
		if len(g.ready) > 0 {
			report(g.ready)
			g.ready = g.ready[:0]
		}
	}
	g.runFirstAttempts(ctx, flush)
	for flush(); g.retries > 0; flush() {
		g.addRetried(<-g.retried)
	}
}

// postGroup is the state of a call to PostEach. One goroutine checks and queues the posts in turn, and the caller's collects
// the results. A post gets a goroutine of its own only for a retry.
type postGroup struct {
	cluster  *Cluster
	posts    []Post
	attempts []firstAttempt

	claimed   atomic.Int64 // the number of posts that the checkers have taken; may exceed len(posts)
	checkers  sync.WaitGroup
	attempted chan int // receives the index of each first attempt that has ended
	retried   chan IndexedResult

	// Only the caller's goroutine uses these.
	ended   int // first attempts
	retries int // in progress
	ready   []IndexedResult
}

// firstAttempt is a post's request to the server that owned its shard when the group began.
type firstAttempt struct {
	PostResult

	server *Server  // nil if the owner is unknown or in another process
	queued *request // has the result, if the post reached the commit queue
	ended  bool
}

// runFirstAttempts calls flush whenever results may be ready. It gives up the remaining attempts when a shard changes its
// owner, because the previous owner may be hung.
func (g *postGroup) runFirstAttempts(ctx context.Context, flush func()) {
	ownersChanged := g.cluster.changed.next()
	checkCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	checkers := 1
	g.addCheckers(checkCtx, checkers)
	stall := time.NewTimer(stallInterval)
	defer stall.Stop()
	for ; g.ended < len(g.posts); flush() {
		select {
		case i := <-g.attempted:
			g.finish(ctx, i, false)
			g.finishEnded(ctx, false)
		case r := <-g.retried:
			g.addRetried(r)
		case <-stall.C:
			if g.addCheckers(checkCtx, checkers) {
				checkers *= 2
				stall.Reset(stallInterval)
			}
		case <-ownersChanged:
			cancel()
			g.interrupt(ctx, checkCtx)
		case <-ctx.Done():
			cancel()
			g.interrupt(ctx, checkCtx)
		}
	}
}

// addCheckers starts up to n goroutines for the posts that none has taken, and reports whether there were any.
func (g *postGroup) addCheckers(ctx context.Context, n int) bool {
	n = min(n, len(g.posts)-int(g.claimed.Load()))
	for range n {
		g.checkers.Go(func() {
			for i := int(g.claimed.Add(1)) - 1; i < len(g.posts); i = int(g.claimed.Add(1)) - 1 {
				if !g.queue(ctx, i) {
					g.attempted <- i
				}
			}
		})
	}
	return n > 0
}

// queue checks a post and queues it for a commit. It returns false if the attempt has already ended.
func (g *postGroup) queue(ctx context.Context, i int) bool {
	a := &g.attempts[i]
	owner, _ := g.cluster.owner(g.posts[i].Channel.Shard())
	if a.server, _ = owner.(*Server); a.server == nil {
		return false
	}
	a.server.deps.Pacer.Begin()
	op, err := a.server.preparePost(ctx, g.posts[i])
	if a.Err = err; err != nil {
		return false
	}
	defer op.release()
	if op.isDuplicate {
		a.Change, a.Err = op.checkDuplicate(*op.lookup.change)
		return false
	}
	a.queued = &request{
		channel: op.channel, shutCount: op.shutCount, weight: 1, bytes: op.bytes(), stage: op.stage, done: g.attempted, index: i,
	}
	if err := op.channel.sh.queue(ctx, a.queued); err != nil {
		a.queued, a.Err = nil, err
		return false
	}
	return true
}

// interrupt ends all first attempts once checkCtx is done.
func (g *postGroup) interrupt(ctx, checkCtx context.Context) {
	g.checkers.Wait()
	g.finishEnded(ctx, true)
	for i := range g.attempts {
		if a := &g.attempts[i]; !a.ended {
			a.Err = a.queued.abandon(checkCtx)
			a.queued.end()
			a.queued = nil
			g.finish(ctx, i, true)
		}
	}
}

func (g *postGroup) finishEnded(ctx context.Context, interrupted bool) {
	for len(g.attempted) > 0 {
		g.finish(ctx, <-g.attempted, interrupted)
	}
}

// finish adds the result of a first attempt to g.ready, or starts a retry where callOwner would make one.
func (g *postGroup) finish(ctx context.Context, i int, interrupted bool) {
	a := &g.attempts[i]
	a.ended = true
	g.ended++
	if r := a.queued; r != nil {
		r.end()
		a.Change, a.Err = r.result.change, r.result.err
	}
	if a.server == nil || errors.Is(a.Err, errReadmit) {
		g.retry(ctx, i, nil)
		return
	}
	a.server.countError(a.Err)
	switch kind := problem.KindOf(a.Err); {
	case a.Err == nil:
		g.ready = append(g.ready, IndexedResult{a.PostResult, i})
	case kind == problem.NotOwner, kind == problem.Fenced:
		g.retry(ctx, i, nil)
	case ctx.Err() == nil && kind == problem.Unknown:
		g.retry(ctx, i, a.Err)
	case ctx.Err() == nil && interrupted:
		g.retry(ctx, i, nil)
	default:
		g.ready = append(g.ready, IndexedResult{a.PostResult, i})
	}
}

// retry sends a post as Cluster.Post does. unknown is the error of the first attempt if its outcome is unknown.
func (g *postGroup) retry(ctx context.Context, i int, unknown error) {
	g.retries++
	go func() {
		p := g.posts[i]
		done, err := retryOwner(ctx, g.cluster, p.Channel, true, unknown, func(ctx context.Context, s Peer) (change.Change, error) {
			return s.Post(ctx, p)
		})
		g.retried <- IndexedResult{PostResult{done, err}, i}
	}()
}

func (g *postGroup) addRetried(r IndexedResult) {
	g.retries--
	g.ready = append(g.ready, r)
}
