package state

import (
	"cmp"
	"fmt"
	"time"

	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// Entry types that an operator causes. Each applies to all of its workspaces or is rejected.
const (
	SetStandby    Type = "standby.set"
	Failover      Type = "standby.failover" // also proposed by the leader
	ForceFailover Type = "standby.force_failover"
	DiscardCopy   Type = "standby.discard_copy"
)

// Entry types that the leader proposes. Their body is a StepsBody. They skip the workspaces that have
// changed since the leader planned the step, and are rejected if that leaves none.
const (
	AttachStandby   Type = "standby.attach"
	StandbyJoining  Type = "standby.joining"
	StandbyReady    Type = "standby.ready"
	StandbyDegraded Type = "standby.degraded"
	CellTold        Type = "standby.told" // a cell has stored the current assignment
)

func standbyAppliers() map[Type]applier {
	return map[Type]applier{
		SetStandby: withBody(setStandby), Failover: withBody(failover), ForceFailover: withBody(forceFailover), DiscardCopy: withBody(discardCopy),
		AttachStandby: withSteps(attachStep), CellTold: withSteps(toldStep),
		StandbyJoining: withSteps(joiningStep), StandbyReady: withSteps(readyStep), StandbyDegraded: withSteps(degradedStep),
		StandbyAhead: withSteps(aheadStep), CellRolledBack: withBody(cellRolledBack),
		ChangeStandby: withBody(changeStandbyGradually), ReplaceStandby: withSteps(replaceStep), RewindStandby: withSteps(rewindStep),
		ReuseCopy: withSteps(reuseStep), RetainCopy: withSteps(retainStep), DetachStandby: withSteps(detachStep), NameStandby: withBody(nameStandby),
		ForceCopy: withBody(forceCopy), RebuildCell: onceReconciled(withBody(rebuildCell)), SkipEpochs: withBody(skipEpochs),
		RepeatDeletion: onceReconciled(withBody(repeatDeletion)),
	}
}

// Bodies of the entries for standbys. They name workspaces by ID.
type (
	// SetStandbyBody is the body of SetStandby.
	SetStandbyBody struct {
		Changes []StandbyChange `json:"changes"`
	}
	// StandbyChange sets one workspace's policy.
	StandbyChange struct {
		ID       string        `json:"id"`
		Expected uint64        `json:"expected,omitempty"` // version of the workspace; 0 = any
		Policy   StandbyPolicy `json:"policy"`
		Cell     string        `json:"cell,omitempty"` // for StandbyAuto: where to put the standby now
		// ByOperator means that the standby does not return after a drain.
		ByOperator bool `json:"by_operator,omitempty"`

		gradual bool // a ready standby stays until the new one is ready
		reuses  bool // the leader attaches a standby in a cell that has a former copy
		// concurrent allows the change during a restore, and attaches the standby during a move or restore.
		concurrent bool
	}
	// DiscardBody is the body of DiscardCopy.
	DiscardBody struct {
		Workspaces []string `json:"workspaces"`
		Cell       string   `json:"cell"`
	}
	// StepsBody is the body of the entries that the leader proposes.
	StepsBody struct {
		Steps []Step `json:"steps"`
		Why   string `json:"why,omitempty"`
	}
	// Step is one workspace's part of a StepsBody.
	Step struct {
		ID       string `json:"id"`
		Version  uint64 `json:"version,omitempty"`  // the assignment that the step was planned for
		Standby  uint64 `json:"standby,omitempty"`  // StandbyDegraded and StandbyAhead check this ID instead of Version
		Cell     string `json:"cell,omitempty"`     // for AttachStandby and CellTold
		Diverged bool   `json:"diverged,omitempty"` // for StandbyDegraded
		Planned  bool   `json:"planned,omitempty"`  // for StandbyDegraded: its machine is stopping, which is no failure
		Empty    bool   `json:"empty,omitempty"`    // for CellTold: the cell has no copy
		// Restarted is for CellTold; see cellapi.AssignmentState.
		Restarted bool `json:"restarted,omitempty"`
	}
)

// setStandby sets policies, and attaches, replaces or removes standbys to match them.
func setStandby(s *State, index uint64, at int64, b SetStandbyBody) (string, error) {
	if len(b.Changes) == 0 {
		return "", problem.Field("changes", "must name a workspace")
	}
	if len(b.Changes) > 1 { // the changes compete for slots, so try them all on a copy first
		trial := s.Clone()
		for _, c := range b.Changes {
			if err := trial.changeStandby(index, at, c); err != nil {
				return "", err
			}
		}
	}
	slugs := make([]string, len(b.Changes))
	for i, c := range b.Changes {
		if err := s.changeStandby(index, at, c); err != nil {
			return "", err
		}
		slugs[i] = s.Workspaces[c.ID].Slug
	}
	if c := b.Changes[0]; len(slugs) == 1 {
		return fmt.Sprintf("%s %s: %s", c.ID, slugs[0], cmp.Or(c.Policy.Cell, string(c.Policy.Mode), "none")), nil
	}
	return formatNames("workspace", slugs), nil
}

func (s *State) changeStandby(index uint64, at int64, c StandbyChange) error {
	w, ok := s.Workspaces[c.ID]
	if !ok {
		return problem.New(problem.NotFound, "workspace %q not found", c.ID)
	}
	if err := checkVersion(c.Expected, w.Version); err != nil {
		return err
	}
	if err := s.checkNotRestoring(w.ID); err != nil && !c.concurrent {
		return err
	}
	if err := s.checkStandbyChange(w, c); err != nil {
		return err
	}
	r := s.Replication[w.ID]
	cell := cmp.Or(c.Policy.Cell, c.Cell)
	switch f, former := r.FormerIn(cell); {
	case c.Policy.Mode == StandbyNone:
		s.detach(&r, w, index, at)
	case cell == "" || cell == r.Replacement.Cell:
	case cell == r.Standby.Cell:
		s.dropReplacement(&r, w, index, at)
	case c.reuses && former && !f.Retained:
	case s.mayAttach(w, cell, c.concurrent):
		if err := s.CheckStandbyCell(w, cell); err != nil {
			return err
		}
		if c.gradual && r.Standby.Ready() {
			s.attachReplacement(&r, w, cell, index, at)
		} else {
			s.overrideStandby(&r, w, cell, index, at)
		}
	}
	if c.ByOperator {
		s.changeOrigin(w.ID, func(o *Origin) { o.Standby = "" })
	}
	r.Policy, w.NoStandby, w.Version = c.Policy, c.Policy.Mode == StandbyNone, index
	s.Workspaces[w.ID] = w
	s.putReplication(w.ID, r, at)
	return nil
}

// overrideStandby attaches the standby that an operator has asked for. The planner must not undo that by reusing the old one.
func (s *State) overrideStandby(r *Replication, w Workspace, cell string, index uint64, at int64) {
	was := r.StandbyCells()
	s.attach(r, w, cell, index, at)
	for _, old := range was {
		if f, ok := r.FormerIn(old); ok {
			f.Rejected = true
			r.putFormer(f)
		}
	}
}

func (s *State) checkStandbyChange(w Workspace, c StandbyChange) error {
	m, _ := s.MoveOf(w.ID)
	switch mode := c.Policy.Mode; {
	case w.State == WorkspaceDeleting:
		return problem.New(problem.Conflict, "workspace %s is being deleted", w.Slug)
	case mode != StandbyNone && mode != StandbyAuto && mode != StandbyNamed, (mode == StandbyNamed) != (c.Policy.Cell != ""):
		return problem.Field("standby", "must be none, auto or a cell")
	case mode == StandbyNone && m.Swap && !m.Over():
		return problem.New(problem.Conflict, "workspace %s is being moved to its standby; wait for the move or run: parley migration cancel %d", w.Slug, m.Number)
	case mode == StandbyNamed:
		return s.checkStandbyConstraints(w, c.Policy.Cell)
	default:
		return nil
	}
}

// attach gives w a new standby in cell, replacing any current one.
func (s *State) attach(r *Replication, w Workspace, cell string, index uint64, at int64) {
	was := r.Standby
	s.detach(r, w, index, at)
	r.Standby = Standby{ID: index, Cell: cell, Generation: index, Status: cellapi.StandbyDegraded, Since: at}
	if r.removeFormer(cell); was.Cell == cell { // the new ID makes the cell start a new copy
		r.Standby.Flaps = was.Flaps
	}
	if was.Cell != "" && failpoint.Mutant(failpoint.InheritReady) {
		r.Standby.Status = was.Status
	}
	r.Version = index
	s.reserveSlot(cell, w.AntiAffinity)
}

// detach turns w's standby and its replacement, if any, into former copies.
func (s *State) detach(r *Replication, w Workspace, index uint64, at int64) {
	s.dropReplacement(r, w, index, at)
	s.makeFormer(r, &r.Standby, w, index, at)
}

// makeFormer turns b, which is r's standby or replacement, into a former copy.
func (s *State) makeFormer(r *Replication, b *Standby, w Workspace, index uint64, at int64) {
	if b.Cell == "" {
		return
	}
	f := FormerCopy{Cell: b.Cell, Version: index, Epoch: w.Epoch, Generation: b.Generation, At: at, Until: max(b.ReadyUntil, b.Rewound)}
	if f.Standby, f.Diverged, f.Rejected = true, b.Diverged, b.Rewound != 0; b.Ready() {
		f.Until = at
	}
	s.releaseSlot(b.Cell, w.AntiAffinity)
	r.putFormer(f)
	*b, r.Version = Standby{}, index
}

// discardCopy lets a cell delete its retained copies of the given workspaces.
func discardCopy(s *State, index uint64, at int64, b DiscardBody) (string, error) {
	if len(b.Workspaces) == 0 {
		return "", problem.Field("workspaces", "must name a workspace")
	}
	slugs := make([]string, len(b.Workspaces))
	for i, id := range b.Workspaces {
		slugs[i] = cmp.Or(s.Workspaces[id].Slug, id)
		if f, _ := s.Replication[id].FormerIn(b.Cell); !f.Retained {
			return "", problem.New(problem.NotFound, "cell %.80q has no retained copy of workspace %.80s", b.Cell, slugs[i])
		}
	}
	for _, id := range b.Workspaces {
		r := s.Replication[id]
		f, _ := r.FormerIn(b.Cell)
		f.Retained, f.Told = false, false
		r.putFormer(f)
		r.Version = index
		s.putReplication(id, r, at)
	}
	return formatNames("workspace", slugs) + " in cell " + b.Cell, nil
}

// stepContext is a Step with the entry and the records that it applies to.
type stepContext struct {
	Step
	index uint64
	at    int64
	why   string
	w     Workspace
	r     *Replication

	concurrent bool // see Concurrent
}

// withSteps returns an applier that calls do for each step. do reports whether the step applied.
func withSteps(do func(s *State, c stepContext) bool) applier {
	return withBody(func(s *State, index uint64, at int64, b StepsBody) (string, error) {
		if err := s.CheckReconciled(); err != nil {
			return "", err
		}
		var slugs []string
		for _, step := range b.Steps {
			r, ok := s.Replication[step.ID]
			if ok && do(s, stepContext{Step: step, index: index, at: at, why: b.Why, w: s.Workspaces[step.ID], r: &r}) {
				s.putReplication(step.ID, r, at)
				slugs = append(slugs, cmp.Or(s.Workspaces[step.ID].Slug, step.ID))
			}
		}
		switch {
		case len(slugs) == 0:
			return "", problem.New(problem.Conflict, "the workspaces have changed since the step was planned")
		case b.Why == "":
			return formatNames("workspace", slugs), nil
		default:
			return formatNames("workspace", slugs) + ": " + b.Why, nil
		}
	})
}

func attachStep(s *State, c stepContext) bool {
	if !s.canStep(c) || s.CheckStandbyCell(c.w, c.Cell) != nil {
		return false
	}
	s.attach(c.r, c.w, c.Cell, c.index, c.at)
	return true
}

// InCutover reports whether a move of the workspace is between its fence and the opening of its
// target. No standby joins during that time.
func (s *State) InCutover(workspace string) bool {
	m, _ := s.MoveOf(workspace)
	return m.Phase == migration.Switching || m.Phase == migration.Committed
}

// setStatus changes the standby's status in a new version of the assignment.
func (r *Replication) setStatus(status cellapi.StandbyStatus, why string, index uint64, at int64) {
	r.Standby.setStatus(status, why, at)
	r.Version = index
}

func (b *Standby) setStatus(status cellapi.StandbyStatus, why string, at int64) {
	if b.Ready() {
		b.ReadyUntil = at
	}
	if b.Status, b.Why, b.Since = status, why, at; b.Ready() {
		b.Rewound = 0
	}
}

func joiningStep(s *State, c stepContext) bool {
	b := c.r.newest()
	if c.Version != c.r.Version || b.Status != cellapi.StandbyDegraded || b.Diverged || s.InCutover(c.ID) {
		return false
	}
	b.setStatus(cellapi.StandbyJoining, "", c.at)
	c.r.Version = c.index
	return true
}

// readyStep completes a join. A pass under another version may predate the primary's barrier.
func readyStep(s *State, c stepContext) bool {
	current := c.Version == c.r.Version || failpoint.Mutant(failpoint.StaleReady)
	if !current || c.r.Newest().Status != cellapi.StandbyJoining || s.InCutover(c.ID) {
		return false
	}
	s.useReplacement(c.r, c.w, c.index, c.at)
	c.r.setStatus(cellapi.StandbyReady, "", c.index, c.at)
	return true
}

// stablePeriod is how long a standby must stay ready for its earlier failures to be forgotten.
const stablePeriod = 2 * time.Minute

func degradedStep(s *State, c stepContext) bool {
	b := &c.r.Standby
	if c.r.Replacement.Cell != "" && c.r.Replacement.ID == c.Standby {
		b = &c.r.Replacement
	}
	if b.Cell == "" || b.ID != c.Standby || !b.Waits() && (b.Diverged || !c.Diverged) {
		return false
	}
	if b.Ready() && c.at-b.Since >= stablePeriod.Microseconds() {
		b.Flaps = 0
	}
	if b.Diverged = c.Diverged; !c.Planned {
		b.Flaps++
	}
	b.setStatus(cellapi.StandbyDegraded, c.why, c.at)
	if c.r.Version = c.index; !c.r.Standby.Ready() {
		s.useReplacement(c.r, c.w, c.index, c.at)
	}
	return true
}

// toldStep accepts only the current version. A former copy's record is therefore removed only when
// the cell would ignore every order that may still be in flight.
func toldStep(_ *State, c stepContext) bool {
	f, former := c.r.FormerIn(c.Cell)
	switch {
	case c.Version != c.r.Version:
		return false
	case former && f.Retained && !c.Empty:
		f.Told = true
		c.r.putFormer(f)
	case former:
		c.r.removeFormer(c.Cell)
	case c.Cell == c.w.Cell:
		if c.Restarted && c.r.Opening() {
			c.r.doubtFormerCopies()
		}
		c.r.Applied = c.Version
	case c.Cell == c.r.Standby.Cell:
		c.r.Standby.Applied = c.Version
	case c.Cell == c.r.Replacement.Cell:
		c.r.Replacement.Applied = c.Version
	default:
		return false
	}
	return true
}
