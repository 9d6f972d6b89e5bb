package main

// A former primary or standby keeps its copy until a standby is ready. It can become that standby by discarding the changes
// that the primary lacks, and an operator can force a failover to it.

func (m *model) addRewind(i uint8) {
	m.entry(rewinds, name(i)+" is the standby with its former copy", func(s *state, r *record) bool {
		ok := r.keeps(i) && r.Status == degraded && s.Cell[i].Tail && m.mayCatchUp(s, r, i)
		m.keepStandby(r)
		r.Standby, r.StandbyID, r.Rewound = i, r.Version+1, true
		r.Kept &^= 1 << i
		return ok
	})
	m.entry(rewinds|forces, "forced failover to "+name(i)+"'s former copy", func(_ *state, r *record) bool {
		ok := r.keeps(i)
		r.Retained |= 1 << r.Primary
		r.Kept &^= 1 << i
		r.Standby, r.Forced = i, true
		r.Timeline++
		m.promote(r)
		return ok
	})
	m.add(rewinds|restarts, name(i)+" recovers its channel while it is not the primary", func(s *state) bool {
		c := &s.Cell[i]
		c.Shown = c.Log.len()
		return c.Tail && m.flaw == showsTail
	})
	m.add(rewinds, name(i)+" rewinds", func(s *state) bool { return m.rewind(s, &s.Cell[i]) })
}

// rewind keeps the longest prefix that the primary shows too.
func (m *model) rewind(s *state, c *cell) bool {
	p := &s.Cell[m.records[c.Record].Primary]
	if c.Role != standby || !c.Tail || !p.serves() || !m.records[p.Record].knows(c.StandbyID) {
		return false
	}
	was := *c
	if m.flaw != keepsTail {
		c.Log, c.Dir = c.Log.shared(p.Log.prefix(p.Shown)), p.Dir
	}
	if was.Adopted {
		c.Log = was.Log
	}
	if m.flaw == rewindsAll { // as if history lagged
		c.Log, c.Shown = 0, 0
	}
	if c.Log.len() < c.Shown {
		s.Bad = "a rewind discarded a change that the cell had applied to its history"
	}
	if x := was.Log.at(c.Log.len()); x != 0 && x == p.Log.at(c.Log.len()) && s.Acked>>x&1 == 1 {
		s.Bad = describe(x) + " was acknowledged, and a rewind discarded it"
	}
	c.Tail, c.Adopted, c.Shown = false, false, 0
	return true
}

// keepStandby makes a standby that is being replaced a former copy.
func (m *model) keepStandby(r *record) {
	if m.allows&compares != 0 && r.Standby != nobody {
		r.Kept |= 1 << r.Standby
	}
}

// shared returns the longest common prefix.
func (l log) shared(o log) log {
	n := min(l.len(), o.len())
	for l.prefix(n) != o.prefix(n) {
		n--
	}
	return l.prefix(n)
}
