package state

import (
	"cmp"
	"maps"
	"slices"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// Scrub is what the control plane knows about the condition of a cell's store. Times are in µs, and only
// displayed or used for the weekly schedule. Raft indexes order the events.
type Scrub struct {
	Store     string `json:"store,omitempty"`
	Requested int64  `json:"requested,omitempty"` // by an operator
	// The latest scrub of the whole cell that ran to its end.
	Began    int64 `json:"began,omitempty"`
	Ended    int64 `json:"ended,omitempty"`
	Repaired int   `json:"repaired,omitempty"`

	Damage    string `json:"damage,omitempty"`
	DamagedAt int64  `json:"damaged_at,omitempty"`

	RequestedIndex uint64 `json:"requested_index,omitempty"`
	BeganIndex     uint64 `json:"began_index,omitempty"` // the scrub follows every entry below it
	DamagedIndex   uint64 `json:"damaged_index,omitempty"`
}

// Verifications holds the latest scrub of each copy of a workspace, and its findings.
type Verifications struct {
	Requested    int64          `json:"requested,omitempty"` // when an operator asked for one that has not run yet (µs)
	TrustPrimary bool           `json:"trust_primary,omitempty"`
	Copies       []Verification `json:"copies,omitempty"` // replaced, never modified in place

	RequestedIndex uint64                 `json:"requested_index,omitempty"`
	TrustedIndex   uint64                 `json:"trusted_index,omitempty"` // an operator prefers the primary to the copies that parted before it
	Former         []cellapi.FormerResult `json:"former,omitempty"`        // replaced, never modified in place
	Differs        Dispute                `json:"differs,omitzero"`
	Lost           string                 `json:"lost,omitempty"` // until a scrub finds the primary's files intact
}

// Verification is the result of a scrub for one copy; see cellapi.ScrubResult.
type Verification struct {
	Cell       string `json:"cell"`
	Generation uint64 `json:"generation"`
	Standby    uint64 `json:"standby,omitempty"`
	At         int64  `json:"at"`
	Index      uint64 `json:"index,omitempty"`
	Repaired   int    `json:"repaired,omitempty"`
	Lost       string `json:"lost,omitempty"`
	Differs    string `json:"differs,omitempty"`
	Error      string `json:"error,omitempty"`
}

// Passed reports whether the scrub found the copy to be intact.
func (v Verification) Passed() bool { return v.At != 0 && v.Lost+v.Differs+v.Error == "" }

// IntegrityBody is the part of a Note that updates State.Checkpoints, State.Scrubs and State.Verifications. Earlier
// builds ignore it, so no entry may depend on those.
type IntegrityBody struct {
	Checkpoints map[string]cellapi.Checkpoint `json:"checkpoints,omitempty"`
	Damage      map[string]string             `json:"damage,omitempty"` // by cell

	// An operator's request.
	Cells        []string `json:"cells,omitempty"`
	Workspaces   []string `json:"workspaces,omitempty"`
	TrustPrimary bool     `json:"trust_primary,omitempty"`

	Reports []ScrubReport `json:"reports,omitempty"`
	// Answered lists the workspaces whose earlier requests the reports answer.
	Answered []string `json:"answered,omitempty"`
	Began    int64    `json:"began,omitempty"`
	// BeganIndex is as in Scrub. Earlier releases omit it.
	BeganIndex uint64 `json:"began_index,omitempty"`
}

// ScrubReport is the outcome of a scrub in one cell.
type ScrubReport struct {
	Cell    string                `json:"cell"`
	Whole   bool                  `json:"whole,omitempty"`
	Damage  string                `json:"damage,omitempty"`
	Results []cellapi.ScrubResult `json:"results,omitempty"`
}

// ScrubOf returns the record of a cell's current store.
func (s *State) ScrubOf(cell string) Scrub {
	if scrub := s.Scrubs[cell]; scrub.Store == s.Cells[cell].Store {
		return scrub
	}
	return Scrub{Store: s.Cells[cell].Store}
}

// VerificationOf returns the latest scrub of the copy that a cell has of a workspace, or the zero value.
func (s *State) VerificationOf(workspace, cell string) Verification {
	for _, v := range s.Verifications[workspace].Copies {
		if v.Cell == cell && v.Generation == s.generationIn(workspace, cell) {
			return v
		}
	}
	return Verification{}
}

// ComparisonOf returns the latest comparison of a workspace's standby with its primary, or the zero value. A swap
// since then does not matter.
func (s *State) ComparisonOf(workspace string) (latest Verification) {
	for _, v := range s.Verifications[workspace].Copies {
		if v.Standby != 0 && v.Standby == s.Replication[workspace].Standby.ID && v.Index >= latest.Index {
			latest = v
		}
	}
	return latest
}

// generationIn returns the generation of a workspace's copy in a cell, or 0.
func (s *State) generationIn(workspace, cell string) uint64 {
	w, r := s.Workspaces[workspace], s.Replication[workspace]
	switch cell {
	case w.Cell:
		return w.Generation
	case r.Standby.Cell:
		return r.Standby.Generation
	default:
		f, _ := r.FormerIn(cell)
		return f.Generation
	}
}

func (s *State) recordIntegrity(b IntegrityBody, index uint64, at int64) {
	b.BeganIndex = cmp.Or(b.BeganIndex, index)
	for cell, c := range b.Checkpoints {
		if was := s.Checkpoints[cell]; c.Store != was.Store || c.Seq > was.Seq {
			s.Checkpoints[cell] = c
		}
	}
	for cell, what := range b.Damage {
		s.Scrubs[cell] = s.ScrubOf(cell).withDamage(what, index, at)
	}
	for _, cell := range b.Cells {
		scrub := s.ScrubOf(cell)
		scrub.Requested, scrub.RequestedIndex = at, index
		s.Scrubs[cell] = scrub
	}
	for _, id := range b.Workspaces {
		v := s.Verifications[id]
		v.Requested, v.RequestedIndex, v.TrustPrimary = at, index, b.TrustPrimary
		s.Verifications[id] = v
	}
	for _, id := range b.Answered {
		if v := s.Verifications[id]; v.RequestedIndex < b.BeganIndex {
			s.Verifications[id] = v.answered()
		}
	}
	for _, report := range b.Reports {
		s.recordScrub(report, b, index, at)
	}
	if len(b.Reports) > 0 {
		s.pruneIntegrity()
	}
}

// answered returns v without its request.
func (v Verifications) answered() Verifications {
	if v.TrustPrimary {
		v.TrustedIndex, v.Differs, v.Former = v.RequestedIndex, Dispute{}, nil
	}
	v.Requested, v.RequestedIndex, v.TrustPrimary = 0, 0, false
	return v
}

func (scrub Scrub) withDamage(what string, index uint64, at int64) Scrub {
	if scrub.Damage == "" {
		scrub.Damage, scrub.DamagedAt, scrub.DamagedIndex = what, at, index
	}
	return scrub
}

func (s *State) recordScrub(report ScrubReport, b IntegrityBody, index uint64, at int64) {
	repaired := 0
	for _, r := range report.Results {
		if s.recordFindings(report.Cell, r); r.Quick {
			continue
		}
		id := string(r.Workspace)
		v := s.Verifications[id]
		v.Copies = slices.DeleteFunc(slices.Clone(v.Copies), func(o Verification) bool { return o.Cell == report.Cell || s.generationIn(id, o.Cell) != o.Generation })
		v.Copies = append(v.Copies, Verification{
			Cell: report.Cell, Generation: uint64(r.Generation), Standby: uint64(r.Standby), At: at, Index: index,
			Repaired: r.Repaired, Lost: r.Lost, Differs: r.Differs, Error: r.Error,
		})
		s.Verifications[id], repaired = v, repaired+r.Repaired
	}
	if !report.Whole {
		return
	}
	scrub := s.ScrubOf(report.Cell)
	scrub.Began, scrub.BeganIndex, scrub.Ended, scrub.Repaired = b.Began, b.BeganIndex, at, repaired
	if report.Damage != "" {
		scrub = scrub.withDamage(report.Damage, index, at)
	} else if scrub.DamagedIndex < b.BeganIndex { // an operator has put intact files back
		scrub.Damage, scrub.DamagedAt, scrub.DamagedIndex = "", 0, 0
	}
	s.Scrubs[report.Cell] = scrub
}

// pruneIntegrity deletes the records of cells and workspaces that no longer exist.
func (s *State) pruneIntegrity() {
	maps.DeleteFunc(s.Checkpoints, func(cell string, _ cellapi.Checkpoint) bool { return s.Cells[cell].ID == "" })
	maps.DeleteFunc(s.Scrubs, func(cell string, _ Scrub) bool { return s.Cells[cell].ID == "" })
	maps.DeleteFunc(s.Verifications, func(id string, _ Verifications) bool { return s.Workspaces[id].ID == "" })
}

// RebuildCell is the entry type that makes a damaged cell start again with empty stores.
const RebuildCell Type = "cell.rebuild"

// RebuildBody is the body of RebuildCell.
type RebuildBody struct {
	ID    string `json:"id"`
	Store string `json:"store"`
}

// CheckRebuild returns an error while a cell has data that no other cell is meant to have.
func (s *State) CheckRebuild(cell string) error {
	if served, _ := s.slugsOf(func(w Workspace) bool { return w.Cell == cell }); len(served) > 0 {
		return problem.New(problem.Conflict, "it serves %s", formatNames("workspace", served))
	}
	if retained := s.replicated(func(_ Workspace, r Replication) bool { f, _ := r.FormerIn(cell); return f.Retained }); len(retained) > 0 {
		return problem.New(problem.Conflict, "it retains a copy of %s", formatNames("workspace", slugsOf(retained)))
	}
	for _, m := range Sorted(s.Moves, 0, len(s.Moves)) {
		if !m.Over() && (m.From == cell || m.To == cell) {
			return problem.New(problem.Conflict, "it takes part in move %d", m.Number)
		}
	}
	if _, restoring := s.FindRestore(func(r WorkspaceRestore) bool { return r.Cell == cell && r.Ended == 0 }); restoring {
		return problem.New(problem.Conflict, "a workspace is being restored in it")
	}
	return nil
}

// rebuildCell forgets the cell's copies. The cell accepts no new ones until it has reported another store.
func rebuildCell(s *State, index uint64, at int64, b RebuildBody) (string, error) {
	c, ok := s.Cells[b.ID]
	if !ok || c.Discard != "" {
		return "", problem.New(problem.Conflict, "cell %.80q does not exist, or is already being rebuilt", b.ID)
	}
	if err := s.CheckRebuild(c.ID); err != nil {
		return "", err
	}
	s.forgetCopiesIn(c.ID, index, at)
	c.Discard = b.Store
	s.Cells[c.ID] = c
	return c.ID, nil
}
