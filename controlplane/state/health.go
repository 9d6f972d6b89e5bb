package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"parley/internal/problem"
)

// PauseEvacuation pauses or resumes automatic evacuation. Its body is a PauseBody. Release 0.3.0 lacks it.
const PauseEvacuation Type = "evacuation.pause"

// States of a verdict.
const (
	Healthy  = "healthy"
	Degraded = "degraded"
	Down     = "down"
)

// Health holds the verdicts, the evacuations and their history. Its maps and slices are replaced, never modified in
// place. Release 0.3.0 ignores it, so no entry's result may depend on it.
type Health struct { //nolint:recvcheck // it is passed by value, and only the methods that change it take a pointer
	Verdicts    map[string]Verdict    `json:"verdicts,omitempty"`    // by target; only those that are not healthy
	Evacuations map[string]Evacuation `json:"evacuations,omitempty"` // by target; the latest of each
	Pause       *EvacuationPause      `json:"pause,omitempty"`
	Events      []Event               `json:"events,omitempty"` // oldest first
}

// Verdict is the recorded health of a target: a machine, or a process that belongs to none.
type Verdict struct {
	State string `json:"state"`
	Cause string `json:"cause,omitempty"`
	Slow  bool   `json:"slow,omitempty"` // it is degraded because its callers wait, and not because of errors
	Since int64  `json:"since"`          // µs
}

// Evacuation keeps users and workspaces away from a target.
type Evacuation struct {
	Target string `json:"target"`
	Cell   string `json:"cell,omitempty"` // whose workspaces leave; empty if the target runs none alone
	Cause  string `json:"cause"`
	Began  int64  `json:"began"`           // µs
	Ended  int64  `json:"ended,omitempty"` // 0 while it lasts
	// Recurrences counts the target's earlier evacuations, as far as less than recurrencePeriod lay between them.
	Recurrences int `json:"recurrences,omitempty"`
}

const recurrencePeriod = 24 * time.Hour

// EvacuationPause records that an operator has turned automatic evacuation off.
type EvacuationPause struct {
	Actor  string `json:"actor"`
	Reason string `json:"reason,omitempty"`
	Since  int64  `json:"since"`
}

// Evacuating returns the evacuations that last, sorted by target.
func (h Health) Evacuating() []Evacuation {
	return slices.DeleteFunc(Sorted(h.Evacuations, "", len(h.Evacuations)), func(e Evacuation) bool { return e.Ended != 0 })
}

// IsEvacuated reports whether a target is evacuated.
func (h Health) IsEvacuated(target string) bool {
	e, ok := h.Evacuations[target]
	return ok && e.Ended == 0
}

// CellEvacuated reports whether the workspaces of a cell must leave it.
func (s *State) CellEvacuated(cell string) bool {
	for _, e := range s.Health.Evacuations {
		if e.Ended == 0 && e.Cell != "" && e.Cell == cell {
			return true
		}
	}
	return false
}

// HealthBody is the part of a Note that changes State.Health.
type HealthBody struct {
	Changes []HealthChange `json:"changes,omitempty"`
	// Waits completes events. It has the longest wait in µs, by event ID and workspace.
	Waits map[uint64]map[string]int64 `json:"waits,omitempty"`
}

// HealthChange is a new verdict, or the beginning or the end of an evacuation.
type HealthChange struct {
	Kind     string   `json:"kind"` // EventVerdict, EventEvacuation or EventReturn
	Target   string   `json:"target"`
	Cell     string   `json:"cell,omitempty"`  // whose workspaces it affects
	State    string   `json:"state,omitempty"` // empty if the target no longer exists
	Cause    string   `json:"cause,omitempty"`
	Slow     bool     `json:"slow,omitempty"`
	Evidence []string `json:"evidence,omitempty"`
	// Stay means that an evacuation leaves the workspaces in Cell.
	Stay bool `json:"stay,omitempty"`
}

