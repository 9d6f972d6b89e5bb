// Counts models two processes that change one workspace while Postgres fails over to an earlier state. If an
// acknowledged change is lost, the change counts must prove it, and the process that made it must notice by the end of
// its next checkpoint. If no change is lost, the workspace must not be locked. The message log loses nothing.
//
// Run: go run ./migration/model/counts
package main

import "parley/migration/model/steps"

const (
	runs        = 2
	changes     = 2
	checkpoints = 3 // per run
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name       string
	ackEarly   bool // a change is acknowledged before its count is in the log
	reuse      bool // a transaction may reuse a count
	noVerify   bool // a checkpoint does not verify the recent counts
	verifyOnce bool // later checkpoints do not verify the latest counts again
}

type store struct {
	Count, Checkpoint [runs]uint8
	Changes           uint8 // a bit for each; only in the directory
}

// The last step that a run's checkpoint has completed.
const (
	idle uint8 = iota
	compared
	checked
	written
)

type run struct {
	Count, Unverified, Verifying uint8
	Pending, Acked               uint8 // changes
	Step, Checkpoint             uint8
	MustNotice                   bool // its checkpoint began after the loss of a change that it had acknowledged
}

type state struct {
	Directory, Replica, Log store
	R                       [runs]run
	Made                    uint8
	FailedOver, Declared    bool
	Bad                     string
}

type actions = steps.Actions[state]

func (s *state) countsShowLoss() bool {
	return s.Directory.Count[0] < s.Log.Count[0] || s.Directory.Count[1] < s.Log.Count[1]
}

func (v variant) change(a *actions, i int) {
	a.Add(false, func(s *state) bool {
		r := &s.R[i]
		if s.Declared || s.Made == changes || r.Pending != 0 {
			return false
		}
		if s.Directory.Count[i] < r.Count && !v.reuse {
			r.Unverified = r.Count
			return true
		}
		r.Pending = 1 << s.Made
		s.Made++
		s.Directory.Count[i]++
		s.Directory.Changes |= r.Pending
		r.Count = max(r.Count, s.Directory.Count[i])
		if r.Unverified = r.Count; v.ackEarly {
			r.Acked |= r.Pending
		}
		return true
	}, "run %d commits or refuses a change", i)
	a.Add(true, func(s *state) bool {
		r := &s.R[i]
		pending := r.Pending
		s.Log.Count[i], r.Acked, r.Pending = r.Count, r.Acked|pending, 0
		return pending != 0
	}, "run %d copies its count to the log and acknowledges the change", i)
}

func (v variant) checkpoint(a *actions, i int) {
	step := func(after uint8, label string, do func(*state, *run)) {
		a.Add(true, func(s *state) bool {
			r := &s.R[i]
			if s.Declared || r.Step != after || after == idle && r.Checkpoint == checkpoints {
				return false
			}
			do(s, r)
			return true
		}, "run %d %s", i, label)
	}
	step(idle, "looks for its checkpoint, and compares the counts if it is missing", func(s *state, r *run) {
		r.Step, r.MustNotice, s.Log.Count[i] = checked, r.Acked&^s.Directory.Changes != 0, r.Count
		if s.Directory.Checkpoint[i] < r.Checkpoint {
			r.Step, s.Declared = compared, s.countsShowLoss()
		}
	})
	step(compared, "puts the lost checkpoints back", func(s *state, r *run) {
		for j := range runs {
			s.Directory.Checkpoint[j] = max(s.Directory.Checkpoint[j], s.Log.Checkpoint[j])
		}
		r.Step = checked
	})
	step(checked, "writes a checkpoint to the directory", func(s *state, r *run) {
		r.Checkpoint++
		s.Directory.Checkpoint[i], r.Verifying, r.Step = r.Checkpoint, r.Unverified, written
	})
	step(written, "verifies its counts and writes the checkpoint to the log", func(s *state, r *run) {
		if s.Declared = s.Directory.Count[i] < r.Verifying && !v.noVerify; !s.Declared && r.MustNotice {
			s.Bad = "a run keeps serving after the loss of a change that it acknowledged"
		}
		if v.verifyOnce && r.Unverified <= r.Verifying {
			r.Unverified = 0
		}
		s.Log.Checkpoint[i], r.Verifying, r.Step = r.Checkpoint, 0, idle
	})
}

func postgres(a *actions) {
	a.Add(false, func(s *state) bool {
		s.Replica = s.Directory
		return !s.FailedOver
	}, "the replica catches up")
	a.Add(false, func(s *state) bool {
		was := s.FailedOver
		s.Directory, s.Replica, s.FailedOver = s.Replica, store{}, true
		return !was
	}, "Postgres fails over")
}

func invariant(s *state) string {
	switch {
	case (s.R[0].Acked|s.R[1].Acked)&^s.Directory.Changes != 0 && !s.countsShowLoss():
		return "the counts hide the loss of an acknowledged change"
	case s.Directory.Changes == 1<<s.Made-1 && (s.Declared || s.countsShowLoss()):
		return "the workspace is locked although no change was lost"
	}
	return s.Bad
}

func healed(s *state) bool { return s.R[0].Pending|s.R[1].Pending == 0 }

func main() {
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "acknowledged before the log write", ackEarly: true},
		{name: "a count is reused", reuse: true},
		{name: "recent counts are not verified", noVerify: true},
		{name: "counts are verified only once", verifyOnce: true},
	} {
		var a actions
		for i := range runs {
			v.change(&a, i)
			v.checkpoint(&a, i)
		}
		postgres(&a)
		ms = append(ms, steps.Model[state]{Name: v.name, Actions: a, Invariant: invariant, Healed: healed, Else: "a change gets no response"})
	}
	steps.Run(ms)
}
