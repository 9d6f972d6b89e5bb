package main

// An evacuation has no entries or fencing of its own. At any moment, rightly or wrongly, the leader may swap a live primary with
// its ready standby, fail over in the middle of that swap, and gradually replace the standby on the former primary's machine.

// mayMove reports whether the scenario allows a move to cell c. Without the other moves, the search can cover a whole evacuation.
func (m *model) mayMove(r *record, c uint8) bool {
	if m.allows&precopies != 0 {
		return c == r.To
	}
	return m.allows&evacuates == 0 || c == r.Standby && r.Status == ready
}

// findEvacuation reports a state that ends the longest evacuation of A, with an acknowledged post. It proves that the scenario
// has enough entries for that sequence.
func (m *model) findEvacuation(s state) string {
	r := m.records[s.Raft]
	if s.Acked == 0 || r.Primary != 1 || r.Standby != 2 || r.Status != ready || m.records[r.Parent].NextStatus != joining {
		return ""
	}
	for ; r.Parent != 0; r = m.records[r.Parent] {
		if was := m.records[r.Parent]; was.Move != 0 && r.keeps(was.From) {
			return "a failover interrupted the swap, and A has lost both roles"
		}
	}
	return ""
}
