package state

import (
	"cmp"
	"maps"
	"slices"

	"parley/internal/problem"
	"parley/migration"
)

// DrainBody is the body of the entries of a drain.
type DrainBody struct {
	DrainTarget
	Actor string `json:"actor,omitempty"`

	// For BeginDrain:
	Options DrainOptions      `json:"options,omitzero"`
	Regions map[string]string `json:"regions,omitempty"` // where each workspace should go, by ID
	// Cells are those of the target according to the leader, because nodes can differ about zones.
	Cells []string `json:"cells,omitempty"`

	Keep  bool  `json:"keep,omitempty"`  // for UndoDrain: the workspaces stay where they are
	Since int64 `json:"since,omitempty"` // for FinishDrain: when the drain began or was undone, whichever is later
	// Returned is for FinishDrain after UndoDrain. It has the IDs of the workspaces that are back, or cannot ever be.
	Returned []string `json:"returned,omitempty"`
}

// targetExists reports whether a drain's target can exist. The state does not list all edges and zones.
func (s *State) targetExists(t DrainTarget) (ok bool) {
	switch t.Kind {
	case DrainMachine:
		_, ok = s.Machines[t.Target]
	case DrainCell:
		_, ok = s.Cells[t.Target]
	case DrainRegion:
		_, ok = s.Regions[t.Target]
	case DrainZone:
		ok = t.Target != "" && t.Region != ""
	case DrainEdge:
		ok = t.Target != "" && !s.IsRemovedEdge(t.Target)
	}
	return ok
}

func (s *State) checkDrain(t DrainTarget, o DrainOptions) error {
	_, knownRegion := s.Regions[o.ToRegion]
	switch {
	case !slices.Contains([]string{DrainMachine, DrainEdge, DrainCell, DrainZone, DrainRegion}, t.Kind):
		return problem.Field("kind", "%.80q must be machine, edge, cell, zone or region", t.Kind)
	case !s.targetExists(t):
		return problem.New(problem.NotFound, "%s %.80q not found", t.Kind, t.Target)
	case validText("reason", o.Reason, 0) != nil:
		return problem.Field("reason", "must be one line of at most %d characters", nameRunesMax)
	case o.AtOnce < 0 || o.AtOnce > MaxDrainMoves:
		return problem.Field("at_once", "must be between 1 and %d", MaxDrainMoves)
	case o.ToRegion != "" && !knownRegion:
		return problem.New(problem.NotFound, "region %.80q not found", o.ToRegion)
	case t.Kind == DrainRegion && o.ToRegion == t.Target:
		return problem.Field("to_region", "cannot move workspaces to region %s: it is the region being drained", t.Target)
	default:
		return migration.Pace{Rate: o.Rate, PauseMax: o.PauseMax}.Check()
	}
}

func beginDrain(s *State, index uint64, at int64, b DrainBody) (string, error) {
	if err := s.checkDrain(b.DrainTarget, b.Options); err != nil {
		return "", err
	}
	d, known := s.Health.Drains[b.String()]
	affected := s.WorkspacesIn(b.Cells...)
	if !known || d.Returning() {
		s.cancelMoves(d.Owns, at, "the drain of "+b.String()+" began again")
		d = Drain{DrainTarget: b.DrainTarget, Began: at, Origins: d.Origins}
		evidence := "by " + b.Actor + ": " + cmp.Or(b.Options.Reason, "no reason was given")
		s.addEvent(Event{Kind: EventDrain, Target: b.Name(), Cause: b.Kind, Evidence: []string{evidence}}, affected, index, at)
	}
	b.Options.Reason = cmp.Or(b.Options.Reason, d.Reason)
	d.DrainOptions, d.Actor, d.StoppedBy, d.Finished = b.Options, b.Actor, "", 0
	d.Origins = s.originsOf(d, affected, b.Regions)
	d.Workspaces = len(d.Origins)
	s.Health.Drains = with(s.Health.Drains, b.String(), d)
	return b.String(), nil
}

// originsOf returns d's origins with those of the affected workspaces. One that another drain has displaced belongs where that found it.
func (s *State) originsOf(d Drain, affected []Workspace, regions map[string]string) map[string]Origin {
	origins := map[string]Origin{}
	maps.Copy(origins, d.Origins)
	for _, w := range affected {
		o, known := origins[w.ID]
		if !known && !s.isDisplaced(w.ID) {
			o.Primary, o.Standby = w.Cell, s.Replication[w.ID].Newest().Cell
		}
		o.ToRegion = regions[w.ID]
		origins[w.ID] = o
	}
	return origins
}

func (s *State) isDisplaced(id string) bool {
	for _, d := range s.Health.Drains {
		o := d.Origins[id]
		if o.Primary != "" && o.Primary != s.Workspaces[id].Cell || o.Standby != "" && o.Standby != s.Replication[id].Newest().Cell {
			return true
		}
	}
	return false
}

// changeOrigin changes a workspace's origin in every drain, so that no return undoes an operator's later choice.
func (s *State) changeOrigin(id string, change func(*Origin)) {
	for key, d := range s.Health.Drains {
		if o, ok := d.Origins[id]; ok {
			change(&o)
			d.Origins = with(d.Origins, id, o)
			s.Health.Drains = with(s.Health.Drains, key, d)
		}
	}
}

