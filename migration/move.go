// Package migration live-migrates workspaces between cells while their users stay connected.
//
// Move is the record of one move in the control plane's Raft log. Plan is a pure function that
// computes the next actions from that record and the cells' latest responses. Driver executes those
// actions in a loop until the move is complete. See docs/adr/0021-moves.md for the required order
// of the steps and what would break otherwise.
package migration

import (
	"fmt"
	"slices"
	"time"

	"parley/internal/problem"
)

// Phase is the stage that a move has reached. The values are stored in the Raft log and must not be
// changed or removed.
type Phase string

// The phases of a move.
const (
	Copying   Phase = "copying"   // the target cell copies while the source cell serves
	Switching Phase = "switching" // cutover: the source cell pauses requests until commit or abort
	Committed Phase = "committed" // the target cell owns the workspace; only another move can undo this
	Aborted   Phase = "aborted"   // the source cell keeps the workspace; a cell has yet to confirm the abort
	Moved     Phase = "moved"     // the target cell serves the workspace; the source cell retains its copy
	Stayed    Phase = "stayed"    // rolled back: both cells confirmed the abort and the target dropped its copy
	Finished  Phase = "finished"  // the source cell has dropped its copy
)

// transitions returns the valid successors of each phase.
func transitions() map[Phase][]Phase {
	return map[Phase][]Phase{
		Copying: {Switching, Aborted}, Switching: {Committed, Aborted},
		Committed: {Moved}, Aborted: {Stayed}, Moved: {Finished},
	}
}

// Move is the record of a move.
type Move struct {
	Number    uint64 `json:"move"`      // Raft index of the move's first entry
	Workspace string `json:"workspace"` // workspace ID
	Slug      string `json:"slug"`
	Name      string `json:"name"`
	From      string `json:"from"`
	To        string `json:"to"`
	Home      string `json:"home,omitempty"` // home region after the move; empty means unchanged
	Epoch     uint64 `json:"epoch"`          // the workspace's epoch when the move began
	Actor     string `json:"actor"`
	Phase     Phase  `json:"phase"`
	Why       string `json:"why,omitempty"` // reason for the abort
	Drop      bool   `json:"drop,omitempty"`
	Pace

	// Swap means that To is the workspace's standby, and that From becomes the standby.
	Swap bool `json:"swap,omitempty"`
	// StandbyPassed is the assignment version under which the standby copied the closed directory.
	StandbyPassed uint64 `json:"standby_passed,omitempty"`

	// Unix times in microseconds: the first entry, the transition to Switching, the transition to
	// Committed or Aborted, and the latest transition after that.
	Begun    int64 `json:"begun"`
	Switched int64 `json:"switched,omitempty"`
	Decided  int64 `json:"decided,omitempty"`
	Ended    int64 `json:"ended,omitempty"`
	// Resumed is the time of the transition to Moved, once the move is Finished. It is 0 if release 0.3.0 applied that entry.
	Resumed int64 `json:"resumed,omitempty"`

	Changes int64 `json:"changes,omitempty"` // number of channel changes copied
	Bytes   int64 `json:"bytes,omitempty"`
	Same    int64 `json:"same,omitempty"` // messages verified equal before the source cell dropped its copy
}

// Report describes the outcome of the move. The Raft state machine stores the text in the audit
// log.
func (m Move) Report() string {
	switch m.Phase {
	case Moved:
		return fmt.Sprintf("moved in %s: %d changes, %d bytes; cutover paused writes for %s", elapsed(m.Begun, m.Ended), m.Changes, m.Bytes, elapsed(m.Switched, m.Ended))
	case Finished:
		if m.Swap {
			return "finished: the source cell is now the standby"
		}
		return fmt.Sprintf("finished: %d messages compared, source copy deleted", m.Same)
	case Aborted:
		return "aborted: " + m.Why
	default:
		return string(m.Phase)
	}
}

// maxPauseAfterCommit limits how much time after the commit counts towards a move's write pause. A
// longer wait has another cause, such as an unavailable cell.
const maxPauseAfterCommit = 10 * time.Second

// Pause returns the start and end of the move's write pause. paused is false if the move has not
// reached cutover.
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
	case Finished:
		to = earlier(time.UnixMicro(max(m.Resumed, m.Decided)), decided.Add(maxPauseAfterCommit))
	case Aborted, Stayed: // Ended refers to a later transition
		to = decided
	default: // the pause is still in progress
	}
	return from, to, true
}

// Since returns when the move entered its current phase. counts is false if the move is
// deliberately waiting or is complete.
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

// Undecided reports whether the move is neither committed nor aborted yet.
func (m Move) Undecided() bool { return m.Phase == Copying || m.Phase == Switching }

// Over reports whether another move of the workspace may begin.
func (m Move) Over() bool { return !m.Undecided() && m.Phase != Committed }

// Active reports whether the driver still has work to do for the move.
func (m Move) Active() bool { return m.Phase != Stayed && m.Phase != Finished }

// Advance is a Raft entry that changes the phase of a move.
type Advance struct {
	Workspace string `json:"id"`
	Number    uint64 `json:"move"`
	To        Phase  `json:"phase"`
	Why       string `json:"why,omitempty"`
	Changes   int64  `json:"changes,omitempty"`
	Bytes     int64  `json:"bytes,omitempty"`
	Same      int64  `json:"same,omitempty"`

	StandbyPassed uint64 `json:"standby_passed,omitempty"` // for Switching; see Move
}

// After returns the move with entry a applied at the given Unix time in microseconds. It returns
// Conflict if the current phase does not allow the transition, as when a competing entry was
// applied first.
func (m Move) After(a Advance, at int64) (Move, error) {
	if !slices.Contains(transitions()[m.Phase], a.To) {
		return m, problem.New(problem.Conflict, "cannot change the move's phase from %s to %s", m.Phase, a.To)
	}
	m.Phase = a.To
	switch a.To {
	case Switching:
		m.Switched, m.Paused, m.StandbyPassed = at, false, a.StandbyPassed
	case Committed, Aborted:
		m.Decided, m.Why = at, a.Why
	case Finished:
		m.Resumed, m.Ended = m.Ended, at
	default:
		m.Ended = at
	}
	m.Changes, m.Bytes = max(m.Changes, a.Changes), max(m.Bytes, a.Bytes)
	m.Same = max(m.Same, a.Same)
	return m, nil
}

// Keep is how long the source cell retains its copy, unless an operator drops it earlier.
const Keep = 24 * time.Hour
