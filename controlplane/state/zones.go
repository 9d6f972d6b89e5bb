package state

import (
	"maps"
	"slices"
)

// Zones holds the availability zones of the cells and control nodes that belong to no machine. Its maps are replaced, never
// modified in place. The leader records it in Note entries, which release 0.3.0 ignores, so no entry's result may depend on it.
type Zones struct {
	// Cells holds the zones of each cell's gateways, sorted. "" stands for those without one.
	Cells    map[string][]string `json:"cells,omitempty"`
	Controls map[string]string   `json:"controls,omitempty"` // by node ID
}

// Equal reports whether z and o hold the same zones.
func (z Zones) Equal(o Zones) bool {
	return maps.EqualFunc(z.Cells, o.Cells, slices.Equal) && maps.Equal(z.Controls, o.Controls)
}

// ZonesBody is part of a NoteBody.
type ZonesBody struct {
	// Machines corrects the zones of machines, by name. A node that has run release 0.3.0 lacks those that were announced meanwhile.
	Machines map[string]string `json:"machines,omitempty"`
	// Processes, if set, replaces State.Zones.
	Processes *Zones `json:"processes,omitempty"`
}

func (s *State) recordZones(b ZonesBody) {
	for name, zone := range b.Machines {
		if m, ok := s.Machines[name]; ok {
			m.Zone = zone
			s.Machines[name] = m
		}
	}
	if b.Processes != nil {
		s.Zones = *b.Processes
	}
}

// ZoneOfCell returns the zone in which all of a cell runs, or "" if there is no such zone.
func (s *State) ZoneOfCell(id string) string {
	if zones := s.ZonesOfCell(id); len(zones) == 1 {
		return zones[0]
	}
	return ""
}

// SpansZones reports whether a cell is known to run in several zones.
func (s *State) SpansZones(id string) bool {
	zones := s.ZonesOfCell(id)
	return len(zones) > 2 || len(zones) == 2 && zones[0] != ""
}

// ZonesOfCell returns the zones of a cell's machines or processes, sorted. "" stands for those without one.
func (s *State) ZonesOfCell(id string) (zones []string) {
	if m := s.Machines[id]; m.HasCell() {
		return []string{m.Zone}
	}
	if !s.Cells[id].Declared() {
		return s.Zones.Cells[id]
	}
	for _, m := range s.Machines {
		if m.Cell == id && !m.Joining() {
			zones = append(zones, m.Zone)
		}
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

// ZoneOfControl returns the zone of a control node, or "" if it has none.
func (s *State) ZoneOfControl(id string) string {
	if m, ok := s.MachineOf(id); ok {
		return m.Zone
	}
	return s.Zones.Controls[id]
}
