package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// Bodies of the failover entries.
type (
	// FailoverBody is the body of Failover.
	FailoverBody struct {
		From       string   `json:"from"`                 // the primary cell
		To         string   `json:"to"`                   // the standby cell
		Workspaces []string `json:"workspaces,omitempty"` // empty = all of this pair of cells
		Automatic  bool     `json:"automatic,omitempty"`
		Why        string   `json:"why,omitempty"` // the evidence for its event
	}
	// ForceFailoverBody is the body of ForceFailover.
	ForceFailoverBody struct {
		Actor      string   `json:"actor"`
		Workspaces []Forced `json:"workspaces"`
	}
	// Forced names a standby that the proposer has found to be seeded.
	Forced struct {
		ID      string `json:"id"`
		Standby uint64 `json:"standby"`         // its ID
		Epoch   uint64 `json:"epoch"`           // the workspace's epoch at the time
		AsOf    int64  `json:"as_of,omitempty"` // see cellapi.AssignmentState
	}
)

// FailoverCandidates returns the workspaces that a Failover entry would promote now, and those that it
// would skip because their standby is not ready. Both are sorted by slug.
func (s *State) FailoverCandidates(b FailoverBody) (ready, unready []Workspace) {
	named := make(map[string]bool, len(b.Workspaces))
	for _, id := range b.Workspaces {
		named[id] = true
	}
	for _, w := range s.replicated(func(w Workspace, r Replication) bool {
		return w.Cell == b.From && r.Standby.Cell == b.To && b.To != "" && (len(named) == 0 || named[w.ID])
	}) {
		if s.Replication[w.ID].Standby.Ready() || failpoint.Mutant(failpoint.PromoteUnready) {
			ready = append(ready, w)
		} else {
			unready = append(unready, w)
		}
	}
	return ready, unready
}

// failover promotes the standbys that are ready now, whatever they were when it was proposed.
func failover(s *State, index uint64, at int64, b FailoverBody) (string, error) {
	if err := s.CheckReconciled(); err != nil {
		return "", err
	}
	ready, unready := s.FailoverCandidates(b)
	if len(ready) == 0 {
		return "", problem.New(problem.Conflict, "no workspace to fail over from cell %.80s has a ready standby in cell %.80s", b.From, b.To)
	}
	for _, w := range ready {
		s.promote(w, Promotion{Cell: b.To, Generation: s.Replication[w.ID].Standby.Generation}, index, at)
	}
	kind := "manual"
	if b.Automatic {
		kind = "automatic"
	}
	s.recordFailover(b.From, b.To, ready, cmp.Or(b.Why, "it was "+kind), index, at)
	return fmt.Sprintf("%s to %s, %s: promoted %s; %d not ready", b.From, b.To, kind, formatNames("workspace", slugsOf(ready)), len(unready)), nil
}

// forceFailover promotes standbys whatever their status. One that is ready loses nothing.
func forceFailover(s *State, index uint64, at int64, b ForceFailoverBody) (string, error) {
	if err := s.checkForced(b.Workspaces); err != nil {
		return "", err
	}
	slugs, lossy := make([]string, len(b.Workspaces)), 0
	promoted := map[[2]string][]Workspace{} // by the old and the new primary
	for i, f := range b.Workspaces {
		w, standby := s.Workspaces[f.ID], s.Replication[f.ID].Standby
		p := Promotion{Cell: standby.Cell, Generation: standby.Generation}
		if !standby.Ready() {
			p.Loss = cellapi.Loss{Cause: cellapi.LossFailover, From: max(f.AsOf, standby.ReadyUntil), Until: at, Actor: b.Actor}
			lossy++
		}
		s.promote(w, p, index, at)
		slugs[i] = w.Slug
		promoted[[2]string{w.Cell, p.Cell}] = append(promoted[[2]string{w.Cell, p.Cell}], w)
	}
	for _, cells := range slices.SortedFunc(maps.Keys(promoted), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		s.recordFailover(cells[0], cells[1], promoted[cells], b.Actor+" forced it", index, at)
	}
	return fmt.Sprintf("promoted %s; %d may have lost changes", formatNames("workspace", slugs), lossy), nil
}

// ForceCopy is the entry type that promotes a former copy.
const ForceCopy Type = "standby.force_copy"

// ForceCopyBody is the body of ForceCopy. The proposer has found the copy to be complete.
type ForceCopyBody struct {
	Actor      string `json:"actor"`
	ID         string `json:"id"`
	Epoch      uint64 `json:"epoch"` // the workspace's epoch at the time
	Cell       string `json:"cell"`
	Generation uint64 `json:"generation"`
	AsOf       int64  `json:"as_of,omitempty"` // FormerCopy.Until
}

