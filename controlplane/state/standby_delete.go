package state

import (
	"cmp"
	"slices"

	"parley/internal/problem"
	"parley/migration"
)

// dropCopies schedules the deletion of the standby and the retained copies of w, which is being
// deleted.
func (s *State) dropCopies(w Workspace, index uint64, at int64) {
	r, ok := s.Replication[w.ID]
	if !ok {
		return
	}
	s.detach(&r, w, index, at)
	r.Former = slices.Clone(r.Former)
	for i := range r.Former {
		r.Former[i].Retained, r.Former[i].Told = false, false
	}
	r.Policy, r.Version, r.Promoted = StandbyPolicy{}, index, false
	s.putReplication(w.ID, r, at)
}

// forgetCopiesIn removes the standbys and former copies in a lost cell from the records. A policy
// that names the cell stays, so that a cell with the same name gets the standby again.
func (s *State) forgetCopiesIn(cell string, index uint64, at int64) {
	for id, r := range s.Replication {
		switch w := s.Workspaces[id]; cell {
		case r.Replacement.Cell:
			s.dropReplacement(&r, w, index, at)
		case r.Standby.Cell:
			s.makeFormer(&r, &r.Standby, w, index, at)
			s.useReplacement(&r, w, index, at)
		}
		if _, ok := r.FormerIn(cell); ok {
			r.removeFormer(cell)
			s.putReplication(id, r, at)
		}
	}
}

// checkNoStandbyElsewhere refuses the removal of a lost cell whose workspaces can still fail over.
func (s *State) checkNoStandbyElsewhere(cell string) error {
	slugs := slugsOf(s.replicated(func(w Workspace, r Replication) bool { return w.Cell == cell && r.Standby.Cell != "" }))
	if len(slugs) == 0 {
		return nil
	}
	if s.Reconciling() {
		return ErrSurvivesLoss(cell, slugs)
	}
	return problem.New(problem.Conflict, "cell %s has %s with a standby in another cell; first run: parley cell failover %s (to give up a standby instead: parley workspace update %s --standby none)",
		cell, formatNames("workspace", slugs), cell, slugs[0])
}

// ErrSurvivesLoss returns the error for removing a cell, during a reconciliation, whose workspaces have
// a standby or a newer primary in another cell.
func ErrSurvivesLoss(cell string, slugs []string) error {
	return problem.New(problem.Conflict, "removing cell %s would delete %s, of which another cell has a copy; first run: parley raft reconcile --lost %s, then: parley cell failover %s --force",
		cell, formatNames("workspace", slugs), cell, cell)
}

// formerCopiesOf returns the former copies of w. No move made them, so their move number is 0.
func (s *State) formerCopiesOf(w Workspace) (copies []Copy) {
	for _, f := range s.Replication[w.ID].Former {
		copies = append(copies, Copy{Cell: f.Cell, Move: migration.Move{Workspace: w.ID, Slug: w.Slug}})
	}
	return copies
}

// copiesInUse is the part of cellInUse for standbys and former copies.
func (s *State) copiesInUse(cell string) error {
	named := s.replicated(func(_ Workspace, r Replication) bool { return r.HasStandbyIn(cell) || r.Policy.Cell == cell })
	if slugs := slugsOf(named); len(slugs) > 0 {
		return problem.New(problem.Conflict, "cell %s is the standby cell of %s; first choose another: parley workspace update %s --standby auto", cell, formatNames("workspace", slugs), slugs[0])
	}
	first := ""
	for id, r := range s.Replication {
		if _, ok := r.FormerIn(cell); ok && (first == "" || id < first) {
			first = id
		}
	}
	return s.CheckNoFormerCopy(Workspace{ID: first, Slug: cmp.Or(s.Workspaces[first].Slug, s.Deleted[first].Slug)}, cell)
}

// checkStandbyUpdate verifies that the standby's cell satisfies the constraints that changed from old
// to w.
func (s *State) checkStandbyUpdate(old, w Workspace) error {
	r := s.Replication[w.ID]
	for _, cell := range append(r.StandbyCells(), r.Policy.Cell) {
		c, ok := s.Cells[cell]
		if ok && !slices.Equal(w.Residency, old.Residency) && len(w.Residency) > 0 && !slices.Contains(w.Residency, c.Region) {
			return problem.New(problem.Conflict, "the standby of workspace %s is in region %s, which the new residency excludes; first choose another cell or none: parley workspace update %s --standby CELL",
				w.Slug, c.Region, w.Slug)
		}
	}
	if w.AntiAffinity != "" && w.AntiAffinity != old.AntiAffinity && slices.Contains(s.groups[r.Standby.Cell], w.AntiAffinity) {
		return problem.New(problem.Conflict, "cell %s, which has the standby, has another workspace of anti-affinity group %q; move one of them first", r.Standby.Cell, w.AntiAffinity)
	}
	return nil
}
