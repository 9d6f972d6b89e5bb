package gateway

import (
	"context"
	"errors"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// errCutoverPending is for a session whose workspace is on its way to here, or from here.
var errCutoverPending = errors.New("it is not decided yet which cell has the workspace")

func errMoved() error {
	return problem.New(problem.Moved, "this cell does not serve the workspace at that epoch")
}

// servedWorkspace is the session's workspace, if it is served here at the session's epoch.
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

// waitForCutover waits until it is known which cell has the session's workspace. It gives the
// error back that led here, or why it can't wait.
func (s *session) waitForCutover(cause error) error {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	if _, err := s.g.deps.Directory.Settled(ctx, s.open.Workspace); err != nil {
		return err
	}
	return cause
}

// servedAfterCutover waits until it is decided where the workspace is, and reports whether that is here.
func (s *session) servedAfterCutover(ctx context.Context) bool {
	w, err := s.g.deps.Directory.Settled(ctx, s.open.Workspace)
	return err == nil && w.Serves(s.open.Epoch) && w.Place() == s.place
}

// stillServes reports whether a workspace is still here, so that what was read or written of it until
// now counts: a read mark, for one, may have come after another cell had copied the marks.
// While that is undecided it waits.
func (g *Gateway) stillServes(ctx context.Context, p topology.Place) (bool, error) {
	w, err := g.deps.Directory.Serving(ctx, p.Workspace)
	if err == nil && !w.Open() {
		w, err = g.deps.Directory.Settled(ctx, p.Workspace)
	}
	return w.Open() && w.Place() == p, err
}

// ownerOf is the cell that a workspace's row names.
func (g *Gateway) ownerOf(w directory.Workspace) topology.CellID {
	if w.Owner != "" {
		return w.Owner
	}
	return g.cfg.Cell
}

// announceMove tells all edges that a workspace is in another cell now, or will soon be, if so.
func (g *Gateway) announceMove(ctx context.Context, ws topology.WorkspaceID) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	w, err := g.deps.Directory.Workspace(ctx, ws)
	if err != nil || w.State != directory.StateMoved && w.State != directory.StateClosing {
		return
	}
	for _, p := range g.allPeers() {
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

// announceAllMoves does it for all workspaces that have sessions here: a notice may be lost.
func (g *Gateway) announceAllMoves(ctx context.Context) {
	all := map[topology.WorkspaceID]struct{}{}
	g.mu.Lock()
	for _, us := range g.users {
		for _, u := range us {
			all[u.key.Workspace] = struct{}{}
		}
	}
	g.mu.Unlock()
	for ws := range all {
		if w, err := g.deps.Directory.Serving(ctx, ws); err == nil && w.State == directory.StateMoved {
			g.announceMove(ctx, ws)
		}
	}
}

// newestSession is the session of a workspace that was opened last on the link.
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
