package state

// ZoneOfCell returns the zone in which all of a cell runs, or "" if there is no such zone.
func (s *State) ZoneOfCell(id string) string {
	if m := s.Machines[id]; m.HasCell() {
		return m.Zone
	}
	zone := ""
	for _, m := range s.Machines {
		if m.Cell != id || m.Joining() {
			continue
		}
		if m.Zone == "" || zone != "" && zone != m.Zone {
			return ""
		}
		zone = m.Zone
	}
	return zone
}
