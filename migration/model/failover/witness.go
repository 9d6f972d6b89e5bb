package main

// A machine's etcd rolls back with it, and its partner may be down, so Raft records checkpoints too. A cell verifies
// them before each report, and the leader degrades or promotes a standby only because of a report.

// failsVerification reports whether a cell lacks a checkpoint that Raft has recorded.
func (s *state) failsVerification(c uint8) bool {
	return c == 0 && s.Recorded && s.Lineage == forked && !s.Handled || c == 1 && s.StandbyReverted
}

func (m *model) addWitness() {
	m.add(witnesses, "raft records A's checkpoint", func(s *state) bool {
		s.Recorded = true
		return s.Lineage == lost
	})
	m.add(witnesses, "A verifies the checkpoint in Raft", func(s *state) bool {
		s.Starting, s.Detected = false, true
		return s.failsVerification(0)
	})
	m.add(witnesses, "B is rolled back to before its checkpoint in Raft", func(s *state) bool {
		s.Cell[1].Log, s.Cell[1].Dir, s.StandbyReverted = 0, 0, true
		return s.Lineage == common && m.records[s.Raft].Version == 0
	})
}

// checkWitness requires that the complete copy stays eligible while the other one is known to be outdated.
func (m *model) checkWitness(s *state) string {
	if r := m.records[s.Raft]; r.Primary == 0 && s.failsVerification(0) && r.Status != ready {
		return "a primary that was rolled back serves without the standby that has the complete copy"
	}
	return ""
}
