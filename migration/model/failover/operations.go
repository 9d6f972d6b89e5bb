package main

// Long operations do not suspend protection. A standby can be attached and join while a move is copying, and while a restore in the
// primary's cell has set the workspace's data aside. The end of a restore is a forced failover, so only its abort is modeled.

// firstTarget returns the target of the move that is copying when the scenario begins.
func (m *model) firstTarget() uint8 {
	if m.allows&precopies != 0 {
		return 2
	}
	return nobody
}

// mayAttach reports whether cell c can get a new standby. With three cells, a move leaves only the old standby's cell for it.
func (m *model) mayAttach(r *record, c uint8) bool {
	if m.allows&precopies != 0 {
		return r.To != nobody && r.Move == 0 && c != r.To && r.StandbyID == 1
	}
	return c != r.Standby && r.Move == 0
}

// addRestore lets the commands of a restore reach a cell at any time.
func (m *model) addRestore(i uint8) {
	m.add(restores, name(i)+" sets its data aside for a restore", func(s *state) bool {
		c := &s.Cell[i]
		ok := c.Role == primary && c.Aside == 0 && i == 0
		c.Aside = c.Record
		return ok
	})
	m.add(restores, name(i)+" aborts the restore", func(s *state) bool {
		c := &s.Cell[i]
		if c.Aside != 0 && m.flaw == staleUndo {
			c.Record = c.Aside
		}
		c.Aside = 0
		return true
	})
}

// findPromotionOfNewStandby reports a state in which a standby that was attached during the scenario's operation has been promoted with
// an acknowledged post. It proves that the scenario has enough entries for that sequence.
func (m *model) findPromotionOfNewStandby(s state) string {
	r := m.records[s.Raft]
	if s.Acked == 0 || r.Parent == 0 || r.Standby != nobody {
		return ""
	}
	was := m.records[r.Parent]
	if aside := s.Cell[0].Aside; was.StandbyID > 1 && (was.Primary == 2 || aside != 0 && m.records[aside].StandbyID == 1) {
		return "the new standby has taken over"
	}
	return ""
}
