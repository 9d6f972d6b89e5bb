package placement

import (
	"slices"

	"parley/internal/topology"
)

// SharesZone reports whether the loss of one zone would take both cells.
func (c *Cell) SharesZone(o Cell) bool {
	return c.Zone != "" && c.Zone == o.Zone && c.Region == o.Region
}

// separation says whether a cell survives the loss of another cell's zone. A higher value is safer.
type separation int

const (
	sameZone separation = iota
	unknownZone
	otherZone
)

// separationFrom returns the separation of c from a primary that has a zone.
func (c *Cell) separationFrom(primary Cell) separation {
	switch {
	case c.SharesZone(primary):
		return sameZone
	case c.Region == primary.Region && c.Zone == "" && !c.SpansZones:
		return unknownZone
	default:
		return otherZone
	}
}

// SpreadStandbys returns a cell in another zone for each standby that shares its primary's zone, as far as one is eligible. Each
// choice counts against the later ones. admit can postpone a choice, and is called once for each.
func SpreadStandbys(s State, requests []StandbyRequest, admit func(topology.CellID) bool) map[topology.WorkspaceID]topology.CellID {
	s.Cells = slices.Clone(s.Cells)
	index := make(map[topology.CellID]*Cell, len(s.Cells))
	for i := range s.Cells {
		index[s.Cells[i].ID] = &s.Cells[i]
	}
	chosen := map[topology.WorkspaceID]topology.CellID{}
	for _, r := range requests {
		primary := s.cell(r.Primary)
		if !primary.SharesZone(s.cell(r.Standby)) {
			continue
		}
		c := index[DecideStandby(s, r).Cell]
		if c == nil || c.separationFrom(primary) != otherZone || r.SameRegion && c.Region != primary.Region || !admit(c.ID) {
			continue
		}
		c.AddStandby(primary, r.Request)
		chosen[r.Workspace] = c.ID
	}
	return chosen
}
