package rebalance

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"parley/controlplane/state"
	"parley/internal/backoff"
	"parley/migration"
)

const (
	// historyPeriod is how long a move affects plans. For that long, no automatic move returns to the cell that one has left.
	historyPeriod = state.StandbyMovesKept
	// cooldown is how long a workspace and its standby are excluded from plans after a move.
	cooldown = time.Hour
	// The delay after a failed automatic move doubles with each further failure.
	firstRetryDelay, maxRetryDelay = time.Minute, time.Hour
	// canceledPrefix begins the reason of a move that was aborted on request.
	canceledPrefix = "cancelled by "
)

// Move is a running or past move of a workspace or of its standby.
type Move struct {
	ID        uint64 // the number of a workspace's move, or the ID of the standby's replacement
	Workspace string
	Standby   bool

	from, to    string
	automatic   bool
	outcome     outcome
	why         string    // it has failed
	begun, last time.Time // last is when it was decided, if that is known, and otherwise begun
	cancelable  bool      // it is copying, and no operator holds it
}

type outcome int

const (
	running outcome = iota
	succeeded
	failed
	canceled
)

// history holds moves, oldest first.
type history []Move

// historyOf returns the moves that are running or have ended within historyPeriod.
func historyOf(s *state.State, now time.Time) (h history) {
	oldest := now.Add(-historyPeriod).UnixMicro()
	for _, m := range s.Moves {
		if !m.Over() || max(m.Begun, m.Decided) > oldest {
			h = append(h, workspaceMove(m))
		}
	}
	for _, record := range s.StandbyMoves {
		if m := standbyMove(record, s.Replication[record.Workspace]); m.outcome == running || m.last.UnixMicro() > oldest {
			h = append(h, m)
		}
	}
	slices.SortFunc(h, func(a, b Move) int { return cmp.Or(a.last.Compare(b.last), cmp.Compare(a.ID, b.ID)) })
	return h
}

func workspaceMove(m migration.Move) Move {
	out := Move{
		ID: m.Number, Workspace: m.Workspace, from: m.From, to: m.To, automatic: m.Actor == Actor, why: m.Why,
		begun: time.UnixMicro(m.Begun), last: time.UnixMicro(max(m.Begun, m.Decided)),
	}
	switch {
	case !m.Over():
		out.cancelable = m.Phase == migration.Copying && !m.Paused && !m.Ahead()
	case m.Phase == migration.Moved || m.Phase == migration.Finished:
		out.outcome = succeeded
	case strings.HasPrefix(m.Why, canceledPrefix):
		out.outcome = canceled
	default:
		out.outcome = failed
	}
	return out
}

func standbyMove(m state.StandbyMove, r state.Replication) Move {
	out := Move{
		ID: m.ID, Workspace: m.Workspace, Standby: true, from: m.From, to: m.To, automatic: m.Actor == Actor,
		begun: time.UnixMicro(m.Begun), last: time.UnixMicro(max(m.Begun, m.Abandoned)), outcome: succeeded,
	}
	switch {
	case r.Replacement.ID == m.ID:
		out.outcome, out.cancelable = running, true
	case m.Abandoned != 0:
		out.outcome, out.why = failed, "the new standby did not become ready"
	case r.Standby.ID < m.ID: // the standby that was to be replaced is still there
		out.outcome = canceled
	}
	return out
}

// by groups the moves by a key.
func (h history) by(key func(Move) string) map[string]history {
	out := map[string]history{}
	for _, m := range h {
		out[key(m)] = append(out[key(m)], m)
	}
	return out
}

// filter returns the matching moves.
func (h history) filter(match func(Move) bool) (out history) {
	for _, m := range h {
		if match(m) {
			out = append(out, m)
		}
	}
	return out
}

// failures returns the automatic moves that have failed since the latest successful move.
func (h history) failures() (out history) {
	for _, m := range h {
		if m.outcome == succeeded {
			out = nil
		} else if m.outcome == failed && m.automatic {
			out = append(out, m)
		}
	}
	return out
}

// backingOff reports whether the delay that follows these failures has yet to end.
func (h history) backingOff(now time.Time) bool {
	return len(h) > 0 && now.Sub(h[len(h)-1].last) < backoff.Policy{First: firstRetryDelay, Max: maxRetryDelay}.Exact(len(h)-1)
}

// coolingDown reports whether one of a workspace's moves keeps it out of plans. Failed automatic moves have their backoff instead.
func (h history) coolingDown(now time.Time) bool {
	return slices.ContainsFunc(h, func(m Move) bool {
		retried := m.automatic && (m.outcome == failed || m.outcome == running)
		return !retried && (m.outcome == running || now.Sub(m.last) < cooldown)
	})
}
