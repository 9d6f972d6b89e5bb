package state

import (
	"cmp"
	"slices"

	"parley/internal/wire/cellapi"
)

// Entry types for former copies. All but NameStandby take a StepsBody.
const (
	// ReuseCopy makes the former copy in Step.Cell the standby, or the replacement of a ready one.
	ReuseCopy Type = "standby.reuse_copy"
	// RewindStandby is ReuseCopy for a copy of an earlier epoch, while the primary waits for no standby.
	RewindStandby Type = "standby.rewind"
	// RetainCopy keeps the former copy in Step.Cell for the operator, because it has changes that the primary has lost.
	RetainCopy Type = "standby.retain_copy"
	// DetachStandby turns the newest standby, which cannot catch up, into a former copy.
	DetachStandby Type = "standby.detach"
	// NameStandby is like ChangeStandby, but leaves a cell that has a former copy to the leader.
	NameStandby Type = "standby.name"
)

// HasData reports whether a former copy is more than the unfinished copy of a move.
func (f FormerCopy) HasData() bool { return f.Generation != 0 || f.Until != 0 }

// MayDelete is the condition for deleting any copy that an operator has not discarded. The primary and a ready standby
// must have passed a scrub that could repair them from this copy, and the primary must have been compared with it.
// A damaged cell may be unreadable, so a scrub of the primary's whole cell replaces the comparison.
func (s *State) MayDelete(workspace, cell string) bool {
	w, r := s.Workspaces[workspace], s.Replication[workspace]
	own, survivor := s.ScrubOf(cell), s.ScrubOf(w.Cell)
	result := s.FormerResults(workspace)[cell]
	compared := result.Whole
	if own.Damage != "" {
		compared = survivor.BeganIndex > own.DamagedIndex
	}
	findings := result.Lost + result.Differs + survivor.Damage + s.DisputeOf(workspace).Text + s.LostFilesOf(workspace)
	return compared && findings == "" && s.VerificationOf(workspace, w.Cell).Passed() &&
		(!r.Standby.Ready() || r.Standby.Cell == cell || s.ComparisonOf(workspace).Passed())
}

// FormerResults returns the comparisons of a workspace's former copies with its current primary, by cell.
func (s *State) FormerResults(workspace string) map[string]cellapi.FormerResult {
	out := map[string]cellapi.FormerResult{}
	for _, result := range s.Verifications[workspace].Former {
		if s.isCurrent(workspace, result) {
			out[string(result.Cell)] = result
		}
	}
	return out
}

func (s *State) isCurrent(workspace string, result cellapi.FormerResult) bool {
	f, ok := s.Replication[workspace].FormerIn(string(result.Cell))
	return ok && !f.Retained && f.Version == result.Version && uint64(result.Epoch) == s.Workspaces[workspace].Epoch
}

// CanRewind reports whether the former copy in a cell may become w's standby, unless a move or restore prevents that.
func (s *State) CanRewind(w Workspace, cell string) bool {
	r := s.Replication[w.ID]
	f, _ := r.FormerIn(cell)
	if f.Generation == 0 || f.Retained || f.Discarded() {
		return false
	}
	there := w
	there.Cell, there.Pin = cell, "" // a pin applies only to the primary
	return r.Policy.Allows(cell) && !r.Opening() && cmp.Or(s.checkStandbyConstraints(w, cell), s.checkPlacement(there)) == nil
}

func rewindStep(s *State, c stepContext) bool {
	f, _ := c.r.FormerIn(c.Cell)
	return f.Epoch < c.w.Epoch && !c.r.Standby.Waits() && c.r.Standby.Rewound == 0 && reuseStep(s, c)
}

func reuseStep(s *State, c stepContext) bool {
	if !s.canStep(c) || !s.CanRewind(c.w, c.Cell) {
		return false
	}
	f, _ := c.r.FormerIn(c.Cell)
	if c.r.Standby.Ready() {
		s.attachReplacement(c.r, c.w, c.Cell, c.index, c.at)
	} else {
		s.attach(c.r, c.w, c.Cell, c.index, c.at)
	}
	b := c.r.newest()
	b.Generation, b.Rewound, b.Reused = f.Generation, max(f.Until, 1), true
	return true
}

func retainStep(_ *State, c stepContext) bool {
	f, ok := c.r.FormerIn(c.Cell)
	if !ok || f.Retained || c.Version != c.r.Version {
		return false
	}
	f.Retained, f.Loss, f.Why = true, cellapi.Loss{Cause: cellapi.LossDamage, From: f.Until, Until: c.at}, c.why
	c.r.putFormer(f)
	c.r.Version = c.index
	return true
}

func detachStep(s *State, c stepContext) bool {
	b := c.r.newest()
	if c.Version != c.r.Version || b.Cell == "" || !s.mayAttach(c.w, "", c.concurrent) {
		return false
	}
	b.Diverged = true
	s.makeFormer(c.r, b, c.w, c.index, c.at)
	return true
}

func nameStandby(s *State, index uint64, at int64, b SetStandbyBody) (string, error) {
	for i := range b.Changes {
		b.Changes[i].reuses = true
	}
	return changeStandbyGradually(s, index, at, b)
}

// doubtFormerCopies records that the promoted standby may have lost changes that it had confirmed.
func (r *Replication) doubtFormerCopies() {
	r.Former = slices.Clone(r.Former)
	for i := range r.Former {
		r.Former[i].Doubted = true
	}
}
