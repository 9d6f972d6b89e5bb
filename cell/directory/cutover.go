package directory

import (
	"context"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// While a workspace moves, who serves it is decided elsewhere, within milliseconds. Many wait
// for that at once: the row is read for all of them together.
const (
	minMovePollInterval  = 2 * time.Millisecond // at first; each next pause is longer
	maxMovePollInterval  = 50 * time.Millisecond
	coalescedReadTimeout = 5 * time.Second // one read of the row
	moveWaitTimeout      = time.Minute
)

// Leaving reports whether another cell may copy the workspace at the moment: only then can it
// be elsewhere within the time that an answer from memory may be old.
func (w Workspace) Leaving() bool { return w.Reading > w.Move || w.State != StateOpen }

// Serving is the workspace's row for who has read something of it and is about to answer: a
// cell that has lost a workspace must not tell of it what is not true any more. The row is as
// old as the question at most, or the workspace can't have left since.
func (c *Cache) Serving(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	w, err := c.Workspace(ctx, ws)
	if err != nil || c.watcher == nil || !w.Leaving() { // without a watch all changes come through this cache
		return w, err
	}
	return c.workspaceReads.do(ctx, ws, c.Directory.Workspace)
}

// Settled is the workspace's row once it is decided where the workspace is, and whether it
// takes everything there.
func (c *Cache) Settled(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return c.moveWaiters.wait(ctx, ws, c.Directory.Workspace)
}

type readRow = func(context.Context, topology.WorkspaceID) (Workspace, error)

// coalescer joins questions about a workspace: one is answered by a read that begins after it.
type coalescer[V any] struct {
	mu   sync.Mutex
	next map[topology.WorkspaceID]*sharedRead[V] // that has not begun
	busy map[topology.WorkspaceID]bool
}

type sharedRead[V any] struct {
	done chan struct{}
	row  V
	err  error
}

func (l *coalescer[V]) do(ctx context.Context, ws topology.WorkspaceID, read func(context.Context, topology.WorkspaceID) (V, error)) (zero V, _ error) {
	if err := ctx.Err(); err != nil { // else an answer could still win
		return zero, problem.Wrap(err, problem.Unavailable, "the request took too long; try again")
	}
	l.mu.Lock()
	n := l.next[ws]
	if n == nil {
		if l.next == nil {
			l.next, l.busy = map[topology.WorkspaceID]*sharedRead[V]{}, map[topology.WorkspaceID]bool{}
		}
		n = &sharedRead[V]{done: make(chan struct{})}
		l.next[ws] = n
		if !l.busy[ws] {
			l.busy[ws] = true
			go l.readLoop(context.WithoutCancel(ctx), ws, read) // ends with the last question, within lookMax
		}
	}
	l.mu.Unlock()
	select {
	case <-n.done:
		return n.row, n.err
	case <-ctx.Done():
		return zero, problem.Wrap(ctx.Err(), problem.Unavailable, "the request took too long; try again")
	}
}

func (l *coalescer[V]) readLoop(ctx context.Context, ws topology.WorkspaceID, read func(context.Context, topology.WorkspaceID) (V, error)) {
	for {
		l.mu.Lock()
		n := l.next[ws]
		delete(l.next, ws)
		if n == nil {
			delete(l.busy, ws)
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		readCtx, cancel := context.WithTimeout(ctx, coalescedReadTimeout)
		n.row, n.err = read(readCtx, ws)
		cancel()
		close(n.done)
	}
}

// moveWaiters is the workspaces that somebody waits for.
type moveWaiters struct {
	mu  sync.Mutex
	all map[topology.WorkspaceID]*moveWait
}

type moveWait struct {
	sharedRead[Workspace] // of the row that ended it
	wake                  chan struct{}
}

func (s *moveWaiters) wait(ctx context.Context, ws topology.WorkspaceID, read readRow) (Workspace, error) {
	s.mu.Lock()
	w := s.all[ws]
	if w == nil {
		if s.all == nil {
			s.all = map[topology.WorkspaceID]*moveWait{}
		}
		w = &moveWait{sharedRead: sharedRead[Workspace]{done: make(chan struct{})}, wake: make(chan struct{}, 1)}
		s.all[ws] = w
		go s.poll(context.WithoutCancel(ctx), ws, w, read) // ends within settleMax
	}
	s.mu.Unlock()
	select {
	case <-w.done:
		return w.row, w.err
	case <-ctx.Done():
		return Workspace{}, problem.Wrap(ctx.Err(), problem.Unavailable, "the workspace is being moved; try again")
	}
}

// poll reads a row until it is settled. An engine that does not answer is asked again.
func (s *moveWaiters) poll(ctx context.Context, ws topology.WorkspaceID, w *moveWait, read readRow) {
	ctx, cancel := context.WithTimeout(ctx, moveWaitTimeout)
	defer cancel()
	pause := minMovePollInterval
	for {
		w.row, w.err = read(ctx, ws)
		if ctx.Err() != nil || problem.Is(w.err, problem.NotFound) || w.err == nil && !w.row.Undecided() {
			break
		}
		t := time.NewTimer(pause)
		select {
		case <-w.wake:
		case <-t.C:
		case <-ctx.Done():
		}
		t.Stop()
		pause = min(pause+pause/4+time.Millisecond/4, maxMovePollInterval)
	}
	s.mu.Lock()
	delete(s.all, ws)
	s.mu.Unlock()
	close(w.done)
}

// changed has a row read at once that this process has changed.
func (s *moveWaiters) changed(ws topology.WorkspaceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.all[ws]; w != nil {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}
