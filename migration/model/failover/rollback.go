package main

// A rollback replaces cell A with an earlier snapshot of itself, once, while B is its ready standby.
// Checkpoints are modeled by their lineage: those that A writes between the snapshot and the rollback
// are lost, and those after the rollback do not follow them.

// Lineages of a checkpoint.
const (
	common = iota // written before the snapshot
	lost
	forked
)

// rollback is the part of the state that only scenarios with rollbacks use.
type rollback struct {
	Snapshot  cell
	Lineage   uint8 // of the checkpoints that A writes now
	Committed uint8 // of the checkpoint in A's latest commit to the log
	Witnessed uint8 // of the latest checkpoint that B has admitted
	Starting  bool  // A has restarted, and has neither asked B nor timed out
	Detected  bool  // A serves nothing until Raft has handled the rollback
	Handled   bool

	Recorded        bool // Raft has a lost checkpoint of A
	StandbyReverted bool // B lacks its checkpoint in Raft; A is not rolled back then
}

// hidden reports whether A lacks checkpoints that B has admitted, and Raft has not recorded that yet.
func (r rollback) hidden() bool { return r.Lineage == forked && r.Witnessed == lost && !r.Handled }

// stopped reports whether a cell refuses all requests and assignments.
func (s *state) stopped(i uint8) bool { return i == 0 && (s.Starting || s.Detected) }

// checkpoint returns the lineage of a checkpoint that a cell writes now.
func (m *model) checkpoint(s *state, i uint8) uint8 {
	if i != 0 || s.Handled || m.flaw == oldCheckpoint && s.Lineage == lost {
		return common
	}
	return s.Lineage
}

// commit applies a change. A change of the log includes a checkpoint.
func (m *model) commit(s *state, i, change uint8) bool {
	if i == 0 && change < revocation && m.flaw != bareCommit {
		s.Committed = m.checkpoint(s, i)
	}
	return s.Cell[i].commit(change)
}

// batchCheckpoint returns the lineage of the oldest checkpoint that a batch may have. Only a directory write needs
// a new one.
func (m *model) batchCheckpoint(s *state, i uint8) uint8 {
	if c := &s.Cell[i]; i != 0 || s.Handled || c.DirDone < c.Dir.len() {
		return m.checkpoint(s, i)
	}
	return s.Committed
}

// witness is the standby's check that a checkpoint follows the latest one that it has admitted.
func (m *model) witness(s *state, lineage uint8) bool {
	if lineage == common {
		return true
	}
	if s.Witnessed != common && s.Witnessed != lineage {
		return m.flaw == anyCheckpoint
	}
	s.Witnessed = lineage
	return true
}

func (m *model) addRollback() {
	m.add(rollbacks, "A is snapshotted", func(s *state) bool {
		ok := s.Lineage == common && !s.StandbyReverted && m.records[s.Raft].Version == 0
		s.Snapshot, s.Lineage = s.Cell[0], lost
		return ok
	})
	revert := func(s *state) bool {
		ok := s.Lineage == lost && m.records[s.Raft].Version == 0
		s.Cell[0], s.Snapshot, s.Lineage, s.Committed = s.Snapshot, cell{}, forked, common
		if b := &s.Batch[0]; b.Lineage == lost {
			b.Orphan = true
		}
		return ok
	}
	m.add(rollbacks, "A resumes from the snapshot of its memory", revert)
	m.add(rollbacks, "A restarts from the snapshot of its disk", func(s *state) bool {
		ok := revert(s)
		s.Starting, s.Cell[0].Released = true, s.Cell[0].Shown
		return ok
	})
	m.add(rollbacks, "A compares its checkpoints with B's", func(s *state) bool {
		s.Starting, s.Detected = false, s.hidden() || s.Detected
		if s.Lineage == forked && s.Witnessed == common { // B refuses the batches that are still in flight
			s.Witnessed = forked
		}
		return true
	})
	m.add(rollbacks, "A starts without B's response", func(s *state) bool {
		s.Starting = false
		return true
	})
	m.entry(rollbacks, "rollback handled", m.handleRollback)
}

// handleRollback starts a timeline in A and retains the standby, unless the workspace has failed over.
func (m *model) handleRollback(s *state, r *record) bool {
	ok := s.Detected && (r.Primary != 0 || r.Status != ready || m.flaw == keepsPrimary)
	s.Detected, s.Handled, s.Gap = false, true, false
	s.Cell[0].Role = deposed // until it gets an assignment with a higher epoch
	s.Cell[0].Record, s.Batch[0] = s.Raft, batch{}
	if r.Primary != 0 {
		return ok
	}
	if m.flaw != dropStandby {
		r.Retained |= 1 << r.Standby
	}
	if m.flaw != sameTimeline {
		r.Timeline++
	}
	r.Forced = r.Status != ready
	r.Standby, r.StandbyID, r.Status = nobody, 0, degraded
	return ok
}
