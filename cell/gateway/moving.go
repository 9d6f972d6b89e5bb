package gateway

import (
	"context"
	"errors"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// currentChecker is the part of a Directory that checks the read lease.
type currentChecker interface {
	CheckCurrent(w directory.Workspace) error
}

// errCutoverPending means that the session's workspace is moving to or from this cell and the
// outcome is not known yet.
var errCutoverPending = errors.New("the workspace is moving between cells and cutover has not finished")

func errMoved() error {
	return problem.New(problem.Moved, "this cell does not serve the workspace at that epoch")
}

// servedWorkspace returns the session's workspace if this cell serves it at the session's epoch.
func (s *session) servedWorkspace(ctx context.Context, read func(context.Context, topology.WorkspaceID) (directory.Workspace, error)) (directory.Workspace, error) {
	w, err := read(ctx, s.open.Workspace)
	switch {
	case problem.Is(err, problem.NotFound):
		return w, errMoved()
	case err != nil:
		return w, err
	case w.MayServe(s.open.Epoch):
		return w, errCutoverPending
	case !w.Serves(s.open.Epoch):
		return w, errMoved()
	}
	return w, s.deps.dir.CheckCurrent(w)
}

// waitForCutover waits until the workspace's move is committed or aborted. It then returns cause so
// that the caller retries. If the wait fails, it returns that error instead.
func (s *session) waitForCutover(cause error) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if _, err := s.deps.dir.Settled(ctx, s.open.Workspace); err != nil {
		return err
	}
	return cause
}

// servedAfterCutover waits until any cutover is committed or aborted, and reports whether this cell
// still serves the session's workspace.
func (s *session) servedAfterCutover(ctx context.Context) bool {
	w, err := s.deps.dir.Settled(ctx, s.open.Workspace)
	return err == nil && w.Serves(s.open.Epoch) && w.Place() == s.place
}

// stillServes reports whether this cell still serves the workspace, waiting for any cutover to
// finish. Callers use it to validate a read or write that has just completed. For example, a read
// position may have been written after the target cell copied the read positions.
func stillServes(ctx context.Context, dir Directory, p topology.Place) (bool, error) {
	w, err := dir.Serving(ctx, p.Workspace)
	if err == nil && !w.Open() {
		w, err = dir.Settled(ctx, p.Workspace)
	}
	return w.Open() && w.Place() == p, err
}
