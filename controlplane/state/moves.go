package state

import (
	"cmp"
	"fmt"
	"maps"

	"parley/internal/collect"
	"parley/internal/problem"
	"parley/migration"
)

// movesKept is the number of completed moves to retain. They are pruned in batches of one tenth.
const movesKept = 10_000

// MoveOf returns the most recent move of a workspace.
func (s *State) MoveOf(workspace string) (migration.Move, bool) {
	m, ok := s.Moves[s.latestMove[workspace]]
	return m, ok
}

// ActiveMovesOf returns the active moves of a workspace, oldest first.
func (s *State) ActiveMovesOf(workspace string) []migration.Move {
	return collect.Map(s.activeMoves[workspace], func(n uint64) migration.Move { return s.Moves[n] })
}

// CanFinalize reports whether the source cell of m retains a copy that an operator may drop. A move back replaces that copy.
func (s *State) CanFinalize(m migration.Move) bool {
	latest, _ := s.MoveOf(m.Workspace)
	returned := s.Workspaces[m.Workspace].Cell == m.From || latest.Undecided() && latest.To == m.From
	return m.Phase == migration.Moved && !m.Drop && !m.Swap && !returned
}

// CanMoveBack reports whether the workspace is still where m has left it, and may return to the source cell.
func (s *State) CanMoveBack(m migration.Move) bool {
	w := s.Workspaces[m.Workspace]
	latest, _ := s.MoveOf(m.Workspace)
	unchanged := w.State == WorkspaceActive && w.Epoch == m.Epoch+1 && latest.Over()
	return (m.Phase == migration.Moved || m.Phase == migration.Finished) && unchanged && w.Pin == "" && s.Cells[m.From].State == CellActive
}

// beginMove starts a move and reserves a slot in the target cell.
func beginMove(s *State, index uint64, at int64, b MoveBody) (string, error) {
	w, ok := s.Workspaces[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "workspace %q not found", b.ID)
	}
	if err := cmp.Or(checkVersion(b.Expected, w.Version), s.checkNotRestoring(w.ID)); err != nil {
		return "", err
	}
	if w.State != WorkspaceActive {
		return "", problem.New(problem.Conflict, "cannot move workspace %s in state %s", w.Slug, w.State)
	}
	if w.Cell == b.To {
		return "", problem.New(problem.Conflict, "workspace %s is already in cell %s", w.Slug, b.To)
	}
	was, waits := s.precopyMove(w.ID)
	if m, ok := s.MoveOf(w.ID); ok && !m.Over() && (!waits || m.To == b.To) {
		return "", problem.New(problem.Conflict, "workspace %s is already being moved to cell %s by move %d", w.Slug, m.To, m.Number)
	}
	swap, err := s.checkMoveTarget(w, b.To)
	if err != nil {
		return "", err
	}
	m := migration.Move{
		Number: index, Workspace: w.ID, Slug: w.Slug, Name: w.Name, From: w.Cell, To: b.To, Epoch: w.Epoch,
		Actor: b.Actor, Phase: migration.Copying, Begun: at, Pace: b.Pace, Swap: swap,
	}
	if region := s.Cells[b.To].Region; region != w.HomeRegion {
		m.Home = region
	}
	if waits {
		if err := s.abortMove(was, at, fmt.Sprintf("move %d to cell %s took its place", index, b.To)); err != nil {
			return "", err
		}
	}
	s.cancelReplacement(w, index, at)
	if b.ByOperator {
		s.changeOrigin(w.ID, func(o *Origin) { o.Primary, o.Standby = "", "" })
	}
	s.pruneMoves()
	s.putMove(m)
	s.latestMove[w.ID] = index
	if !swap {
		s.reserveSlot(m.To, w.AntiAffinity)
	}
	return fmt.Sprintf("%s %s to %s", w.ID, m.From, m.To), nil
}

