package main

// A primary's heartbeat names its epoch. A standby that accepts it renews the lease for reads, and one that knows a later
// primary ends the sender's role.

func (m *model) addLease(i uint8) {
	m.add(leases, name(i)+" sends a heartbeat", func(s *state) bool {
		c := &s.Cell[i]
		own := m.records[c.Record]
		if own.Standby == nobody || c.Role != primary && (c.Role != fenced || m.flaw != deposesSource) {
			return false
		}
		peer := &s.Cell[own.Standby]
		theirs := m.records[peer.Record]
		switch accepts := peer.Role == standby && theirs.Epoch <= own.Epoch; {
		case accepts || m.flaw == anyResponse:
			if peer.serves() && theirs.Epoch > own.Epoch {
				s.Bad = "a promoted standby renewed the lease of its former primary"
			}
		case theirs.Epoch > own.Epoch && theirs.Primary != i:
			*c = cell{Record: c.Record, Role: deposed, Log: c.Log, Dir: c.Dir, Shown: c.Shown, Tail: m.waits(c) && theirs.Timeline == own.Timeline, MinEpoch: theirs.Epoch}
			if m.records[s.Raft].Epoch == own.Epoch {
				s.Bad = "a refusal ended the role of the current primary"
			}
		}
		return true
	})
}
