package directory

import (
	"context"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// During cutover, the control plane decides within milliseconds which cell serves the workspace.
// Many requests wait for that decision, so they share reads of the row.
const (
	minMovePollInterval = 2 * time.Millisecond // grows after each poll
	maxMovePollInterval = 50 * time.Millisecond
	moveWaitTimeout     = time.Minute
)

// Leaving reports whether another cell may currently be copying the workspace. Only then can it
// change owner within the cache TTL.
func (w Workspace) Leaving() bool { return w.Reading > w.Move || w.State != StateOpen }

// Serving returns the workspace's row for the ownership check between reading data and responding,
// so that a cell that has lost the workspace does not return stale data. The row is read after the
// call begins, unless the workspace cannot have moved since it was cached.
func (c *Cache) Serving(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	w, err := c.Workspace(ctx, ws)
	if err != nil || c.watcher == nil || !w.Leaving() { // without a watcher, all writes go through this cache
		return w, err
	}
	return c.workspaceReads.Do(ctx, ws)
}

// Settled waits until the workspace is no longer closing, fenced or being copied by a move, and
// returns its row.
func (c *Cache) Settled(ctx context.Context, ws topology.WorkspaceID) (Workspace, error) {
	return c.moveWaiters.wait(ctx, ws, c.Directory.Workspace)
}

type readRow = func(context.Context, topology.WorkspaceID) (Workspace, error)

// moveWaiters tracks the workspaces for which callers await the outcome of a move.
type moveWaiters struct {
	mu  sync.Mutex
	all map[topology.WorkspaceID]*moveWait
}

type moveWait struct {
	wake chan struct{}
	done chan struct{} // closed once row and err hold the final read, which ended the wait
	row  Workspace
	err  error
}

func (s *moveWaiters) wait(ctx context.Context, ws topology.WorkspaceID, read readRow) (Workspace, error) {
	s.mu.Lock()
	w := s.all[ws]
	if w == nil {
		if s.all == nil {
			s.all = map[topology.WorkspaceID]*moveWait{}
		}
		w = &moveWait{done: make(chan struct{}), wake: make(chan struct{}, 1)}
		s.all[ws] = w
		go s.poll(context.WithoutCancel(ctx), ws, w, read) // exits within moveWaitTimeout
	}
	s.mu.Unlock()
	select {
	case <-w.done:
		return w.row, w.err
	case <-ctx.Done():
		return Workspace{}, problem.Wrap(ctx.Err(), problem.Unavailable, "the workspace is being moved; try again")
	}
}

// poll reads the row until the move is committed or aborted. It retries after database errors.
func (s *moveWaiters) poll(ctx context.Context, ws topology.WorkspaceID, w *moveWait, read readRow) {
	ctx, cancel := context.WithTimeout(ctx, moveWaitTimeout)
	defer cancel()
	pause := minMovePollInterval
	for {
		w.row, w.err = read(ctx, ws)
		if ctx.Err() != nil || problem.Is(w.err, problem.NotFound) || w.err == nil && w.row.settled() {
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

// changed triggers an immediate poll of a row that this process has written.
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
