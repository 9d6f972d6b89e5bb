package migration

import (
	"fmt"
	"strings"
	"time"

	"parley/internal/problem"
)

// Pace is what operators say about the copying. It holds while people use the old cell, and no
// more once its directory is closed: they would wait for it.
type Pace struct {
	Paused    bool  `json:"paused,omitempty"`
	Rate      int64 `json:"rate,omitempty"`       // bytes a second at most; 0 = no bound
	NotBefore int64 `json:"not_before,omitempty"` // µs: the move begins then
	PauseMax  int64 `json:"pause_max,omitempty"`  // µs: the old cell answers nobody for that long at most; 0 = switchMax
	// AheadUntil, in µs: until then the copy is kept up to date, and the workspace changes cell only when
	// an operator says so; 0 = as soon as it can.
	AheadUntil int64 `json:"ahead,omitempty"`
}

// Ahead reports whether a move needs an operator's word to go on: another one may take its place.
func (m Move) Ahead() bool { return m.Phase == Copying && m.AheadUntil != 0 }

// Bounds of Pace.Rate: with less a copy of a busy workspace would never end.
const (
	RateMin = 10_000
	RateMax = 1 << 40
)

// Bounds of Pace.PauseMax: nothing is decided in less, and who waits gives up at ten seconds.
const (
	PauseLeast = 50 * time.Millisecond
	PauseMost  = 8 * time.Second
)

// pauseLimit is how long the old cell may answer nobody.
func (p Pace) pauseLimit() time.Duration {
	if p.PauseMax == 0 {
		return defaultPauseLimit
	}
	return time.Duration(p.PauseMax) * time.Microsecond
}

// Check refuses a bound that is none.
func (p Pace) Check() error {
	if p.PauseMax != 0 && (p.pauseLimit() < PauseLeast || p.pauseLimit() > PauseMost) {
		return problem.Field("pause_max_us", "must be %s to %s, or 0 for %s", PauseLeast, PauseMost, defaultPauseLimit)
	}
	if p.Rate != 0 && (p.Rate < RateMin || p.Rate > RateMax) {
		return problem.Field("max_bytes_per_s", "must be %d to %d, or 0 for no bound", RateMin, int64(RateMax))
	}
	return nil
}

// Tune is an entry that changes the pace of a move. What is nil stays as it is.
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
		out = append(out, map[bool]string{true: "switches", false: "copies ahead"}[*t.AheadUntil == 0])
	}
	return strings.Join(out, ", ")
}

// Tuned is the move with another pace. To resume one that was to begin later begins it.
func (m Move) Tuned(t Tune) (Move, error) {
	if m.Phase != Copying {
		return m, problem.New(problem.Conflict, "move %d is %s: it copies nothing any more that could wait", m.Number, m.Phase)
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
