package main

import "fmt"

// waits reports whether a primary needs the standby's confirmations.
func (m *model) waits(c *cell) bool { return m.records[c.Record].Status != degraded }

// accepts is the standby's check of a sender.
func (m *model) accepts(c *cell, from, id uint8) bool {
	return c.Role == standby && c.StandbyID == id && from == m.records[c.Record].Primary
}

// apply has a cell store an assignment and run the barrier.
func (m *model) apply(s *state, i uint8, id uint32) bool {
	c := &s.Cell[i]
	r, was, role, standbyID, tail := m.records[id], m.records[c.Record], c.Role, c.StandbyID, c.Tail
	if r.Version <= was.Version && m.flaw != lateOrders || s.stopped(i) || r.Epoch < c.MinEpoch || c.Aside != 0 && r.Primary != i {
		return false
	}
	for j := range s.Batch {
		if b := &s.Batch[j]; b.Stage == admitted && b.To == i && m.flaw != noDrain {
			b.Stage = sent // it must pass the check again
		}
	}
	m.takeRole(c, i, r, was)
	c.Record, c.MinEpoch = id, 0
	s.trackDamage(i)
	// Assignments are sent only to the cells that they concern.
	return c.serves() || r.keeps(i) && m.allows&compares != 0 || c.Role != role || c.Tail != tail || c.Role == target && r.Move != was.Move ||
		c.Role == standby && (c.StandbyID != standbyID || r.Primary != was.Primary || r.Move != was.Move)
}

func (m *model) takeRole(c *cell, i uint8, r, was *record) {
	switch {
	case r.Primary == i:
		if !c.serves() { // adopted changes do not wait
			c.Released, c.DirDone, c.Seeded, c.Tail, c.StandbyID = c.Log.len(), c.Dir.len(), false, false, 0
		}
		if m.flaw != noBarrier || !c.serves() { // changes that no longer wait become visible first
			c.Shown = c.Released
		}
		if c.Role = primary; r.From == i {
			c.Role = fenced
		}
	case r.Standby == i && r.Rewound && c.Tail:
		c.Role, c.StandbyID, c.Seeded = standby, r.StandbyID, true
	case r.Standby == i || r.Next == i:
		id := r.StandbyID
		if r.Next == i {
			id = r.NextID
		}
		same := c.StandbyID == id || c.serves() && was.StandbyID == id && m.flaw != swapWipes
		if *c = (cell{Role: standby, StandbyID: id, Log: c.Log, Dir: c.Dir, Seeded: c.Seeded || c.serves()}); !same {
			*c = cell{Role: standby, StandbyID: id}
		}
	case r.keeps(i) && c.Role == standby && !c.Tail:
		*c = cell{Role: deposed, Log: c.Log, Dir: c.Dir, Shown: c.Log.len(), Tail: c.Seeded, Adopted: true}
	case r.keeps(i) && !c.hasCopy():
		*c = cell{}
	case r.keeps(i):
		tail := c.Tail || c.serves() && m.waits(c)
		*c = cell{Role: deposed, Log: c.Log, Dir: c.Dir, Shown: c.Shown, Tail: tail && r.Timeline == was.Timeline, Adopted: c.Adopted}
	case r.retains(i):
		*c = cell{Role: deposed, Log: c.Log, Dir: c.Dir}
	case r.To == i:
		if c.Role != target || r.Move != was.Move {
			*c = cell{Role: target}
		}
	default:
		*c = cell{}
	}
}

func (m *model) addOrders(i uint8) {
	for v := range m.entries + 1 {
		m.add(0, fmt.Sprintf("%s applies version %d", name(i), v), func(s *state) bool {
			id := s.Raft
			for m.records[id].Version > v {
				id = m.records[id].Parent
			}
			return m.records[id].Version == v && m.apply(s, i, id)
		})
	}
	m.add(0, name(i)+" runs a copy pass", func(s *state) bool { return m.pass(s, i) })
	m.add(moves, name(i)+" copies from the fenced source", func(s *state) bool {
		c := &s.Cell[i]
		r := m.records[c.Record]
		if r.To != i || r.Move == 0 {
			return false
		}
		from := &s.Cell[r.From]
		c.Log, c.Dir = c.Log.extend(from.Log.prefix(from.Shown)), from.Dir
		return from.Role == fenced && m.records[from.Record].Move == r.Move
	})
}

// pass has a standby copy what the primary shows. It counts for a join only if the primary has
// already applied the joining assignment.
func (m *model) pass(s *state, i uint8) bool {
	c := &s.Cell[i]
	r, now := m.records[c.Record], m.records[s.Raft]
	p := &s.Cell[r.Primary]
	if c.Role != standby || !p.serves() || s.stopped(r.Primary) || !m.records[p.Record].knows(c.StandbyID) || c.Tail {
		return false
	}
	if m.flaw != bareJournal && !m.witness(s, m.checkpoint(s, r.Primary)) {
		return false
	}
	if !c.Seeded && s.corrupt(r.Primary) {
		s.Corrupt |= 1 << i
	}
	c.Log, c.Dir, c.Seeded = c.Log.extend(p.Log.prefix(p.Shown)), c.Dir.extend(p.Dir), true
	joins := now.Status == joining && m.accepts(c, now.Primary, now.StandbyID) || now.NextStatus == joining && m.accepts(c, now.Primary, now.NextID)
	if joins && (p.Record == s.Raft || m.flaw == earlyPass) {
		s.Report = s.Raft
	}
	return true
}