// forceCopy starts a timeline in a former copy. Every other copy may have the lost changes, and is retained.
func forceCopy(s *State, index uint64, at int64, b ForceCopyBody) (string, error) {
	w, ok := s.Workspaces[b.ID]
	if f, _ := s.Replication[b.ID].FormerIn(b.Cell); !ok || w.Epoch != b.Epoch || f.Generation != b.Generation || f.Generation == 0 || f.Discarded() {
		return "", problem.New(problem.Conflict, "the copies of workspace %.80s have changed; list them and try again", cmp.Or(w.Slug, b.ID))
	}
	loss := cellapi.Loss{Cause: cellapi.LossFailover, From: b.AsOf, Until: at, Actor: b.Actor}
	if err := cmp.Or(s.CheckReconciled(), s.checkNotRestoring(w.ID)); err != nil {
		return "", err
	}
	if err := s.Promote(index, at, Promotion{Workspace: w.ID, Cell: b.Cell, Generation: b.Generation, Loss: loss}); err != nil {
		return "", err
	}
	r := s.Replication[w.ID]
	s.recordFailover(w.Cell, b.Cell, []Workspace{w}, b.Actor+" forced it, to a former copy", index, at)
	r.retainAll(loss)
	s.putReplication(w.ID, r, at)
	return fmt.Sprintf("promoted the former copy of %s in %s, which may have lost changes", w.Slug, b.Cell), nil
}

func (s *State) checkForced(all []Forced) error {
	if len(all) == 0 {
		return problem.Field("workspaces", "must name a workspace")
	}
	seen := make(map[string]bool, len(all))
	for _, f := range all {
		w, ok := s.Workspaces[f.ID]
		r := s.Replication[f.ID]
		switch {
		case !ok:
			return problem.New(problem.NotFound, "workspace %q not found", f.ID)
		case seen[f.ID]:
			return problem.Field("workspaces", "names workspace %s twice", w.Slug)
		case r.Standby.Cell == "":
			return problem.New(problem.Conflict, "workspace %s has no standby; restore it from a backup instead", w.Slug)
		case r.Standby.ID != f.Standby || w.Epoch != f.Epoch:
			return problem.New(problem.Conflict, "the primary or the standby of workspace %s has changed; check its status and try again", w.Slug)
		}
		if err := checkTimeline(w, r.Timeline); err != nil {
			return err
		}
		seen[f.ID] = true
	}
	return s.CheckReconciled()
}

func checkTimeline(w Workspace, current uint64) error {
	if current >= uint64(topology.MaxTimeline) {
		return problem.New(problem.Conflict, "workspace %s has reached the limit of %d forced failovers and restores", w.Slug, topology.MaxTimeline)
	}
	return nil
}

// Promotion makes a copy the primary of a workspace.
type Promotion struct {
	Workspace  string
	Cell       string
	Generation uint64 // of the copy in Cell
	// Loss, if set, starts a timeline above the current one and MinTimeline, and retains the old
	// primary's copy.
	Loss        cellapi.Loss
	MinTimeline uint64
}

// Promote ends a restore in the same way as a forced failover. It is for use by appliers, and changes
// nothing if it returns an error. The caller must not hold a slot in p.Cell.
func (s *State) Promote(index uint64, at int64, p Promotion) error {
	w, ok := s.Workspaces[p.Workspace]
	if !ok {
		return problem.New(problem.NotFound, "workspace %q not found", p.Workspace)
	}
	if _, ok := s.Cells[p.Cell]; !ok {
		return problem.New(problem.NotFound, "cell %q not found", p.Cell)
	}
	if err := checkTimeline(w, max(s.Replication[w.ID].Timeline, p.MinTimeline)); err != nil {
		return err
	}
	s.promote(w, p, index, at)
	return nil
}

func (s *State) promote(w Workspace, p Promotion, index uint64, at int64) {
	r := s.Replication[w.ID]
	lossy := p.Loss != cellapi.Loss{}
	old := FormerCopy{Cell: w.Cell, Version: index, Epoch: w.Epoch, Generation: w.Generation, At: at, Until: at}
	if lossy && !failpoint.Mutant(failpoint.DropRetained) {
		old.Retained, old.Loss = true, p.Loss
	}
	if lossy && !failpoint.Mutant(failpoint.KeepTimeline) {
		r.Timeline = max(r.Timeline, r.TimelineFloor, p.MinTimeline) + 1
	}
	if !failpoint.Mutant(failpoint.MoveSurvives) {
		s.endMovesOf(&r, w.ID, old)
	}
	standby := r.Standby.Cell
	s.detach(&r, w, index, at)
	if old.Retained && p.Loss.Cause == cellapi.LossRestore && p.Cell != w.Cell {
		r.retainSurvivors(standby, w.Epoch, p.Loss)
	}
	r.putFormer(old)
	r.removeFormer(p.Cell)
	r.followPrimary(w.Cell, p.Cell)
	r.Version, r.Applied, r.Promoted, r.Loss = index, 0, true, p.Loss
	s.releaseSlot(w.Cell, w.AntiAffinity)
	s.reserveSlot(p.Cell, w.AntiAffinity)
	if p.Cell != w.Cell {
		w.HomeRegion = s.Cells[p.Cell].Region
	}
	w.Cell, w.Epoch, w.Generation, w.Version = p.Cell, max(w.Epoch, r.EpochFloor)+1, p.Generation, index
	if _, pending := s.creating[w.ID]; pending {
		s.creating[w.ID] = w.Cell
	}
	s.Workspaces[w.ID] = w
	s.putReplication(w.ID, r, at)
}

