package state

import (
	"cmp"
	"slices"
	"strings"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// DeclareLost is the entry type that lets a reconciliation finish without some cells.
const DeclareLost Type = "reconcile.declare_lost"

// DeclareLostBody is the body of DeclareLost.
type DeclareLostBody struct {
	Cells   []string `json:"cells,omitempty"`
	Regions []string `json:"regions,omitempty"` // stand for their awaited cells
}

// Awaits reports whether the reconciliation is waiting for a cell, or has stopped because it is lost.
func (r *Restore) Awaits(cell string) bool {
	return slices.Contains(r.Lost, cell) || slices.ContainsFunc(r.Waiting, func(what string) bool { return strings.HasPrefix(what, "cell "+cell+" ") })
}

// DeclareLost stops the pending reconciliation from waiting for cells that do not respond. It returns
// their names, and changes nothing if it returns an error.
func (s *State) DeclareLost(b DeclareLostBody) ([]string, error) {
	if !s.Reconciling() {
		return nil, problem.New(problem.Precond, "no reconciliation is pending; to replace a lost cell, run: parley cell failover CELL")
	}
	for _, cell := range b.Cells {
		if !s.Restore.Awaits(cell) {
			return nil, problem.New(problem.Precond, "the reconciliation is not waiting for cell %.80q; for the cells that do not respond, run: parley raft reconcile --status", cell)
		}
	}
	cells := slices.Clone(b.Cells)
	for _, region := range b.Regions {
		before := len(cells)
		for _, c := range s.Cells {
			if c.Region == region && s.Restore.Awaits(c.ID) {
				cells = append(cells, c.ID)
			}
		}
		if len(cells) == before {
			return nil, problem.New(problem.Precond, "the reconciliation is not waiting for any cell in region %.80q; for the cells that do not respond, run: parley raft reconcile --status", region)
		}
	}
	r := *s.Restore
	r.Lost = union(r.Lost, cells)
	s.Restore = &r
	return union(cells, nil), nil
}

func declareLost(s *State, _ uint64, _ int64, b DeclareLostBody) (string, error) {
	cells, err := s.DeclareLost(b)
	return strings.Join(cells, ", "), err
}

// Assigned is a workspace's placement and replication record as its cells show them.
type Assigned struct {
	Owner
	Gone bool `json:"gone,omitempty"` // the workspace is deleted, so only ID and Former apply
	// Unassigned means that the workspace has never had an assignment and needs none.
	Unassigned bool `json:"unassigned,omitempty"`

	Timeline      uint64        `json:"timeline,omitempty"`
	Standby       Standby       `json:"standby,omitzero"`
	Policy        StandbyPolicy `json:"policy,omitzero"`
	Promoted      bool          `json:"promoted,omitempty"`
	Loss          cellapi.Loss  `json:"loss,omitzero"`
	Former        []FormerCopy  `json:"former,omitempty"`
	EpochFloor    uint64        `json:"epoch_floor,omitempty"`
	TimelineFloor uint64        `json:"timeline_floor,omitempty"`
	Restored      bool          `json:"restored,omitempty"` // a restore from a backup filled Generation
}

// setAssigned replaces a workspace's records. The caller must rebuild the indexes.
func (s *State) setAssigned(a Assigned, index uint64, at int64) (findings []Finding) {
	if _, ok := s.Cells[a.Cell]; !ok && !a.Gone {
		return nil
	}
	was := s.Replication[a.ID]
	r := Replication{
		Policy: a.Policy, Version: index, Timeline: a.Timeline, Standby: a.Standby, Promoted: a.Promoted, Loss: a.Loss, Unready: was.Unready, Former: a.Former,
		EpochFloor: max(was.EpochFloor, a.EpochFloor), TimelineFloor: max(was.TimelineFloor, a.TimelineFloor, s.Deleted[a.ID].Timeline),
	}
	if a.Unassigned {
		r.Version = 0
	}
	if w := s.Workspaces[a.ID]; !a.Gone && (w.State != WorkspaceActive || w.Cell != a.Cell || w.Epoch != a.Epoch || w.Generation != a.Generation || !w.Renamed && w.Name != a.Name) {
		findings = s.setOwner(a.Owner, index, at)
	}
	if restore, known := s.Restores[a.Generation]; a.Restored && restore.Phase != RestoreFinished && (!known || restore.ID == a.ID) {
		// The leader ends the restore, which deletes the generation that it replaced.
		restore.ID, restore.Slug, restore.Name, restore.Cell, restore.Number = a.ID, a.Slug, a.Name, a.Cell, a.Generation
		restore.Phase, restore.Why, restore.Begun, restore.Ended = RestoreFinished, "", cmp.Or(restore.Begun, at), 0
		restore.PriorEpoch, restore.Epoch, restore.Timeline = cmp.Or(restore.PriorEpoch, 1), a.Epoch, a.Timeline
		s.Restores[restore.Number] = restore
	}
	s.putReplication(a.ID, r, at)
	return findings
}

// distrustReplication degrades every standby and aborts the running restores from backups. The cells
// learn of it when the reconciliation has finished.
func (s *State) distrustReplication(r *Restore, at int64) {
	standbys := 0
	for id, repl := range s.Replication {
		if b := &repl.Standby; b.Cell != "" {
			// ReadyUntil would claim that the standby has every change up to now.
			b.Status, b.Why, b.Since, b.ReadyUntil = cellapi.StandbyDegraded, "it must join again after "+r.Reason, at, 0
			s.dropReplacement(&repl, s.Workspaces[id], repl.Version, at)
			s.putReplication(id, repl, at)
			standbys++
		}
	}
	if standbys > 0 {
		r.report(Finding{Object: "standbys", Detail: "all are degraded and join again after the reconciliation; until then no workspace fails over automatically"})
	}
	for _, restore := range Sorted(s.Restores, 0, len(s.Restores)) {
		if restore.Phase != RestoreCopying {
			continue
		}
		r.report(Finding{"workspace " + restore.Slug, "a restore from a backup into cell " + restore.Cell + " was recorded as in progress and is not resumed", "unless it has finished, run parley backup restore again"})
		restore.Phase, restore.Why = RestoreAborted, "interrupted by "+r.Reason
		s.Restores[restore.Number] = restore
	}
	s.repairReplication(at)
}

// repairReplication removes the references that corrections to workspaces and cells have made invalid.
// The caller must rebuild the indexes.
func (s *State) repairReplication(at int64) {
	for id, r := range s.Replication {
		w, live := s.LiveWorkspace(id)
		if b := r.Standby; b.Cell != "" && !live {
			r.putFormer(FormerCopy{Cell: b.Cell, Version: r.Version, Generation: b.Generation, At: at})
		}
		if _, ok := s.Cells[r.Standby.Cell]; !ok || !live || r.Standby.Cell == w.Cell {
			r.Standby = Standby{}
		}
		if !live {
			r.Policy = StandbyPolicy{}
		} else if r.Policy.Cell == w.Cell {
			r.Policy.Mode, r.Policy.Cell = StandbyAuto, ""
		}
		_, deleted := s.Deleted[id]
		for _, f := range r.Former {
			if _, ok := s.Cells[f.Cell]; !ok || f.Cell == w.Cell || !live && !deleted {
				r.removeFormer(f.Cell)
			}
		}
		s.putReplication(id, r, at)
	}
}

// reissueAssignments gives every assignment a version above those that the cells have stored, so that
// the leader delivers it again.
func (s *State) reissueAssignments(index uint64) {
	for id, r := range s.Replication {
		if r.Version == 0 {
			continue
		}
		r.Version, r.Applied, r.Standby.Applied, r.Former = index, 0, 0, slices.Clone(r.Former)
		for i := range r.Former {
			r.Former[i].Version, r.Former[i].Told = index, false
		}
		s.Replication[id] = r
	}
}

// keepTimelines keeps s, a snapshot, from reusing the timelines and skipped epochs that now has recorded.
func (s *State) keepTimelines(now *State, at int64) {
	for id, current := range now.Replication {
		r := s.Replication[id]
		r.EpochFloor = max(r.EpochFloor, current.EpochFloor)
		if floor := max(current.Timeline, current.TimelineFloor); floor > r.Timeline {
			r.TimelineFloor = max(r.TimelineFloor, floor)
		}
		s.putReplication(id, r, at)
	}
}
