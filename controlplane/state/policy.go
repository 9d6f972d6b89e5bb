package state

import (
	"fmt"
	"time"

	"parley/internal/problem"
	"parley/migration"
	"parley/placement"
)

// Policy configures placement and automatic rebalancing.
type Policy struct {
	Automatic    bool     `json:"automatic"`
	MovesPerHour int      `json:"moves_per_hour"`
	Headroom     *float64 `json:"headroom"` // fraction of each capacity to leave free; nil = placement.DefaultHeadroom
	Windows      []string `json:"windows,omitempty"`
	PauseMax     int64    `json:"pause_max_us"`
	Version      uint64   `json:"version"`
}

// Policy defaults and limits.
const (
	defaultMovesPerHour = 20
	maxMovesPerHour     = 10_000
	maxHeadroom         = 0.9
	windowsMax          = 50
)

// PauseMaxNormal is the default limit on the write pause of a move.
const PauseMaxNormal = 2 * time.Second

// PolicyBody is the body of SetPolicy.
type PolicyBody struct {
	Policy
	Expected uint64 `json:"expected"` // version; 0 = any
}

// Rules returns the current policy, or the default if none is set. Release 0.3.0 has Automatic off in the default, so no
// entry's result may depend on that.
func (s *State) Rules() Policy {
	if s.Policy == nil {
		return Policy{Automatic: true, MovesPerHour: defaultMovesPerHour, PauseMax: PauseMaxNormal.Microseconds()}
	}
	return *s.Policy
}

func setPolicy(s *State, index uint64, _ int64, b PolicyBody) (string, error) {
	p := b.Policy
	if err := checkVersion(b.Expected, s.Rules().Version); err != nil {
		return "", err
	}
	if p.MovesPerHour == 0 {
		p.MovesPerHour = defaultMovesPerHour
	}
	if p.PauseMax == 0 {
		p.PauseMax = PauseMaxNormal.Microseconds()
	}
	switch {
	case p.MovesPerHour < 0 || p.MovesPerHour > maxMovesPerHour:
		return "", problem.Field("policy.moves_per_hour", "must be 1 to %d, or 0 for %d", maxMovesPerHour, defaultMovesPerHour)
	case p.Headroom != nil && !(*p.Headroom >= 0 && *p.Headroom <= maxHeadroom):
		return "", problem.Field("policy.headroom", "must be 0 to %v: the fraction of a cell's capacity to leave free", maxHeadroom)
	case len(p.Windows) > windowsMax:
		return "", problem.Field("policy.windows", "must have at most %d entries", windowsMax)
	}
	if err := (migration.Pace{PauseMax: p.PauseMax}).Check(); err != nil {
		return "", err
	}
	for i, w := range p.Windows {
		if _, err := placement.ParseWindow(w); err != nil {
			return "", problem.Field(fmt.Sprintf("policy.windows[%d]", i), "%v", err)
		}
	}
	p.Version = index
	s.Policy = &p
	if !p.Automatic {
		return "by hand", nil
	}
	return fmt.Sprintf("automatic, %d moves an hour", p.MovesPerHour), nil
}

// haltBody is the body of HaltPolicy.
type haltBody struct {
	Halted   string `json:"halted"` // the reason
	Expected uint64 `json:"expected"`
}

// haltPolicy applies the entry with which releases up to 0.3.0 stop automatic moves after a failure. It only advances the
// version, which later entries may expect.
func haltPolicy(s *State, index uint64, _ int64, b haltBody) (string, error) {
	p := s.Rules()
	if err := checkVersion(b.Expected, p.Version); err != nil {
		return "", err
	}
	p.Version = index
	s.Policy = &p
	return b.Halted, nil
}
