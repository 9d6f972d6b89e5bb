package state

import (
	"slices"

	"parley/internal/wire/cellapi"
	"parley/migration"
)

// Entry types that change a standby without a period of seeding in which the workspace has none.
const (
	// ChangeStandby is like SetStandby, but a ready standby stays until the new one is ready.
	ChangeStandby Type = "standby.change"
	// ReplaceStandby is AttachStandby with that rule.
	ReplaceStandby Type = "standby.replace"
)

// Newest returns the replacement if there is one, and otherwise the standby.
func (r Replication) Newest() Standby { return *r.newest() }

func (r *Replication) newest() *Standby {
	if r.Replacement.Cell != "" {
		return &r.Replacement
	}
	return &r.Standby
}

// StandbyCells returns the cells of the standby and its replacement, as far as they exist.
func (r Replication) StandbyCells() []string {
	return slices.DeleteFunc([]string{r.Standby.Cell, r.Replacement.Cell}, func(cell string) bool { return cell == "" })
}

// HasStandbyIn reports whether a cell has the standby or its replacement.
func (r Replication) HasStandbyIn(cell string) bool {
	return cell != "" && (r.Standby.Cell == cell || r.Replacement.Cell == cell)
}

// Allows reports whether the policy allows a standby in a cell.
func (p StandbyPolicy) Allows(cell string) bool {
	return p.Mode == StandbyAuto || p.Mode == StandbyNamed && p.Cell == cell
}

func changeStandbyGradually(s *State, index uint64, at int64, b SetStandbyBody) (string, error) {
	for i := range b.Changes {
		b.Changes[i].gradual = true
	}
	return setStandby(s, index, at, b)
}

func replaceStep(s *State, c stepContext) bool {
	if !s.canStep(c) || !c.r.Standby.Ready() || c.Cell == c.r.Standby.Cell || s.CheckStandbyCell(c.w, c.Cell) != nil {
		return false
	}
	s.attachReplacement(c.r, c.w, c.Cell, c.index, c.at)
	return true
}

// canStep reports whether a step may give its workspace a standby in Step.Cell.
func (s *State) canStep(c stepContext) bool {
	return c.Version == c.r.Version && c.r.Policy.Allows(c.Cell) && s.mayAttach(c.w, c.Cell, c.concurrent)
}

func (s *State) attachReplacement(r *Replication, w Workspace, cell string, index uint64, at int64) {
	s.dropReplacement(r, w, index, at)
	r.removeFormer(cell)
	r.Replacement, r.Version = Standby{ID: index, Cell: cell, Generation: index, Status: cellapi.StandbyDegraded, Since: at}, index
	s.reserveSlot(cell, w.AntiAffinity)
}

func (s *State) dropReplacement(r *Replication, w Workspace, index uint64, at int64) {
	s.makeFormer(r, &r.Replacement, w, index, at)
}

// useReplacement makes the replacement, if any, the standby.
func (s *State) useReplacement(r *Replication, w Workspace, index uint64, at int64) {
	if r.Replacement.Cell != "" {
		s.makeFormer(r, &r.Standby, w, index, at)
		r.Standby, r.Replacement = r.Replacement, Standby{}
	}
}

// cancelReplacement drops the replacement of a workspace whose move or cutover begins.
func (s *State) cancelReplacement(w Workspace, index uint64, at int64) {
	if r := s.Replication[w.ID]; r.Replacement.Cell != "" {
		s.dropReplacement(&r, w, index, at)
		s.putReplication(w.ID, r, at)
	}
}

// cancelReplacementAtCutover is like cancelReplacement. The standby stays the same, so its pass for m stays valid.
func (s *State) cancelReplacementAtCutover(w Workspace, m migration.Move, index uint64, at int64) {
	was := s.Replication[w.ID].Version
	if s.cancelReplacement(w, index, at); m.StandbyPassed == was {
		m.StandbyPassed = s.Replication[w.ID].Version
		s.putMove(m)
	}
}
