package main

// Once, the standby loses the last change that it has confirmed, or one of its files is damaged. A former primary may
// boot at any later time. A former copy is compared with the primary before it is truncated or deleted.

// damage is the part of the state that only scenarios with damage use.
type damage struct {
	Struck    bool  // the one fault has happened
	Restarted uint8 // a bit for each standby that has restarted, and has not verified since that it has all of the primary's log
	Doubted   bool  // such a standby was promoted
	Corrupt   uint8 // a bit for each copy with the damaged file
}

func (d damage) corrupt(c uint8) bool { return d.Corrupt>>c&1 == 1 }

func (m *model) addDamage() {
	strikes := func(s *state) bool {
		ok := !s.Struck && s.Cell[1].Role == standby && m.records[s.Raft].Version == 0
		s.Struck = true
		return ok
	}
	m.add(tears, "B restarts without its last change", func(s *state) bool {
		b := &s.Cell[1]
		n := b.Log.len()
		b.Log, s.Restarted = b.Log.prefix(max(n, 1)-1), 1<<1
		return strikes(s) && n > 0
	})
	m.add(tears, "A boots late, and its history lacks its last change", func(s *state) bool {
		a := &s.Cell[0]
		a.Shown = max(a.Shown, 1) - 1
		return a.Role == deposed
	})
	m.add(tears, "B verifies its log", func(s *state) bool {
		b, p := &s.Cell[1], &s.Cell[m.records[s.Cell[1].Record].Primary]
		want := p.Log
		if m.flaw == verifiesShown { // a confirmation from before the restart may still be in flight
			want = want.prefix(p.Shown)
		}
		s.Restarted = 0
		return b.Role == standby && p.serves() && b.Log.shared(want) == want
	})
	m.add(corrupts, "a file of B is damaged", func(s *state) bool {
		s.Corrupt = 1 << 1
		return strikes(s)
	})
}

func (m *model) addGate(i uint8) {
	m.add(corrupts, "the primary repairs its file from "+name(i), func(s *state) bool {
		r := m.records[s.Raft]
		s.Corrupt &^= 1 << r.Primary
		return m.comparable(s, r, i) && !s.corrupt(i)
	})
	m.entry(compares, name(i)+"'s former copy is retained and reported", func(s *state, r *record) bool {
		ok := m.comparable(s, r, i) && m.hasLostChanges(s, r, i)
		r.Kept &^= 1 << i
		r.Retained |= 1 << i
		return ok
	})
	m.entry(compares, name(i)+"'s former copy is deleted", func(s *state, r *record) bool {
		other := i
		if m.flaw == comparesClone {
			other = r.Standby
		}
		ok := r.Status == ready && m.comparable(s, r, i) && !m.hasLostChanges(s, r, other) && s.corrupt(other) == s.corrupt(r.Primary)
		r.Kept &^= 1 << i
		return ok
	})
}

// comparable reports whether a former copy no longer changes, and the current primary serves.
func (m *model) comparable(s *state, r *record, i uint8) bool {
	p := &s.Cell[r.Primary]
	return r.keeps(i) && s.Cell[i].Role == deposed && s.Cell[i].Record == s.Raft && p.serves() && m.records[p.Record].Epoch == r.Epoch
}

// hasLostChanges reports whether a copy has a change that the primary lacks and that may have been acknowledged.
func (m *model) hasLostChanges(s *state, r *record, i uint8) bool {
	c, p := &s.Cell[i], &s.Cell[r.Primary]
	shared := c.Log.shared(p.Log.prefix(p.Shown)).len() // the rest is the primary's own, even if a client has repeated a post
	return shared < c.Shown && !c.Adopted || s.Doubted && m.flaw != trustsRestart && shared < c.Log.len()
}

// mayCatchUp reports whether the comparison lets a former copy become the standby.
func (m *model) mayCatchUp(s *state, r *record, i uint8) bool {
	if m.allows&compares == 0 || m.flaw == noComparison {
		return true
	}
	c := &s.Cell[i]
	continues := c.Log.shared(s.Cell[r.Primary].Log).len() >= c.Shown
	return m.comparable(s, r, i) && !m.hasLostChanges(s, r, i) && continues
}

// trackDamage follows the assignment that a cell has applied.
func (s *state) trackDamage(i uint8) {
	c := &s.Cell[i]
	s.Doubted = s.Doubted || c.serves() && s.Restarted>>i&1 == 1
	if !c.hasCopy() {
		s.Corrupt &^= 1 << i
	}
}

func (c *cell) hasCopy() bool { return c.serves() || c.Seeded || c.Role == deposed }

func (m *model) checkDamage(s *state) string {
	for i := range uint8(cells) {
		if s.Corrupt == 0 || s.Cell[i].hasCopy() && !s.corrupt(i) {
			return ""
		}
	}
	return "the last intact copy of a file was deleted"
}
