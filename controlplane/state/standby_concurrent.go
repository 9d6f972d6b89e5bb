package state

import (
	"strings"

	"parley/internal/problem"
	"parley/migration"
)

// Concurrent returns the variant of an entry type that also applies while a move or a restore copies the workspace. It exists
// for the types in concurrentAppliers. 0.3.0 lacks them all.
func Concurrent(t Type) Type { return t + concurrentSuffix }

const concurrentSuffix = "_concurrent"

// IsConcurrent reports whether t is a result of Concurrent.
func (t Type) IsConcurrent() bool { return strings.HasSuffix(string(t), concurrentSuffix) }

func concurrentAppliers() map[Type]applier {
	all := map[Type]applier{
		Concurrent(NameStandby):    withBody(nameStandbyConcurrently),
		Concurrent(DefaultStandby): withBody(defaultStandbyConcurrently),
	}
	for t, do := range map[Type]func(*State, stepContext) bool{
		AttachStandby: attachStep, ReplaceStandby: replaceStep, ReuseCopy: reuseStep, RewindStandby: rewindStep, DetachStandby: detachStep,
	} {
		all[Concurrent(t)] = withSteps(func(s *State, c stepContext) bool {
			c.concurrent = true
			return do(s, c)
		})
	}
	return all
}

func nameStandbyConcurrently(s *State, index uint64, at int64, b SetStandbyBody) (string, error) {
	for i := range b.Changes {
		b.Changes[i].concurrent = true
	}
	return nameStandby(s, index, at, b)
}

// mayAttach reports whether an entry may change w's standby, and put the new one in cell.
func (s *State) mayAttach(w Workspace, cell string, concurrent bool) bool {
	if concurrent {
		return w.State == WorkspaceActive && s.CheckOperations(w, cell) == nil
	}
	return s.CanAttach(w)
}

// CheckOperations returns an error that names the move or restore which keeps w from getting a new standby in a cell. If cell
// is empty, it names only one that excludes every cell.
func (s *State) CheckOperations(w Workspace, cell string) error {
	if r, ok := s.RunningRestore(w.ID); ok && r.Cell == cell {
		return s.checkNotRestoring(w.ID)
	}
	switch m, moved := s.MoveOf(w.ID); {
	case !moved || m.Over():
		return nil
	case m.Phase != migration.Copying:
		return problem.New(problem.Conflict, "move %d of workspace %s to cell %s is in its cutover; see: parley migration watch %[1]d",
			m.Number, w.Slug, m.To)
	case m.Swap:
		return problem.New(problem.Conflict, "move %d swaps workspace %s with its standby in cell %s; "+
			"wait for the move or run: parley migration cancel %[1]d", m.Number, w.Slug, m.To)
	case m.To == cell:
		return problem.New(problem.Conflict, "move %d is copying workspace %s to cell %s; "+
			"wait for the move or run: parley migration cancel %[1]d", m.Number, w.Slug, m.To)
	default:
		return nil
	}
}

// OperationTarget returns the cell into which a move or a restore is copying a workspace, or "". It omits the cells of the
// primary and the standby.
func (s *State) OperationTarget(w Workspace) string {
	if r, ok := s.RunningRestore(w.ID); ok && r.Cell != w.Cell {
		return r.Cell
	}
	if m, _ := s.MoveOf(w.ID); m.Undecided() && !m.Swap {
		return m.To
	}
	return ""
}

// replacesDuringMove reports whether a moving workspace has a replacement, which 0.3.0 would not drop at cutover.
func (s *State) replacesDuringMove() bool {
	for id := range s.activeMoves {
		if m, _ := s.MoveOf(id); m.Undecided() && s.Replication[id].Replacement.Cell != "" {
			return true
		}
	}
	return false
}
