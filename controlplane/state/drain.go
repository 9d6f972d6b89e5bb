package state

import (
	"maps"
	"slices"

	"parley/migration"
)

// Entry types of an operator's drain. Release 0.3.0 lacks them. An evacuation begins and ends in a Note.
const (
	BeginDrain  Type = "drain.begin"  // also resumes a drain, with new options
	StopDrain   Type = "drain.stop"   // it starts no further moves
	FinishDrain Type = "drain.finish" // nothing is left to move out, or some workspaces have returned
	UndoDrain   Type = "drain.undo"
)

func drainAppliers() map[Type]applier {
	return map[Type]applier{
		BeginDrain: withBody(beginDrain), StopDrain: withBody(stopDrain), FinishDrain: withBody(finishDrain), UndoDrain: withBody(undoDrain),
	}
}

// Kinds of a drain.
const (
	DrainMachine = "machine"
	DrainEdge    = "edge"
	DrainCell    = "cell"
	DrainZone    = "zone"
	DrainRegion  = "region"
	// Evacuation is the leader's own drain of a slow machine, or of a process that belongs to none.
	Evacuation = "evacuation"
)

// MaxDrainMoves limits the concurrent moves that an operator can ask for.
const MaxDrainMoves = 20

// DrainTarget identifies a drain.
type DrainTarget struct {
	Kind   string `json:"kind"`
	Target string `json:"target"`
	Region string `json:"region,omitempty"` // only of a zone
}

// Name returns the target's name, with its region if it is a zone.
func (t DrainTarget) Name() string {
	if t.Region != "" {
		return t.Region + "/" + t.Target
	}
	return t.Target
}

// String returns the kind and the name, such as "zone eu/a".
func (t DrainTarget) String() string { return t.Kind + " " + t.Name() }

// Planned reports whether an operator has asked for the drain.
func (t DrainTarget) Planned() bool { return t.Kind != Evacuation }

// Urgent reports whether the drain swaps primaries with their standbys, instead of moving them at a limited pace.
func (t DrainTarget) Urgent() bool { return t.Kind == Evacuation || t.Kind == DrainZone }

// Covers reports whether the drain takes the edge, the gateways and the leadership of a machine out of service, or of a
// process that belongs to none.
func (t DrainTarget) Covers(name, region, zone string) bool {
	if t.Kind == DrainZone {
		return zone == t.Target && region == t.Region
	}
	return (t.Kind == DrainMachine || t.Kind == Evacuation) && name == t.Target
}

// DrainOptions holds what an operator has chosen for a drain's moves.
type DrainOptions struct {
	Reason   string `json:"reason,omitempty"`
	ToRegion string `json:"to_region,omitempty"`
	AtOnce   int    `json:"at_once,omitempty"`
	PauseMax int64  `json:"pause_max,omitempty"` // µs
	Rate     int64  `json:"rate,omitempty"`      // bytes per second and move
	// OtherRegions lets a workspace leave a home region that has no room, and a default standby stay if no other cell can hold it.
	OtherRegions bool `json:"other_regions,omitempty"`
	// AllowProtectionLoss lets a workspace lose a protection, its standby included, if no other cell provides it.
	AllowProtectionLoss bool `json:"allow_protection_loss,omitempty"`
}

// Drain keeps users and workspaces away from a target. It changes no cell's record, and only the leader acts on it, so the
// result of no other entry depends on it.
type Drain struct {
	DrainTarget
	DrainOptions
	Actor     string `json:"actor,omitempty"`
	StoppedBy string `json:"stopped_by,omitempty"`
	// These are Unix times in µs. An operator's drain lasts until it is undone, and its record until the workspaces have returned.
	Began    int64 `json:"began"`
	Finished int64 `json:"finished,omitempty"`
	Ended    int64 `json:"ended,omitempty"`
	// Origins has the workspaces that return when it is undone, by ID. It is replaced, never modified in place.
	Origins map[string]Origin `json:"origins,omitempty"`
	// Workspaces counts the origins, including those of the workspaces that have returned.
	Workspaces int `json:"workspaces,omitempty"`

	// The remaining fields describe an evacuation.
	Cell  string `json:"cell,omitempty"` // whose workspaces leave; empty if the target runs none alone
	Zone  string `json:"zone,omitempty"` // of the target, with its region
	Cause string `json:"cause,omitempty"`
	// Recurrences counts the target's earlier evacuations, as far as less than recurrencePeriod lay between them.
	Recurrences int `json:"recurrences,omitempty"`
}

