// Package migration moves workspaces between cells while their people keep typing.
//
// Move is the record of one move, as the control plane's log has it. Plan is a pure function:
// from the record and what the cells have said last it tells what to do next. Driver does it,
// again and again, until nothing is left to do. Which order may follow on which, and what
// breaks otherwise, stands in docs/adr/0021-moves.md.
package migration

import (
	"fmt"
	"slices"
	"time"

	"parley/internal/problem"
)

// Phase is how far a move is. Append-only: they are in the log.
type Phase string

// The phases.
const (
	Copying   Phase = "copying"   // the new cell copies; the old one serves
	Switching Phase = "switching" // the old cell answers nobody until it is decided
	Committed Phase = "committed" // the new cell has the workspace: there is no way back but another move
	Aborted   Phase = "aborted"   // the old cell keeps it; a cell does not know yet
	Moved     Phase = "moved"     // the new cell serves it; the old one keeps its copy
	Stayed    Phase = "stayed"    // both cells know, and the new one has dropped its copy
	Finished  Phase = "finished"  // the old cell has dropped its copy
)

// transitions says what may come after a phase.
func transitions() map[Phase][]Phase {
	return map[Phase][]Phase{
		Copying: {Switching, Aborted}, Switching: {Committed, Aborted},
		Committed: {Moved}, Aborted: {Stayed}, Moved: {Finished},
	}
}

// Move is the record of a move.
type Move struct {
	Number    uint64 `json:"move"`      // Raft index of its first entry
	Workspace string `json:"workspace"` // id
	Slug      string `json:"slug"`
	Name      string `json:"name"`
	From      string `json:"from"`
	To        string `json:"to"`
	Home      string `json:"home,omitempty"` // the workspace's home region from then on; "" = as before
	Epoch     uint64 `json:"epoch"`          // of the workspace when it began
	Actor     string `json:"actor"`
	Phase     Phase  `json:"phase"`
	Why       string `json:"why,omitempty"` // it was aborted
	Drop      bool   `json:"drop,omitempty"`
	Pace

	// Times in µs: of the first entry, and of those that made it Switching, Committed or
	// Aborted, and what came after.
	Begun    int64 `json:"begun"`
	Switched int64 `json:"switched,omitempty"`
	Decided  int64 `json:"decided,omitempty"`
	Ended    int64 `json:"ended,omitempty"`

	Changes int64 `json:"changes,omitempty"` // copied, of channels
	Bytes   int64 `json:"bytes,omitempty"`
	Same    int64 `json:"same,omitempty"` // messages that both cells had when the old one dropped its copy
}

// Report says what became of a move, for the audit log.
func (m Move) Report() string {
	switch m.Phase {
	case Moved:
		return fmt.Sprintf("moved in %s: %d changes, %d bytes; nobody was answered for %s", elapsed(m.Begun, m.Ended), m.Changes, m.Bytes, elapsed(m.Switched, m.Ended))
	case Finished:
		return fmt.Sprintf("finished: %d messages compared, and the old copy dropped", m.Same)
	case Aborted:
		return "aborted: " + m.Why
	default:
		return string(m.Phase)
	}
}

// maxPauseAfterCommit bounds how long after its decision a move still counts as the reason why people wait:
// whom nobody has served by then has another one, such as a cell that is away.
const maxPauseAfterCommit = 10 * time.Second

// Pause is when nobody was answered; false if nobody had to wait, or not yet.
func (m Move) Pause(now time.Time) (from, to time.Time, paused bool) {
	if m.Switched == 0 {
		return from, to, false
	}
	from, to = time.UnixMicro(m.Switched), now
	decided := time.UnixMicro(m.Decided)
	switch m.Phase {
	case Committed:
		to = earlier(now, decided.Add(maxPauseAfterCommit))
	case Moved:
		to = earlier(time.UnixMicro(m.Ended), decided.Add(maxPauseAfterCommit))
	case Aborted, Stayed, Finished: // Ended is of what came later
		to = decided
	default: // it goes on
	}
	return from, to, true
}

// Since is when a move came into its phase; false if it waits there on purpose, or is over.
func (m Move) Since(now time.Time) (at time.Time, counts bool) {
	switch m.Phase {
	case Copying:
		begins := time.UnixMicro(max(m.Begun, m.NotBefore))
		return begins, !m.Paused && !m.Ahead() && begins.Before(now)
	case Switching:
		return time.UnixMicro(m.Switched), true
	case Committed, Aborted:
		return time.UnixMicro(m.Decided), true
	default:
		return at, false
	}
}

func elapsed(from, to int64) time.Duration {
	return (time.Duration(to-from) * time.Microsecond).Round(time.Millisecond)
}

// Undecided reports whether it is not certain yet where the workspace will be.
func (m Move) Undecided() bool { return m.Phase == Copying || m.Phase == Switching }

// Over reports whether another move of the workspace may begin.
func (m Move) Over() bool { return !m.Undecided() && m.Phase != Committed }

// Active reports whether something is to be done by itself.
func (m Move) Active() bool { return m.Phase != Stayed && m.Phase != Finished }

// Advance is an entry about a move: what it becomes, and why.
type Advance struct {
	Workspace string `json:"id"`
	Number    uint64 `json:"move"`
	To        Phase  `json:"phase"`
	Why       string `json:"why,omitempty"`
	Changes   int64  `json:"changes,omitempty"`
	Bytes     int64  `json:"bytes,omitempty"`
	Same      int64  `json:"same,omitempty"`
}

// After is the move after an entry at a time, in µs. One that was overtaken by another is a
// Conflict.
func (m Move) After(a Advance, at int64) (Move, error) {
	if !slices.Contains(transitions()[m.Phase], a.To) {
		return m, problem.New(problem.Conflict, "the move is %s: it can't be %s any more", m.Phase, a.To)
	}
	m.Phase = a.To
	switch a.To {
	case Switching:
		m.Switched, m.Paused = at, false
	case Committed, Aborted:
		m.Decided, m.Why = at, a.Why
	default:
		m.Ended = at
	}
	m.Changes, m.Bytes = max(m.Changes, a.Changes), max(m.Bytes, a.Bytes)
	m.Same = max(m.Same, a.Same)
	return m, nil
}

// Keep is how long the old cell keeps its copy, unless it is told to drop it.
const Keep = 24 * time.Hour
