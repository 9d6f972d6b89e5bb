package state

import (
	"cmp"
	"slices"

	"parley/internal/wire/cellapi"
)

// Dispute is the finding that two copies of a workspace differ, and that no checksum says which is right. It lasts
// until the same two copies are equal, an operator trusts the primary, or a new timeline begins.
type Dispute struct {
	Text        string    `json:"text,omitempty"`
	Cells       [2]string `json:"cells"`
	Generations [2]uint64 `json:"generations"` // in ascending order
	Timeline    uint64    `json:"timeline,omitempty"`
}

// DisputeOf returns a workspace's open Dispute, or the zero value.
func (s *State) DisputeOf(workspace string) Dispute {
	if d := s.Verifications[workspace].Differs; d.Text != "" && d.Timeline == s.Replication[workspace].Timeline {
		return d
	}
	if v := s.ComparisonOf(workspace); v.Differs != "" && v.Index == 0 { // from an earlier release's snapshot
		return s.newDispute(workspace, s.Replication[workspace].Standby.Cell, v.Differs)
	}
	return Dispute{}
}

// LostFilesOf describes the files of a workspace that no copy could repair, or returns "".
func (s *State) LostFilesOf(workspace string) string {
	return cmp.Or(s.Verifications[workspace].Lost, s.VerificationOf(workspace, s.Workspaces[workspace].Cell).Lost)
}

// newDispute returns a Dispute between the primary and the copy in a cell.
func (s *State) newDispute(workspace, cell, text string) Dispute {
	w := s.Workspaces[workspace]
	a, b := w.Generation, s.generationIn(workspace, cell)
	return Dispute{Text: text, Cells: [2]string{w.Cell, cell}, Generations: [2]uint64{min(a, b), max(a, b)}, Timeline: s.Replication[workspace].Timeline}
}

// recordFindings updates a workspace's findings from the scrub of its copy in a cell.
func (s *State) recordFindings(cell string, r cellapi.ScrubResult) {
	id := string(r.Workspace)
	v := s.Verifications[id]
	v.Differs = s.DisputeOf(id)
	found := func(cell, text string) {
		if d := s.newDispute(id, cell, text); v.Differs.Text == "" || v.Differs.Generations == d.Generations {
			if v.Differs.Text != "" && text == "" {
				v.Former = nil // another difference may have waited behind this one
			}
			v.Differs = d
		}
	}
	switch {
	case r.Quick:
	case r.Standby != 0 && (r.Differs != "" || r.Error == ""):
		found(cell, r.Differs)
	case r.Standby == 0 && r.Error == "" && cell == s.Workspaces[id].Cell:
		v.Lost = r.Lost
	}
	for _, result := range r.Comparisons() {
		if !s.isCurrent(id, result) || result.Error != "" {
			continue
		}
		v.Former = append(slices.DeleteFunc(slices.Clone(v.Former), func(o cellapi.FormerResult) bool {
			return o.Cell == result.Cell || !s.isCurrent(id, o)
		}), result)
		if result.Differs != "" {
			found(string(result.Cell), result.Differs)
		}
	}
	if v.Differs.Text == "" {
		v.Differs = Dispute{}
	}
	s.Verifications[id] = v
}
