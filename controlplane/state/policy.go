package state

import (
	"fmt"
	"time"

	"parley/internal/problem"
	"parley/migration"
	"parley/placement"
)

// Policy says how workspaces are spread. Its absence is that nothing moves by itself.
type Policy struct {
	Automatic    bool     `json:"automatic"`
	MovesPerHour int      `json:"moves_per_hour"`
	Headroom     *float64 `json:"headroom"` // share of each capacity that placement leaves free; nil = placement's own
	Windows      []string `json:"windows,omitempty"`
	PauseMax     int64    `json:"pause_max_us"`
	Version      uint64   `json:"version"`
	Halted       string   `json:"halted,omitempty"` // why nothing moves by itself until it is set again
}

// Bounds of policies.
const (
	defaultMovesPerHour = 20
	maxMovesPerHour     = 10_000
	maxHeadroom         = 0.9
	windowsMax          = 50
)

// PauseMaxNormal is how long a workspace's people may wait when nobody says otherwise.
const PauseMaxNormal = 2 * time.Second

// PolicyBody is SetPolicy's and HaltPolicy's.
type PolicyBody struct {
	Policy
	Expected uint64 `json:"expected"` // version; 0 = any
}

// Rules is the policy that holds.
func (s *State) Rules() Policy {
	if s.Policy == nil {
		return Policy{MovesPerHour: defaultMovesPerHour, PauseMax: PauseMaxNormal.Microseconds()}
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
		return "", problem.Field("policy.headroom", "must be 0 to %v: the share of a cell's capacity that stays free", maxHeadroom)
	case len(p.Windows) > windowsMax:
		return "", problem.Field("policy.windows", "must be at most %d", windowsMax)
	}
	if err := (migration.Pace{PauseMax: p.PauseMax}).Check(); err != nil {
		return "", err
	}
	for i, w := range p.Windows {
		if _, err := placement.ParseWindow(w); err != nil {
			return "", problem.Field(fmt.Sprintf("policy.windows[%d]", i), "%v", err)
		}
	}
	p.Version, p.Halted = index, ""
	s.Policy = &p
	if !p.Automatic {
		return "by hand", nil
	}
	return fmt.Sprintf("automatic, %d moves an hour", p.MovesPerHour), nil
}

// haltPolicy has nothing move by itself until an operator has looked.
func haltPolicy(s *State, index uint64, _ int64, b PolicyBody) (string, error) {
	p := s.Rules()
	if err := checkVersion(b.Expected, p.Version); err != nil {
		return "", err
	}
	p.Version, p.Halted = index, b.Halted
	s.Policy = &p
	return b.Halted, nil
}
