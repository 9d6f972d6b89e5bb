package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/migration"
)

// tombstoneTTL is how long a deleted workspace is remembered after its cell has heard of
// it: a day longer than any token of it can be good.
const tombstoneTTL = 366 * 24 * time.Hour

// deleteWorkspace closes a workspace for good. It keeps its place, name and slug until
// its cell has answered, unless that cell is said to be gone. The epoch rises, so that
// an order to open it that comes late opens nothing. Asked again, it changes nothing
// but that the cell may be gone by now.
func deleteWorkspace(s *State, index uint64, at int64, b DeleteWorkspaceBody) (string, error) {
	w, ok := s.Workspaces[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "there is no workspace %q", b.ID)
	}
	if err := checkVersion(b.Expected, w.Version); err != nil {
		return "", err
	}
	if w.Protected && w.State != WorkspaceDeleting {
		return "", problem.New(problem.Conflict, "workspace %s is protected; first: parley workspace update %s --protected=false", w.Slug, w.Slug)
	}
	if m, waits := s.precopyMove(w.ID); waits {
		if err := s.abortMove(m, at, "the workspace is deleted"); err != nil {
			return "", err
		}
	} else if m, ok := s.MoveOf(w.ID); ok && !m.Over() {
		return "", problem.New(problem.Conflict, "workspace %s is being moved; first: parley migration cancel %d", w.Slug, m.Number)
	}
	for n, m := range s.Moves { // what cells have kept of it goes, too
		if m.Workspace == w.ID && m.Phase == migration.Moved {
			m.Drop = true
			s.Moves[n] = m
		}
	}
	if w.State != WorkspaceDeleting {
		delete(s.creating, w.ID)
		w.State, w.Epoch, w.Version = WorkspaceDeleting, w.Epoch+1, index
		s.Workspaces[w.ID] = w
		s.Deleted[w.ID] = Deleted{ID: w.ID, Slug: w.Slug, Name: w.Name, Cell: w.Cell, Epoch: w.Epoch, Generation: w.Generation, At: at}
		s.pendingDeletes[w.ID] = w.Cell
	}
	maps.DeleteFunc(s.Deleted, func(_ string, d Deleted) bool { return d.Told && d.At < at-tombstoneTTL.Microseconds() })
	if b.CellIsGone {
		s.removeWorkspace(w)
		return fmt.Sprintf("%s %s, cell %s is gone", w.ID, w.Slug, w.Cell), nil
	}
	return w.ID + " " + w.Slug, nil
}

// workspaceGone notes that a deleted workspace's cell has heard of it: nothing of it is
// in the way any more.
func workspaceGone(s *State, _ uint64, _ int64, b ActivateBody) (string, error) {
	d, ok := s.Deleted[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "no workspace %q was deleted", b.ID)
	}
	if d.Epoch != b.Epoch {
		return "", problem.New(problem.Conflict, "the epoch is %d, not %d", d.Epoch, b.Epoch)
	}
	d.Told = true
	s.Deleted[b.ID] = d
	delete(s.pendingDeletes, b.ID)
	if w, ok := s.Workspaces[b.ID]; ok {
		s.removeWorkspace(w)
	}
	return b.ID, nil
}

// cellInUse names what keeps a cell, and how to be rid of it.
func (s *State) cellInUse(cell string) error {
	for _, m := range Sorted(s.Moves, 0, len(s.Moves)) {
		if m.Active() && (m.From == cell || m.To == cell) {
			remedy := "wait for its end: parley migration watch"
			if m.Phase == migration.Moved {
				remedy = "have it dropped: parley migration finalize"
			}
			return problem.New(problem.Conflict, "cell %s has a copy of workspace %s, by a move that is %s; %s %d", cell, m.Slug, m.Phase, remedy, m.Number)
		}
	}
	if s.placed[cell] == 0 {
		return nil
	}
	live, deleting := s.slugsOf(func(w Workspace) bool { return w.Cell == cell })
	if len(live) > 0 {
		return problem.New(problem.Conflict, "cell %s is in use by %s; delete first what is in it: parley workspace delete %s", cell, formatNames("workspace", live), live[0])
	}
	return problem.New(problem.Conflict, "cell %s has not answered yet that it deletes %s; try again, or if the cell is gone for good: parley workspace delete %s --cell-is-gone",
		cell, formatNames("workspace", deleting), deleting[0])
}

// regionInUse does the same for a region. Who only names it keeps it, too.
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
		return problem.New(problem.Conflict, "region %s is in use by %s; try again when that is done", region, blockers[0])
	default:
		return problem.New(problem.Conflict, "region %s is in use by %s; delete that first: %s", region, strings.Join(blockers, ", and by "), strings.Join(commands, ", then "))
	}
}

// slugsOf names workspaces in order, those apart that are being deleted.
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

// formatNames names things, the first few of many.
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