func (s *State) recordHealth(b HealthBody, index uint64, at int64) {
	for _, c := range b.Changes {
		changed := false
		switch c.Kind {
		case EventVerdict:
			changed = s.Health.setVerdict(c, at)
		case EventEvacuation:
			changed = s.Health.beginEvacuation(c, at)
		case EventReturn:
			changed = s.Health.endEvacuation(c.Target, at)
		}
		if changed {
			e := Event{Kind: c.Kind, Target: c.Target, State: c.State, Cause: c.Cause, Evidence: c.Evidence}
			s.addEvent(e, s.WorkspacesIn(c.Cell), index, at)
		}
	}
	s.Health.addWaits(b.Waits)
}

// WorkspacesIn returns the workspaces with their primary or their standby in a cell, sorted by ID.
func (s *State) WorkspacesIn(cell string) (found []Workspace) {
	for id, w := range s.Workspaces {
		if cell != "" && (w.Cell == cell || s.Replication[id].HasStandbyIn(cell)) {
			found = append(found, w)
		}
	}
	slices.SortFunc(found, func(a, b Workspace) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

func (h *Health) setVerdict(c HealthChange, at int64) (changed bool) {
	was, known := h.Verdicts[c.Target]
	if c.State == Healthy || c.State == "" {
		h.Verdicts = without(h.Verdicts, func(target string, _ Verdict) bool { return target == c.Target })
		return known && c.State != ""
	}
	h.Verdicts = with(h.Verdicts, c.Target, Verdict{State: c.State, Cause: c.Cause, Slow: c.Slow, Since: at})
	return was.State != c.State || was.Cause != c.Cause
}

// beginEvacuation refuses to begin during a pause or another evacuation, which may have begun after the leader's decision.
func (h *Health) beginEvacuation(c HealthChange, at int64) (changed bool) {
	if h.Pause != nil || len(h.Evacuating()) > 0 {
		return false
	}
	recent := without(h.Evacuations, func(_ string, e Evacuation) bool { return at-e.Ended > recurrencePeriod.Microseconds() })
	next := Evacuation{Target: c.Target, Cell: c.Cell, Cause: c.Cause, Began: at}
	if c.Stay {
		next.Cell = ""
	}
	if was, ok := recent[c.Target]; ok {
		next.Recurrences = was.Recurrences + 1
	}
	h.Evacuations = with(recent, c.Target, next)
	return true
}

func (h *Health) endEvacuation(target string, at int64) (changed bool) {
	if !h.IsEvacuated(target) {
		return false
	}
	e := h.Evacuations[target]
	e.Ended = at
	h.Evacuations = with(h.Evacuations, target, e)
	return true
}

// PauseBody is the body of PauseEvacuation.
type PauseBody struct {
	Paused bool   `json:"paused"`
	Actor  string `json:"actor"`
	Reason string `json:"reason,omitempty"`
}

// pauseEvacuation also ends the evacuations that last.
func pauseEvacuation(s *State, index uint64, at int64, b PauseBody) (string, error) {
	if err := validText("reason", b.Reason, 0); err != nil {
		return "", problem.Field("reason", "must be one line of at most %d characters", nameRunesMax)
	}
	h, event := &s.Health, Event{Kind: EventResume, Evidence: []string{"by " + b.Actor}}
	changed := b.Paused != (h.Pause != nil)
	if h.Pause = nil; b.Paused {
		h.Pause, event.Kind = &EvacuationPause{Actor: b.Actor, Reason: b.Reason, Since: at}, EventPause
		event.Evidence[0] += ": " + cmp.Or(b.Reason, "no reason was given")
	}
	if changed {
		s.addEvent(event, nil, index, at)
	}
	for _, e := range h.Evacuating() {
		if b.Paused && h.endEvacuation(e.Target, at) {
			s.addEvent(Event{Kind: EventReturn, Target: e.Target, Evidence: []string{"evacuation was paused"}}, nil, index, at)
		}
	}
	return event.Kind, nil
}

// with returns a copy of m that has v under key.
func with[V any](m map[string]V, key string, v V) map[string]V {
	next := map[string]V{}
	maps.Copy(next, m)
	next[key] = v
	return next
}

// without returns a copy of m that lacks the matching entries, or nil if that is empty.
func without[V any](m map[string]V, match func(string, V) bool) map[string]V {
	next := maps.Clone(m)
	if maps.DeleteFunc(next, match); len(next) == 0 {
		return nil
	}
	return next
}