// Origin is where a workspace was when a drain began.
type Origin struct {
	Primary  string `json:"primary,omitempty"` // empty once an operator has moved it
	Standby  string `json:"standby,omitempty"` // empty if it had none, or an operator has since chosen one
	ToRegion string `json:"to_region,omitempty"`
}

// Returning reports whether the drain was undone, and its workspaces are moving back.
func (d Drain) Returning() bool { return d.Planned() && d.Ended != 0 }

// MoveActor returns the actor of the drain's moves in its current direction.
func (d Drain) MoveActor() string {
	switch {
	case !d.Planned():
		return Evacuation
	case d.Returning():
		return "undrain of " + d.String()
	default:
		return "drain of " + d.String()
	}
}

// Owns reports whether the drain has started a move, in its current direction.
func (d Drain) Owns(m migration.Move) bool {
	return m.Actor == d.MoveActor() && m.Begun >= max(d.Began, d.Ended) && (d.Planned() || m.From == d.Cell)
}

// AdmitsStandbys reports whether a drained cell still gets a standby that no other cell can hold.
func (d Drain) AdmitsStandbys() bool {
	return (d.Urgent() || d.Kind == DrainMachine) && !d.AllowProtectionLoss
}

// Draining returns the drains and evacuations that are in force, sorted by kind and name.
func (h Health) Draining() []Drain {
	return slices.DeleteFunc(Sorted(h.Drains, "", len(h.Drains)), func(d Drain) bool { return d.Ended != 0 })
}

// HasPlannedDrains reports whether there is a record of an operator's drain.
func (h Health) HasPlannedDrains() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(h.Drains)), Drain.Planned)
}

func (s *State) drainsCell(d Drain, cell string) bool {
	switch d.Kind {
	case Evacuation:
		return d.Cell == cell
	case DrainCell, DrainMachine:
		return d.Target == cell
	case DrainRegion:
		return s.Cells[cell].Region == d.Target
	default:
		return d.Kind == DrainZone && s.Cells[cell].Region == d.Region && s.ZoneOfCell(cell) == d.Target
	}
}

// CellsOf returns the cells whose workspaces a drain moves, sorted by ID.
func (s *State) CellsOf(d Drain) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Cells)), func(cell string) bool { return !s.drainsCell(d, cell) })
}

// DrainsOf returns the drains and evacuations that are in force for a cell.
func (s *State) DrainsOf(cell string) []Drain {
	if cell == "" || len(s.Health.Drains) == 0 {
		return nil
	}
	return slices.DeleteFunc(s.Health.Draining(), func(d Drain) bool { return !s.drainsCell(d, cell) })
}

// PlannedDrainOf returns an operator's drain that is in force for a cell.
func (s *State) PlannedDrainOf(cell string) (Drain, bool) {
	all := s.DrainsOf(cell)
	if i := slices.IndexFunc(all, Drain.Planned); i >= 0 {
		return all[i], true
	}
	return Drain{}, false
}

// WithDrain returns a cell's record as operators and the cell see it: a drained cell is cordoned.
func (s *State) WithDrain(c Cell) Cell {
	if _, drained := s.PlannedDrainOf(c.ID); drained {
		c.State = CellCordoned
	}
	return c
}

// CellDrained reports whether a drain or an evacuation is in force for a cell.
func (s *State) CellDrained(cell string) bool { return len(s.DrainsOf(cell)) > 0 }

// CellEvacuated reports whether the standbys in a cell must leave it without delay: it is evacuated, or unhealthy in a drained zone.
func (s *State) CellEvacuated(cell string) bool {
	_, unhealthy := s.Health.Verdicts[cell]
	return slices.ContainsFunc(s.DrainsOf(cell), func(d Drain) bool { return !d.Planned() || d.Urgent() && unhealthy })
}

// CellClosed reports whether a drain keeps even those standbys out of a cell that have no other.
func (s *State) CellClosed(cell string) bool {
	return slices.ContainsFunc(s.DrainsOf(cell), func(d Drain) bool { return !d.AdmitsStandbys() })
}

// StandbyWaived reports whether a workspace lacks its standby because the operator of a drain has accepted that.
func (s *State) StandbyWaived(id string) bool {
	for _, d := range s.Health.Drains {
		if _, affected := d.Origins[id]; affected && d.AllowProtectionLoss && d.Ended == 0 {
			return s.Replication[id].Standby.Cell == ""
		}
	}
	return false
}

// IsReturning reports whether a workspace is due to move back after a drain.
func (s *State) IsReturning(id string) bool {
	for _, d := range s.Health.Drains {
		if _, affected := d.Origins[id]; affected && d.Returning() {
			return true
		}
	}
	return false
}
