package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/migration"
)

// tombstoneTTL is the minimum time a deleted workspace's tombstone is kept: one day more than the
// maximum token lifetime. It is removed only after the cell has acknowledged the deletion.
const tombstoneTTL = 366 * 24 * time.Hour

// deleteWorkspace permanently deletes a workspace. The workspace keeps its slot, name and slug
// until its cell acknowledges the deletion, unless CellIsGone is set. The epoch is incremented so
// that a delayed open command has no effect. The entry is idempotent, except that a repeat may set
// CellIsGone.
func deleteWorkspace(s *State, index uint64, at int64, b DeleteWorkspaceBody) (string, error) {
	w, ok := s.Workspaces[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "workspace %q not found", b.ID)
	}
	if err := cmp.Or(checkVersion(b.Expected, w.Version), s.checkNotRestoring(w.ID)); err != nil {
		return "", err
	}
	if w.Protected && w.State != WorkspaceDeleting {
		return "", problem.New(problem.Conflict, "workspace %s is protected from deletion; first run: parley workspace update %s --protected=false", w.Slug, w.Slug)
	}
	if s.Replication[w.ID].Opening() && !b.CellIsGone {
		return "", problem.New(problem.Conflict, "cell %s has not yet opened workspace %s after a failover or restore; try again when it has, or add --cell-destroyed if the cell is permanently lost", w.Cell, w.Slug)
	}
	if m, waits := s.precopyMove(w.ID); waits {
		if err := s.abortMove(m, at, "the workspace is deleted"); err != nil {
			return "", err
		}
	} else if m, ok := s.MoveOf(w.ID); ok && !m.Over() {
		return "", problem.New(problem.Conflict, "workspace %s is being moved; first run: parley migration cancel %d", w.Slug, m.Number)
	}
	for n, m := range s.Moves { // also drop the copies that source cells have retained
		if m.Workspace == w.ID && m.Phase == migration.Moved {
			m.Drop = true
			s.Moves[n] = m
		}
	}
	if w.State != WorkspaceDeleting {
		delete(s.creating, w.ID)
		w.State, w.Epoch, w.Version = WorkspaceDeleting, w.Epoch+1, index
		s.Workspaces[w.ID] = w
		s.Deleted[w.ID] = Deleted{
			ID: w.ID, Slug: w.Slug, Name: w.Name, Cell: w.Cell, Epoch: w.Epoch, Generation: w.Generation, At: at,
			Timeline: s.Replication[w.ID].Timeline, Limits: w.Limits,
		}
		s.pendingDeletes[w.ID] = w.Cell
		s.dropCopies(w, index, at)
	}
	maps.DeleteFunc(s.Deleted, func(id string, d Deleted) bool {
		return d.Told && d.At < at-tombstoneTTL.Microseconds() && len(s.Replication[id].Former) == 0
	})
	if b.CellIsGone {
		s.removeWorkspace(w)
		return fmt.Sprintf("%s %s, cell %s is gone", w.ID, w.Slug, w.Cell), nil
	}
	return w.ID + " " + w.Slug, nil
}

// workspaceGone records that the cell has acknowledged a workspace's deletion, and frees the
// workspace's slot and slug.
func workspaceGone(s *State, _ uint64, _ int64, b ActivateBody) (string, error) {
	d, ok := s.Deleted[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "deleted workspace %q not found", b.ID)
	}
	if d.Epoch != b.Epoch {
		return "", problem.New(problem.Conflict, "epoch is %d, expected %d", d.Epoch, b.Epoch)
	}
	d.Told = true
	s.Deleted[b.ID] = d
	delete(s.pendingDeletes, b.ID)
	if w, ok := s.Workspaces[b.ID]; ok {
		s.removeWorkspace(w)
	}
	return b.ID, nil
}

// cellInUse returns an error that names what prevents deleting the cell and how to remove it, or
// nil if the cell is unused.
func (s *State) cellInUse(cell string) error {
	for _, m := range Sorted(s.Moves, 0, len(s.Moves)) {
		if m.Active() && (m.From == cell || m.To == cell) {
			remedy := "wait for the move to finish: parley migration watch"
			if m.Phase == migration.Moved {
				remedy = "drop the copy: parley migration finalize"
			}
			return problem.New(problem.Conflict, "cell %s has a copy of workspace %s from a move in phase %s; %s %d", cell, m.Slug, m.Phase, remedy, m.Number)
		}
	}
	if err := cmp.Or(s.restoresInUse(cell), s.copiesInUse(cell)); err != nil || s.placed[cell] == 0 {
		return err
	}
	live, deleting := s.slugsOf(func(w Workspace) bool { return w.Cell == cell })
	if len(live) > 0 {
		return problem.New(problem.Conflict, "cell %s is in use by %s; move its workspaces first: parley cell drain %[1]s", cell, formatNames("workspace", live))
	}
	return problem.New(problem.Conflict, "cell %s has not yet acknowledged the deletion of %s; try again or, if the cell is permanently lost, run: parley workspace delete %s --cell-destroyed",
		cell, formatNames("workspace", deleting), deleting[0])
}

// regionInUse is like cellInUse for a region. A workspace also uses its home region and the regions
// in its residency list.
func (s *State) regionInUse(region string) error {
	var cells, blockers, commands []string
	for _, c := range s.Cells {
		if c.Region == region {
			cells = append(cells, c.ID)
		}
	}
	slices.Sort(cells)
	live, deleting := s.slugsOf(func(w Workspace) bool {
		return w.HomeRegion == region || slices.Contains(w.Residency, region) || s.Cells[w.Cell].Region == region
	})
	if len(live) > 0 {
		blockers, commands = append(blockers, formatNames("workspace", live)), append(commands, "parley workspace delete "+live[0])
	}
	if len(deleting) > 0 {
		blockers = append(blockers, formatNames("workspace", deleting)+", being deleted")
	}
	if len(cells) > 0 {
		blockers, commands = append(blockers, formatNames("cell", cells)), append(commands, "parley cell delete "+cells[0])
	}
	switch {
	case len(blockers) == 0:
		return nil
	case len(commands) == 0:
		return problem.New(problem.Conflict, "region %s is in use by %s; try again when the deletion has finished", region, blockers[0])
	default:
		return problem.New(problem.Conflict, "region %s is in use by %s; first run: %s", region, strings.Join(blockers, ", and by "), strings.Join(commands, ", then "))
	}
}

// slugsOf returns the sorted slugs of the matching workspaces, split by whether they are being
// deleted.
func (s *State) slugsOf(match func(Workspace) bool) (live, deleting []string) {
	for _, w := range s.Workspaces {
		switch {
		case !match(w):
		case w.State == WorkspaceDeleting:
			deleting = append(deleting, w.Slug)
		default:
			live = append(live, w.Slug)
		}
	}
	slices.Sort(live)
	slices.Sort(deleting)
	return live, deleting
}

// formatNames formats a list of objects for an error message, truncating a long list.
func formatNames(kind string, names []string) string {
	const limit = 3
	switch n := len(names); {
	case n == 1:
		return kind + " " + names[0]
	case n <= limit:
		return kind + "s " + strings.Join(names, ", ")
	default:
		return fmt.Sprintf("%ss %s and %d more", kind, strings.Join(names[:limit], ", "), n-limit)
	}
}