// precopyMove returns the workspace's move if it is a pre-copy, which waits for an operator before
// cutover.
func (s *State) precopyMove(workspace string) (migration.Move, bool) {
	m, ok := s.MoveOf(workspace)
	return m, ok && m.Ahead()
}

// abortMove aborts m and releases its slot in the target cell.
func (s *State) abortMove(m migration.Move, at int64, reason string) error {
	m, err := m.After(migration.Advance{To: migration.Aborted, Why: reason}, at)
	if err != nil {
		return err
	}
	s.putMove(m)
	s.releaseMoveSlot(m, m.To)
	return nil
}

// releaseMoveSlot releases the slot in the cell that a decided move leaves. A swap leaves none.
func (s *State) releaseMoveSlot(m migration.Move, cell string) {
	if !m.Swap {
		s.releaseSlot(cell, s.Workspaces[m.Workspace].AntiAffinity)
	}
}

// advanceMove records a move's phase change. Committed transfers the workspace to the target cell.
func advanceMove(s *State, index uint64, at int64, a migration.Advance) (string, error) {
	was, ok := s.Moves[a.Number]
	if !ok || was.Workspace != a.Workspace {
		return "", problem.New(problem.NotFound, "move %d of workspace %q not found", a.Number, a.Workspace)
	}
	m, err := was.After(a, at)
	if err != nil {
		return "", err
	}
	s.putMove(m)
	w := s.Workspaces[m.Workspace]
	switch m.Phase { //nolint:exhaustive // other phases do not affect placement
	case migration.Switching:
		s.cancelReplacementAtCutover(w, m, index, at)
	case migration.Aborted:
		s.releaseMoveSlot(m, m.To)
	case migration.Committed:
		s.releaseMoveSlot(m, m.From)
		w.Generation = s.moveAssignment(w, m, index, at)
		w.Cell, w.Epoch, w.Version = m.To, m.Epoch+1, index
		if m.Home != "" {
			w.HomeRegion = m.Home
		}
		if w.Renamed = w.Renamed || w.Name != m.Name; w.Renamed {
			s.creating[w.ID] = w.Cell
		}
		s.Workspaces[w.ID] = w
	}
	return fmt.Sprintf("%s %s to %s: %s", m.Workspace, m.From, m.To, m.Report()), nil
}

// tuneMove changes a move's copy settings.
func tuneMove(s *State, _ uint64, _ int64, t migration.Tune) (string, error) {
	m, ok := s.Moves[t.Number]
	if !ok {
		return "", problem.New(problem.NotFound, "move %d not found", t.Number)
	}
	m, err := m.Tuned(t)
	if err != nil {
		return "", err
	}
	s.Moves[t.Number] = m
	return fmt.Sprintf("%s %s to %s: %s", m.Workspace, m.From, m.To, t), nil
}

// dropMove ends the rollback window, so that the source cell drops its copy now.
func dropMove(s *State, _ uint64, _ int64, a migration.Advance) (string, error) {
	m, ok := s.Moves[a.Number]
	if !ok {
		return "", problem.New(problem.NotFound, "move %d not found", a.Number)
	}
	if m.Phase != migration.Moved {
		return "", problem.New(problem.Conflict, "cannot finalize move %d in phase %s: there is no retained copy to drop", m.Number, m.Phase)
	}
	m.Drop = true
	s.Moves[a.Number] = m
	return fmt.Sprintf("%s %s", m.Workspace, m.From), nil
}

// pruneMoves removes the oldest completed moves once there are too many.
func (s *State) pruneMoves() {
	if len(s.Moves) < movesKept+movesKept/10 {
		return
	}
	for _, m := range Sorted(s.Moves, 0, movesKept/10) {
		if !m.Active() && s.latestMove[m.Workspace] != m.Number {
			delete(s.Moves, m.Number)
		}
	}
	maps.DeleteFunc(s.latestMove, func(ws string, n uint64) bool { _, ok := s.Moves[n]; return !ok })
}