// addRequests adds what a cell does while it believes that it is the primary. Acknowledging is a
// step of its own, so it also stands for the response to a retry.
func (m *model) addRequests(i uint8) {
	on := func(needs int, label string, do func(*state, *cell) bool) {
		m.add(needs, name(i)+" "+label, func(s *state) bool { return s.Cell[i].serves() && !s.stopped(i) && do(s, &s.Cell[i]) })
	}
	for x, needs := range [...]int{0, twoPosts, revokes, revokes, grants} {
		change := uint8(post + x)
		on(needs, "commits "+describe(change), func(s *state, _ *cell) bool { return m.commit(s, i, change) })
	}
	on(0, "finds that it need not wait", func(_ *state, c *cell) bool {
		c.Released, c.DirDone = c.Log.len(), c.Dir.len()
		return !m.waits(c) || m.flaw == timeout || m.flaw == asideAlone && c.Aside != 0
	})
	on(0, "shows and acknowledges what it may", m.show)
	on(restarts, "restarts its channel server", func(_ *state, c *cell) bool {
		if c.Released = c.Shown; m.flaw == takeoverShows {
			c.Released = c.Log.len()
		}
		return true
	})
	on(resumes, "serves the client from its cursors", m.resume)
}

func (c *cell) commit(x uint8) bool {
	if c.Role != primary || c.Aside != 0 || c.holds(x) || x == left && !c.Dir.has(revocation) {
		return false
	}
	if x >= revocation {
		c.Dir = c.Dir.add(x)
	} else {
		c.Log = c.Log.add(x)
	}
	return true
}

func (m *model) show(s *state, c *cell) bool {
	dir := c.DirDone
	if c.Shown = c.Released; m.flaw == showEarly {
		c.Shown = c.Log.len()
	}
	if m.flaw == directoryAlone {
		dir = c.Dir.len()
	}
	for n := range c.Shown {
		s.Acked |= 1 << c.Log.at(n)
	}
	for n := range dir {
		s.Acked |= 1 << c.Dir.at(n)
	}
	return true
}

// resume continues the client's views. A cursor from another timeline or above the head is reset.
func (m *model) resume(s *state, c *cell) bool {
	timeline, shown, dir := m.records[c.Record].Timeline, c.Log.prefix(c.Shown), c.Dir.prefix(c.DirDone)
	if m.flaw == earlyURev {
		dir = c.Dir
	}
	if timeline != s.ViewTimeline || s.View.len() > shown.len() {
		s.View = 0
	}
	if timeline != s.ViewTimeline || s.DirView.len() > dir.len() {
		s.DirView = 0
	}
	s.View, s.DirView, s.ViewTimeline = s.View.extend(shown), s.DirView.extend(dir), timeline
	s.Gap = s.View != shown || s.DirView != dir
	return c.Role == primary
}

func (m *model) addStream(i uint8) {
	on := func(stage uint8, label string, do func(*state, *cell, *batch) bool) {
		m.add(0, fmt.Sprintf(label, name(i)), func(s *state) bool { return s.Batch[i].Stage == stage && do(s, &s.Cell[i], &s.Batch[i]) })
	}
	on(idle, "%s sends a batch", func(s *state, c *cell, b *batch) bool {
		r := m.records[c.Record]
		*b = batch{Log: c.Log, Dir: c.Dir, Stage: sent, Lineage: m.batchCheckpoint(s, i)}
		b.To, b.StandbyID = m.unconfirmed(r, b)
		return c.serves() && !s.stopped(i) && m.waits(c) && (c.Released < c.Log.len() || c.DirDone < c.Dir.len())
	})
	on(sent, "%s's batch is admitted", func(s *state, _ *cell, b *batch) bool {
		b.Stage = admitted
		to := &s.Cell[b.To]
		if !m.witness(s, b.Lineage) {
			return false
		}
		return m.accepts(to, i, b.StandbyID) && !to.Tail || m.flaw == anySender && to.Role == standby || m.flaw == keepsAccepting && to.Role == primary
	})
	on(admitted, "%s's batch is committed", func(s *state, _ *cell, b *batch) bool {
		to := &s.Cell[b.To]
		if b.Stage, to.Log = confirmed, to.Log.extend(b.Log); m.flaw == logFirst {
			b.Dir = 0
		}
		to.Dir = to.Dir.extend(b.Dir)
		return true
	})
	on(confirmed, "%s gets the confirmation", func(_ *state, c *cell, b *batch) bool {
		r := m.records[c.Record]
		ok := c.serves() && !b.Orphan && (r.knows(b.StandbyID) || m.flaw == oldConfirmation)
		if to, id := m.unconfirmed(r, b); id != 0 && m.flaw != oldConfirmation {
			b.Stage, b.To, b.StandbyID, b.Earlier = sent, to, id, b.StandbyID
			return ok
		}
		c.Released, c.DirDone = max(c.Released, b.Log.len()), max(c.DirDone, b.Dir.len())
		*b = batch{}
		return ok
	})
	m.add(0, name(i)+"'s batch is lost", func(s *state) bool {
		s.Batch[i] = batch{}
		return true
	})
}