// cancelMoves aborts the matching moves that are neither committed nor aborted.
func (s *State) cancelMoves(match func(migration.Move) bool, at int64, why string) {
	for _, m := range s.UndecidedMoves() {
		if match(m) {
			_ = s.abortMove(m, at, why) // an undecided move can always be aborted
		}
	}
}

// UndecidedMoves returns the moves that are neither committed nor aborted, sorted by number.
func (s *State) UndecidedMoves() (moves []migration.Move) {
	for id := range s.activeMoves {
		if m, _ := s.MoveOf(id); m.Undecided() {
			moves = append(moves, m)
		}
	}
	slices.SortFunc(moves, func(a, b migration.Move) int { return cmp.Compare(a.Number, b.Number) })
	return moves
}

func errNoDrain(t DrainTarget) error {
	return problem.New(problem.NotFound, "%s %.80q is not drained; see: parley status", t.Kind, t.Name())
}

func stopDrain(s *State, _ uint64, _ int64, b DrainBody) (string, error) {
	d, ok := s.Health.Drains[b.String()]
	if !ok || !d.Planned() {
		return "", errNoDrain(b.DrainTarget)
	}
	d.StoppedBy = b.Actor
	s.Health.Drains = with(s.Health.Drains, b.String(), d)
	return b.String(), nil
}

func finishDrain(s *State, _ uint64, at int64, b DrainBody) (string, error) {
	d, ok := s.Health.Drains[b.String()]
	switch {
	case !ok || !d.Planned() || b.Since != max(d.Began, d.Ended):
		return "", problem.New(problem.Conflict, "the drain has changed since the step was planned")
	case !d.Returning():
		d.Finished = at
	}
	d.Origins = maps.Clone(d.Origins)
	for _, id := range b.Returned {
		delete(d.Origins, id)
	}
	if s.Health.Drains = with(s.Health.Drains, b.String(), d); d.Returning() && len(d.Origins) == 0 {
		s.deleteDrains(func(o Drain) bool { return o.DrainTarget == d.DrainTarget })
	}
	return b.String(), nil
}

// DrainToUndo returns the record that UndoDrain would change. A machine and its own cell have the same name, and count as one.
func (s *State) DrainToUndo(t DrainTarget) (Drain, bool) {
	d, ok := s.Health.Drains[t.String()]
	if other := map[string]string{DrainCell: DrainMachine, DrainMachine: DrainCell}[t.Kind]; !ok && other != "" {
		d, ok = s.Health.Drains[DrainTarget{Kind: other, Target: t.Target}.String()]
	}
	if !ok || !d.Planned() {
		return Drain{DrainTarget: t}, false
	}
	return d, true
}

// undoDrain ends a drain and cancels its moves. It also uncordons the cells of a machine, cell or region, with or without a
// record, because the drains of earlier releases left only that.
func undoDrain(s *State, index uint64, at int64, b DrainBody) (string, error) {
	d, known := s.DrainToUndo(b.DrainTarget)
	cordons := d.Kind == DrainMachine || d.Kind == DrainCell || d.Kind == DrainRegion
	switch {
	case !known && cordons && !s.targetExists(b.DrainTarget):
		return "", problem.New(problem.NotFound, "%s %.80q not found", b.Kind, b.Target)
	case !known && !cordons:
		return "", errNoDrain(b.DrainTarget)
	}
	var cells []string
	if cordons {
		cells = s.CellsOf(d)
	}
	for _, id := range cells {
		if c := s.Cells[id]; c.State != CellActive {
			c.State, c.Version = CellActive, index
			s.Cells[id] = c
		}
	}
	s.cancelMoves(func(m migration.Move) bool {
		return known && d.Owns(m) && (b.Keep || !d.Returning()) || !known && !m.Ahead() && slices.Contains(cells, m.From)
	}, at, "cancelled by "+b.Actor)
	if known && !d.Returning() {
		s.addEvent(Event{Kind: EventUndrain, Target: d.Name(), Cause: d.Kind, Evidence: []string{"by " + b.Actor}}, nil, index, at)
		d.Ended, d.Actor = at, b.Actor
	}
	if d.StoppedBy = ""; known && !b.Keep && len(d.Origins) > 0 {
		s.Health.Drains = with(s.Health.Drains, d.String(), d)
	} else {
		s.deleteDrains(func(o Drain) bool { return o.DrainTarget == d.DrainTarget })
	}
	return d.String(), nil
}

func (s *State) deleteDrains(match func(Drain) bool) {
	s.Health.Drains = without(s.Health.Drains, func(_ string, d Drain) bool { return d.Planned() && match(d) })
}

// deleteOrphanedDrains deletes the drains whose target is gone, so that a new one with its name starts in service.
func (s *State) deleteOrphanedDrains() {
	orphaned := func(d Drain) bool { return d.Planned() && !s.targetExists(d.DrainTarget) }
	for _, d := range s.Health.Drains {
		if orphaned(d) {
			s.deleteDrains(orphaned)
			return
		}
	}
}
