package state

import (
	"cmp"
	"slices"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// StandbyMode says whether a workspace should have a standby, and who chooses its cell.
type StandbyMode string

// Standby modes. The values are stored and must not be changed.
const (
	StandbyNone  StandbyMode = ""
	StandbyAuto  StandbyMode = "auto"  // the leader chooses the cell
	StandbyNamed StandbyMode = "named" // the operator chooses the cell
)

// StandbyPolicy is the operator's choice of a standby for one workspace.
type StandbyPolicy struct {
	Mode StandbyMode `json:"mode,omitempty"`
	// Cell is set for StandbyNamed. When that cell becomes the primary, the former primary replaces it.
	Cell string `json:"cell,omitempty"`
	// AllowQuorumLoss permits a standby although the loss of the primary's region would also cost
	// the control plane its quorum.
	AllowQuorumLoss bool `json:"allow_quorum_loss,omitempty"`
	// Default marks the StandbyAuto policy that a cluster of machines gives a workspace by itself. It
	// protects against the loss of a machine, so it prefers the primary's region.
	Default bool `json:"default,omitempty"`
}

// Standby is the second copy of a workspace. Cell is empty if there is none.
type Standby struct { //nolint:recvcheck // it is passed by value, and only the method that changes it takes a pointer
	ID         uint64                `json:"id"` // Raft index of the entry that attached it
	Cell       string                `json:"cell"`
	Generation uint64                `json:"generation"`
	Status     cellapi.StandbyStatus `json:"status"`
	Since      int64                 `json:"since"`              // when it entered Status (µs)
	Applied    uint64                `json:"applied,omitempty"`  // assignment version that Cell has stored in this epoch
	Flaps      int                   `json:"flaps,omitempty"`    // failures without a stable period between them
	Why        string                `json:"why,omitempty"`      // why it was degraded
	Diverged   bool                  `json:"diverged,omitempty"` // the copy must be seeded again
	// ReadyUntil is when it last stopped being ready (µs). It has every change acknowledged before then.
	ReadyUntil int64 `json:"ready_until,omitempty"`
	// Rewound is set until a former copy is ready. It is that copy's FormerCopy.Until, and at least 1.
	Rewound int64 `json:"rewound,omitempty"`
	// Reused means that it was a former copy, and so is no clone of the primary. No entry may depend on it.
	Reused bool `json:"reused,omitempty"`
}

func (b Standby) wire() cellapi.Standby {
	return cellapi.Standby{ID: topology.StandbyID(b.ID), Cell: topology.CellID(b.Cell), Generation: topology.Generation(b.Generation), Status: b.Status}
}

// Ready reports whether the standby has every acknowledged change.
func (b Standby) Ready() bool { return b.Status == cellapi.StandbyReady }

// Waits reports whether the primary needs the standby's confirmations.
func (b Standby) Waits() bool { return b.Ready() || b.Status == cellapi.StandbyJoining }

// FormerCopy is a workspace's data in a cell that is no longer its primary or standby. The record is
// removed when the cell confirms that it has deleted the copy.
type FormerCopy struct {
	Cell       string       `json:"cell"`
	Retained   bool         `json:"retained,omitempty"` // kept until an operator discards it
	Told       bool         `json:"told,omitempty"`     // the cell has confirmed that it retains the copy
	Version    uint64       `json:"version"`            // assignment version that ended the cell's role
	Epoch      uint64       `json:"epoch,omitempty"`
	Generation uint64       `json:"generation,omitempty"`
	At         int64        `json:"at"`
	Loss       cellapi.Loss `json:"loss,omitzero"` // why it is retained
	// Earlier releases do not record the remaining fields, so no entry may depend on them.
	Until      int64  `json:"until,omitempty"` // the copy has every change acknowledged before this time (µs); 0 if unknown
	RolledBack bool   `json:"rolled_back,omitempty"`
	Standby    bool   `json:"standby,omitempty"`  // it was not the primary
	Diverged   bool   `json:"diverged,omitempty"` // it cannot catch up
	Rejected   bool   `json:"rejected,omitempty"` // an operator has replaced it, or it was reused and did not become ready
	Doubted    bool   `json:"doubted,omitempty"`  // see cellapi.FormerOrder
	Why        string `json:"why,omitempty"`      // what a comparison found, if that retained it
}

// Discarded reports whether the copy was retained after a loss, and an operator has since given it up.
func (f FormerCopy) Discarded() bool { return !f.Retained && f.Loss != cellapi.Loss{} }

// Replication records a workspace's standby, timeline and former copies. It outlives a deleted
// workspace until all former copies are deleted too.
type Replication struct { //nolint:recvcheck // it is passed by value, and only the methods that change it take a pointer
	Policy StandbyPolicy `json:"policy,omitzero"`
	// Version is the version of the assignment, or 0 if the workspace has only a policy so far.
	Version uint64 `json:"version,omitempty"`
	// Applied is the version that the primary has stored. It is reset when the primary changes.
	Applied  uint64  `json:"applied,omitempty"`
	Timeline uint64  `json:"timeline,omitempty"`
	Standby  Standby `json:"standby,omitzero"`
	// Replacement takes over from Standby once it is ready. It exists only while Standby is ready, and not in a swap or cutover.
	Replacement Standby      `json:"replacement,omitzero"`
	Promoted    bool         `json:"promoted,omitempty"` // see cellapi.Assignment
	Loss        cellapi.Loss `json:"loss,omitzero"`
	// Unready is when the workspace last lost its ready standby or got its policy (µs). It is 0 while
	// the standby is ready or none is wanted.
	Unready int64        `json:"unready,omitempty"`
	Former  []FormerCopy `json:"former,omitempty"` // at most one per cell; replaced, never modified in place
	// A promotion exceeds these, because a cell that a reconciliation could not ask may have used them.
	EpochFloor    uint64 `json:"epoch_floor,omitempty"`
	TimelineFloor uint64 `json:"timeline_floor,omitempty"`
}

// Opening reports whether a promoted cell has yet to confirm that it serves the workspace.
func (r Replication) Opening() bool { return r.Promoted && r.Applied == 0 }

// FormerIn returns the former copy in a cell.
func (r Replication) FormerIn(cell string) (FormerCopy, bool) {
	if i := slices.IndexFunc(r.Former, func(f FormerCopy) bool { return f.Cell == cell }); i >= 0 {
		return r.Former[i], true
	}
	return FormerCopy{}, false
}

// putFormer adds or replaces the former copy in f.Cell.
func (r *Replication) putFormer(f FormerCopy) {
	r.removeFormer(f.Cell)
	r.Former = append(r.Former, f)
}

func (r *Replication) removeFormer(cell string) {
	r.Former = slices.DeleteFunc(slices.Clone(r.Former), func(f FormerCopy) bool { return f.Cell == cell })
	if len(r.Former) == 0 {
		r.Former = nil
	}
}

// followPrimary keeps a named policy satisfiable after the workspace has changed cells.
func (r *Replication) followPrimary(from, to string) {
	if r.Policy.Cell == to {
		r.Policy.Cell = from
	}
}

// putReplication stores r at a Unix time in microseconds, or removes a record that is no longer needed.
func (s *State) putReplication(id string, r Replication, at int64) {
	if r.Standby.Ready() || r.Policy.Mode == StandbyNone {
		r.Unready = 0
	} else {
		r.Unready = cmp.Or(r.Unready, at)
	}
	w, exists := s.Workspaces[id]
	gone := !exists || w.State == WorkspaceDeleting
	if len(r.Former) == 0 && (gone || r.Version == 0 && r.Policy.Mode == StandbyNone && r.EpochFloor+r.TimelineFloor == 0) {
		delete(s.Replication, id)
		return
	}
	s.Replication[id] = r
}

// Assignment returns the record that the leader delivers to a workspace's cells, if it has one. For
// a deleted workspace, it is meant only for the cells with former copies.
func (s *State) Assignment(id string) (cellapi.Assignment, bool) {
	r := s.Replication[id]
	w, known := s.Workspaces[id]
	if d, deleted := s.Deleted[id]; deleted && !known {
		w, known = Workspace{Slug: d.Slug, Name: d.Name, Cell: d.Cell, Epoch: d.Epoch, Generation: d.Generation}, true
	}
	if !known || r.Version == 0 {
		return cellapi.Assignment{}, false
	}
	return cellapi.Assignment{
		Workspace: topology.WorkspaceID(id), Slug: w.Slug, Name: w.Name, Version: r.Version,
		Primary: topology.CellID(w.Cell), Epoch: topology.Epoch(w.Epoch), Generation: topology.Generation(w.Generation),
		Timeline: topology.Timeline(r.Timeline), Promoted: r.Promoted, Loss: r.Loss,
		Standby: r.Standby.wire(), Replacement: r.Replacement.wire(), Rewind: r.Newest().Rewound != 0,
	}, true
}

// StandbysIn returns the workspaces whose standby is in a cell, sorted by slug.
func (s *State) StandbysIn(cell string) []Workspace {
	return s.replicated(func(_ Workspace, r Replication) bool { return r.Standby.Cell == cell })
}

// HasCopiesIn reports whether a cell has a standby or a retained copy.
func (s *State) HasCopiesIn(cell string) bool {
	for _, r := range s.Replication {
		if f, _ := r.FormerIn(cell); f.Retained || r.HasStandbyIn(cell) {
			return true
		}
	}
	return false
}

// replicated returns the matching workspaces that have a replication record, sorted by slug.
func (s *State) replicated(match func(Workspace, Replication) bool) []Workspace {
	var out []Workspace
	for id, r := range s.Replication {
		if w, ok := s.Workspaces[id]; ok && match(w, r) {
			out = append(out, w)
		}
	}
	slices.SortFunc(out, func(a, b Workspace) int { return cmp.Compare(a.Slug, b.Slug) })
	return out
}

// CheckNoFormerCopy returns an error if a new copy of w in cell would overwrite a retained copy, or
// could be hit by a delayed order to delete an old one.
func (s *State) CheckNoFormerCopy(w Workspace, cell string) error {
	switch f, ok := s.Replication[w.ID].FormerIn(cell); {
	case !ok:
		return nil
	case f.Retained:
		return problem.New(problem.Conflict, "cell %s retains a copy of workspace %s that may have changes which were lost; export them, then run: parley workspace discard-copy %s --cell %s",
			cell, w.Slug, w.Slug, cell)
	default:
		return problem.New(problem.Conflict, "cell %s has not yet deleted its former copy of workspace %s; try again when that cell and the workspace's cell are running, and have compared their copies", cell, w.Slug)
	}
}

// CheckStandbyCell returns an error unless a new standby of w may be placed in cell now.
func (s *State) CheckStandbyCell(w Workspace, cell string) error {
	if err := s.checkStandbyConstraints(w, cell); err != nil {
		return err
	}
	if s.Replication[w.ID].HasStandbyIn(cell) { // the new standby takes over the slot
		return nil
	}
	if err := s.CheckNoFormerCopy(w, cell); err != nil {
		return err
	}
	w.Cell, w.Pin = cell, "" // a pin applies only to the primary
	return s.checkPlacement(w)
}

// checkStandbyConstraints checks the conditions that only an operator can change.
func (s *State) checkStandbyConstraints(w Workspace, cell string) error {
	switch c, ok := s.Cells[cell]; {
	case !ok:
		return problem.Field("standby", "cell %.80q not found", cell)
	case cell == w.Cell:
		return problem.Field("standby", "workspace %s is in cell %s; choose another cell for its standby", w.Slug, cell)
	case len(w.Residency) > 0 && !slices.Contains(w.Residency, c.Region):
		return problem.Field("standby", "cell %s is in region %s, which the residency of workspace %s excludes", cell, c.Region, w.Slug)
	default:
		return nil
	}
}

// CanAttach reports whether a workspace is active, and neither being moved nor restored. Otherwise only the Concurrent entry
// types change its standby.
func (s *State) CanAttach(w Workspace) bool {
	m, moved := s.MoveOf(w.ID)
	return w.State == WorkspaceActive && (!moved || m.Over()) && s.checkNotRestoring(w.ID) == nil
}

// IsRestoring reports whether a workspace is being restored from a backup.
func (s *State) IsRestoring(id string) bool { return s.checkNotRestoring(id) != nil }

// ChangedAt returns the workspaces whose record or assignment the entry at a Raft index changed,
// sorted by ID.
func (s *State) ChangedAt(index uint64) []string {
	var ids []string
	for id, w := range s.Workspaces {
		if w.Version == index || s.Replication[id].Version == index {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// checkReplication verifies the invariants of the replication records.
func (s *State) checkReplication() error {
	for id, r := range s.Replication {
		w, known := s.Workspaces[id]
		for _, cell := range r.StandbyCells() {
			if _, ok := s.Cells[cell]; !ok || !known || w.Cell == cell || r.Version == 0 {
				return problem.Field("replication", "invalid standby of workspace %.80q", id)
			}
		}
	}
	return nil
}

func slugsOf(ws []Workspace) []string {
	slugs := make([]string, len(ws))
	for i, w := range ws {
		slugs[i] = w.Slug
	}
	return slugs
}
