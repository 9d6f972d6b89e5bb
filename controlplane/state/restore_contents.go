package state

import (
	"cmp"

	"parley/internal/wire/cellapi"
)

// Classify compares a cell's row with the placement records. newest is true unless the records
// show that the cell's copy is obsolete or incomplete. listed is true if they place the workspace
// in that cell.
func (s *State) Classify(cell string, h cellapi.Holding) (name string, newest, listed bool) {
	w, known := s.Workspaces[string(h.Workspace)]
	d, deleted := s.Deleted[string(h.Workspace)]
	name = cmp.Or(w.Slug, h.Slug, string(h.Workspace))
	if !h.Owns() {
		return name, false, false
	}
	if deleted && d.Epoch > uint64(h.Epoch) {
		return name, false, false
	}
	return name, !known || w.Cell == cell || w.Epoch <= uint64(h.Epoch), w.Cell == cell
}
