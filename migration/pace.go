package migration

import (
	"fmt"
	"strings"
	"time"

	"parley/internal/problem"
)

// Pace holds the operator's settings for a move. Pausing and rate limiting stop applying once the
// source cell's directory is closed to writes, because they would then delay users.
type Pace struct {
	Paused    bool  `json:"paused,omitempty"`
	Rate      int64 `json:"rate,omitempty"`       // rate limit in bytes per second; 0 means unlimited
	NotBefore int64 `json:"not_before,omitempty"` // earliest start, as Unix time in µs
	PauseMax  int64 `json:"pause_max,omitempty"`  // longest allowed write pause in µs; 0 means defaultPauseLimit
	// AheadUntil is a Unix time in microseconds. Until then the target cell keeps its copy up to
	// date, and cutover happens only on an operator's request. Zero means cut over as soon as
	// possible.
	AheadUntil int64 `json:"ahead,omitempty"`
}

// Ahead reports whether the move is pre-copying and needs an operator to start cutover. Another
// move may replace such a move.
func (m Move) Ahead() bool { return m.Phase == Copying && m.AheadUntil != 0 }

// Bounds of Pace.Rate. Below RateMin, the copy of a busy workspace would never catch up.
const (
	RateMin = 10_000
	RateMax = 1 << 40
)

// Bounds of Pace.PauseMax. Cutover cannot finish in less than PauseLeast, and waiting requests time
// out after ten seconds.
const (
	PauseLeast = 50 * time.Millisecond
	PauseMost  = 8 * time.Second
)

// pauseLimit returns the longest allowed write pause.
func (p Pace) pauseLimit() time.Duration {
	if p.PauseMax == 0 {
		return defaultPauseLimit
	}
	return time.Duration(p.PauseMax) * time.Microsecond
}

// Check returns an error if PauseMax or Rate is out of range.
func (p Pace) Check() error {
	if p.PauseMax != 0 && (p.pauseLimit() < PauseLeast || p.pauseLimit() > PauseMost) {
		return problem.Field("pause_max_us", "must be between %s and %s, or 0 for the default of %s", PauseLeast, PauseMost, defaultPauseLimit)
	}
	if p.Rate != 0 && (p.Rate < RateMin || p.Rate > RateMax) {
		return problem.Field("max_bytes_per_s", "must be between %d and %d, or 0 for no limit", RateMin, int64(RateMax))
	}
	return nil
}

// Tune is a Raft entry that changes a move's Pace. Nil fields are left unchanged.
type Tune struct {
	Number     uint64 `json:"move"`
	Paused     *bool  `json:"paused,omitempty"`
	Rate       *int64 `json:"rate,omitempty"`
	AheadUntil *int64 `json:"ahead,omitempty"`
}

func (t Tune) String() string {
	var out []string
	if t.Paused != nil {
		out = append(out, map[bool]string{true: "paused", false: "resumed"}[*t.Paused])
	}
	if t.Rate != nil {
		out = append(out, fmt.Sprintf("%d bytes/s", *t.Rate))
	}
	if t.AheadUntil != nil {
		out = append(out, map[bool]string{true: "cutover enabled", false: "precopy only"}[*t.AheadUntil == 0])
	}
	return strings.Join(out, ", ")
}

// Tuned returns the move with t applied. Resuming a scheduled move starts it immediately.
func (m Move) Tuned(t Tune) (Move, error) {
	if m.Phase != Copying {
		return m, problem.New(problem.Conflict, "cannot adjust move %d in phase %s: settings can only be changed while it is copying", m.Number, m.Phase)
	}
	if t.Paused != nil {
		if m.Paused = *t.Paused; !m.Paused {
			m.NotBefore = 0
		}
	}
	if t.Rate != nil {
		m.Rate = *t.Rate
	}
	if t.AheadUntil != nil {
		m.AheadUntil = *t.AheadUntil
	}
	return m, m.Check()
}
