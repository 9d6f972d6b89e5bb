package main

// A ready standby stays until its replacement is ready. While the replacement joins, the primary waits for both.

func (r *record) knows(id uint8) bool { return id != 0 && (id == r.StandbyID || id == r.NextID) }
func (r *record) endReplacement()     { r.Next, r.NextID, r.NextStatus = nobody, 0, degraded }

func (r *record) useReplacement() {
	r.Standby, r.StandbyID, r.Status = r.Next, r.NextID, r.NextStatus
	r.endReplacement()
}

// unconfirmed returns a standby that the primary waits for and that has not confirmed b. Its ID is 0 if there is none.
func (m *model) unconfirmed(r *record, b *batch) (c, id uint8) {
	lacks := func(id uint8) bool { return id != b.StandbyID && id != b.Earlier }
	switch {
	case lacks(r.StandbyID) && (m.flaw != skipReplaced || r.NextStatus != joining):
		return r.Standby, r.StandbyID
	case r.NextStatus == joining && lacks(r.NextID) && m.flaw != skipReplacement:
		return r.Next, r.NextID
	default:
		return nobody, 0
	}
}

func (m *model) addReplacement() {
	m.entry(replaces, "the third cell is the replacement", func(_ *state, r *record) bool {
		ok := r.Status == ready && r.NextID == 0 && r.Move == 0
		r.Next, r.NextID = cells-r.Primary-r.Standby, r.Version+1
		return ok
	})
	m.entry(replaces, "replacement joining", func(s *state, r *record) bool {
		ok := r.NextID != 0 && r.NextStatus == degraded && s.Cell[r.Next].Seeded && m.accepts(&s.Cell[r.Next], r.Primary, r.NextID)
		r.NextStatus = joining
		return ok
	})
	m.entry(replaces|degrades, "replacement degraded", func(_ *state, r *record) bool {
		ok := r.NextStatus == joining
		r.NextStatus = degraded
		return ok
	})
	m.entry(replaces, "replacement ready", func(s *state, r *record) bool {
		ok := r.NextStatus == joining && s.Report != 0
		r.NextStatus = ready
		r.useReplacement()
		return ok
	})
}