// retainSurvivors retains the copies that may be the newest data left when a restore replaces a lost
// primary: its standby, and a copy that the failover to that primary has not deleted yet.
func (r *Replication) retainSurvivors(standby string, epoch uint64, loss cellapi.Loss) {
	for _, f := range r.Former {
		failedOver := r.Promoted && f.Epoch < epoch && f.Generation != 0 && !f.Retained && !f.Discarded()
		if f.Cell == standby || failedOver {
			f.Retained, f.Loss = true, loss
			r.putFormer(f)
		}
	}
}

// endMovesOf ends the active moves of a workspace whose primary is being replaced, and turns their
// copies into former copies. The source of a committed move is retained if the old primary is, because
// it may have changes that the new primary lacks.
func (s *State) endMovesOf(r *Replication, workspace string, old FormerCopy) {
	for _, n := range s.activeMoves[workspace] {
		m := s.Moves[n]
		f := FormerCopy{Cell: m.To, Version: old.Version, Epoch: m.Epoch, At: old.At}
		if m.Phase == migration.Committed || m.Phase == migration.Moved {
			f.Cell, f.Retained, f.Loss, f.Until = m.From, old.Retained, old.Loss, m.Switched
		}
		if known, _ := r.FormerIn(f.Cell); !known.Retained {
			r.putFormer(f)
		}
		s.endMove(m, old.At, "the workspace failed over or was restored")
	}
}

// putMove stores a move and maintains the index of active moves.
func (s *State) putMove(m migration.Move) {
	s.Moves[m.Number] = m
	active := s.activeMoves[m.Workspace]
	switch i, listed := slices.BinarySearch(active, m.Number); {
	case listed == m.Active():
	case m.Active():
		s.activeMoves[m.Workspace] = slices.Insert(slices.Clone(active), i, m.Number)
	case len(active) == 1:
		delete(s.activeMoves, m.Workspace)
	default:
		s.activeMoves[m.Workspace] = slices.Delete(slices.Clone(active), i, i+1)
	}
}

// moveAssignment updates the assignment when move m commits. w is the workspace before the commit.
// It returns the generation of the data in the target cell.
func (s *State) moveAssignment(w Workspace, m migration.Move, index uint64, at int64) (generation uint64) {
	generation = m.Number
	r, ok := s.Replication[w.ID]
	if !ok {
		return generation
	}
	r.followPrimary(m.From, m.To)
	// The target of a swap is the standby, so it has the closed directory.
	caughtUp := m.Swap || m.StandbyPassed == r.Version || failpoint.Mutant(failpoint.MoveAheadOfCopy)
	if r.Standby.Waits() && (!r.Standby.Ready() || !caughtUp) {
		r.setStatus(cellapi.StandbyDegraded, fmt.Sprintf("it had not caught up when move %d committed", m.Number), index, at)
	}
	if m.Swap {
		generation = r.Standby.Generation
		r.Standby.Cell, r.Standby.Generation, r.Standby.Rewound = m.From, w.Generation, 0
	}
	if r.Version != 0 {
		r.Version, r.Applied, r.Standby.Applied, r.Promoted, r.Loss = index, 0, 0, false, cellapi.Loss{}
	}
	s.putReplication(w.ID, r, at)
	return generation
}

// checkMoveTarget returns an error unless w may be moved to cell, and reports whether that is a swap
// with its standby.
func (s *State) checkMoveTarget(w Workspace, cell string) (swap bool, err error) {
	r := s.Replication[w.ID]
	if r.Opening() {
		return false, problem.New(problem.Conflict, "cell %s has not yet opened workspace %s after a failover or restore; try again when it has", w.Cell, w.Slug)
	}
	if cell != "" && cell == r.Replacement.Cell {
		return false, problem.New(problem.Unavailable, "the standby of workspace %s in cell %s is being set up; try again", w.Slug, cell)
	}
	if r.Standby.Cell == "" || r.Standby.Cell != cell {
		if err := s.CheckNoFormerCopy(w, cell); err != nil {
			return false, err
		}
		w.Cell = cell
		return false, s.checkPlacement(w)
	}
	switch {
	case w.Pin != "" && w.Pin != cell:
		return false, problem.Field("workspace.pin", "the workspace is pinned to %.80q, not to %q", w.Pin, cell)
	case s.Cells[cell].State != CellActive:
		return false, problem.New(problem.Unavailable, "cell %q is not accepting workspaces; try again", cell)
	case r.Standby.Applied == 0 || r.Standby.Diverged:
		return false, problem.New(problem.Unavailable, "the standby of workspace %s in cell %s is being set up; try again", w.Slug, cell)
	default:
		return true, nil
	}
}
