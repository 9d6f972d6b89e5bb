package gateway

import (
	"context"
	"errors"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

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
	return w, nil
}

// waitForCutover waits until the workspace's move is committed or aborted. It then returns cause so
// that the caller retries. If the wait fails, it returns that error instead.
func (s *session) waitForCutover(cause error) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if _, err := s.g.deps.Directory.Settled(ctx, s.open.Workspace); err != nil {
		return err
	}
	return cause
}

// servedAfterCutover waits until any cutover is committed or aborted, and reports whether this cell
// still serves the session's workspace.
func (s *session) servedAfterCutover(ctx context.Context) bool {
	w, err := s.g.deps.Directory.Settled(ctx, s.open.Workspace)
	return err == nil && w.Serves(s.open.Epoch) && w.Place() == s.place
}

// stillServes reports whether this cell still serves the workspace, waiting for any cutover to
// finish. Callers use it to validate a read or write that has just completed. For example, a read
// position may have been written after the target cell copied the read positions.
func (g *Gateway) stillServes(ctx context.Context, p topology.Place) (bool, error) {
	w, err := g.deps.Directory.Serving(ctx, p.Workspace)
	if err == nil && !w.Open() {
		w, err = g.deps.Directory.Settled(ctx, p.Workspace)
	}
	return w.Open() && w.Place() == p, err
}

// ownerOf returns the cell that owns the workspace according to its directory row.
func (g *Gateway) ownerOf(w directory.Workspace) topology.CellID {
	if w.Owner != "" {
		return w.Owner
	}
	return g.cfg.Cell
}

// hasLeft reports whether another cell serves the workspace. The source of a swap is its standby.
func hasLeft(w directory.Workspace) bool { return w.State == directory.StateMoved || w.IsStandby() }

// announceMove notifies the edges if the workspace has moved, or is about to move, to another cell.
func (g *Gateway) announceMove(ctx context.Context, ws topology.WorkspaceID) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	w, err := g.deps.Directory.Workspace(ctx, ws)
	if err != nil || !hasLeft(w) && w.State != directory.StateClosing {
		return
	}
	for _, p := range g.peers.all() {
		s := p.newestSession(ws)
		switch {
		case s == nil:
		case w.State == directory.StateClosing:
			p.sendMoving(frame.Moving{Workspace: ws, Cell: w.Reader})
		default:
			p.sendMoved(s, frame.Moved{Workspace: ws, Epoch: w.Epoch, Cell: w.Owner})
		}
	}
}

// announceAllMoves announces every moved workspace that still has sessions on this gateway, in case
// a router notice was lost.
func (g *Gateway) announceAllMoves(ctx context.Context) {
	all := map[topology.WorkspaceID]struct{}{}
	for _, u := range g.users.all() {
		all[u.key.Workspace] = struct{}{}
	}
	for ws := range all {
		if w, err := g.deps.Directory.Serving(ctx, ws); err == nil && hasLeft(w) {
			g.announceMove(ctx, ws)
		}
	}
}

// newestSession returns the workspace's most recently opened session on this link, or nil.
func (p *peer) newestSession(ws topology.WorkspaceID) (newest *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sessions {
		if s.open.Workspace == ws && (newest == nil || s.number > newest.number) {
			newest = s
		}
	}
	return newest
}
