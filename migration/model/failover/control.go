package main

// entry adds a kind of Raft entry.
func (m *model) entry(needs int, label string, do func(*state, *record) bool) {
	r := new(record)
	m.add(needs, "raft: "+label, func(s *state) bool {
		*r = *m.records[s.Raft]
		r.Parent = s.Raft
		if r.Version++; r.Version > m.entries || !do(s, r) {
			return false
		}
		s.Raft = m.intern(*r)
		if m.flaw != staleReport {
			s.Report = 0 // its version can never match again
		}
		return true
	})
}

func (m *model) addControlPlane() {
	m.entry(degrades, "degraded", func(s *state, r *record) bool {
		was := r.Status
		if r.Status = degraded; r.NextID != 0 {
			r.useReplacement()
		}
		return was != degraded && (!s.failsVerification(r.Primary) || m.flaw == trustsPrimary)
	})
	m.entry(0, "joining", func(s *state, r *record) bool {
		ok := r.Status == degraded && m.seeded(s, r)
		r.Status = joining
		return ok
	})
	m.entry(0, "ready", func(s *state, r *record) bool {
		ok := r.Status == joining && s.Report != 0
		if r.Status = ready; m.allows&compares == 0 {
			r.Kept = 0
		}
		return ok
	})
	m.entry(0, "automatic failover", func(s *state, r *record) bool {
		ok := r.Status == ready || m.flaw == promoteJoining && r.Status == joining
		if m.allows&rewinds != 0 {
			r.Kept |= 1 << r.Primary
		}
		m.promote(r)
		return ok && (!s.failsVerification(r.Primary) || m.flaw == trustsStandby)
	})
	m.entry(forces, "forced failover", m.force)
	m.entry(moves, "move aborted", func(_ *state, r *record) bool {
		ok := r.To != nobody
		r.endMove()
		return ok
	})
	m.entry(moves, "move committed", m.commitMove)
	for c := range uint8(cells) {
		m.addEntriesFor(c)
	}
}

func (m *model) addEntriesFor(c uint8) {
	m.entry(attaches, name(c)+" is the new standby", func(_ *state, r *record) bool {
		ok := c != r.Primary && m.mayAttach(r, c) && !r.retains(c) && !r.keeps(c)
		m.keepStandby(r)
		r.Standby, r.StandbyID, r.Rewound = c, r.Version+1, false
		if m.flaw != inheritReady {
			r.Status = degraded
		}
		return ok
	})
	m.entry(moves, "move to "+name(c)+" is switching", func(_ *state, r *record) bool {
		ok := r.Move == 0 && c != r.Primary && !r.retains(c) && m.mayMove(r, c)
		r.From, r.To, r.Move = r.Primary, c, r.Version
		r.endReplacement()
		return ok
	})
	m.entry(forces, name(c)+"'s retained copy is discarded", func(s *state, r *record) bool {
		ok := r.retains(c) && s.Cell[c].Role == deposed
		r.Retained &^= 1 << c
		r.Discarded = true
		return ok
	})
}

// seeded reports whether the record's standby has a complete copy.
func (m *model) seeded(s *state, r *record) bool {
	return r.Standby != nobody && s.Cell[r.Standby].Seeded && m.accepts(&s.Cell[r.Standby], r.Primary, r.StandbyID)
}

// promote makes the standby the primary. The timeline stays, so that clients keep their cursors.
func (m *model) promote(r *record) {
	r.Primary, r.Epoch = r.Standby, r.Epoch+1
	r.Standby, r.StandbyID, r.Status, r.Rewound = nobody, 0, degraded, false
	r.endReplacement()
	if m.flaw != moveSurvives {
		r.endMove()
	}
}

// force promotes a standby that is not ready, starts a timeline and retains the old copy.
func (m *model) force(s *state, r *record) bool {
	ok := r.Status != ready && m.seeded(s, r)
	if m.flaw != dropForced {
		r.Retained |= 1 << r.Primary
	}
	if m.flaw != noTimeline {
		r.Timeline++
	}
	m.promote(r)
	r.Forced = true
	return ok
}

// commitMove keeps a ready standby only if it has the source's closed directory.
func (m *model) commitMove(s *state, r *record) bool {
	if r.Move == 0 {
		return false
	}
	from, to := &s.Cell[r.From], &s.Cell[r.To]
	if from.Role != fenced || m.records[from.Record].Move != r.Move || m.records[to.Record].Move != r.Move ||
		from.Shown != from.Log.len() || to.Log != from.Log || to.Dir != from.Dir {
		return false
	}
	if r.Status != ready || s.Cell[r.Standby].Dir != from.Dir && m.flaw != moveUndrained {
		r.Status = degraded
	}
	if r.To == r.Standby { // the two cells swap roles
		r.Standby = r.From
	}
	r.Primary, r.Epoch = r.To, r.Epoch+1
	r.endMove()
	return true
}
