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

// Health holds the verdicts, the drains and their history. Its maps and slices are replaced, never modified in
// place. Release 0.3.0 ignores it, so the result of no entry that it knows may depend on it.
type Health struct { //nolint:recvcheck // it is passed by value, and only the methods that change it take a pointer
	Verdicts map[string]Verdict `json:"verdicts,omitempty"` // by target; only those that are not healthy
	Drains   map[string]Drain   `json:"drains,omitempty"`   // by DrainTarget.String; the latest of each
	Pause    *EvacuationPause   `json:"pause,omitempty"`
	Events   []Event            `json:"events,omitempty"` // oldest first
}

// Verdict is the recorded health of a target: a machine, or a process that belongs to none.
type Verdict struct {
	State string `json:"state"`
	Cause string `json:"cause,omitempty"`
	Slow  bool   `json:"slow,omitempty"` // it is degraded because its callers wait, and not because of errors
	Since int64  `json:"since"`          // µs
}

const recurrencePeriod = 24 * time.Hour

// EvacuationPause records that an operator has turned automatic evacuation off.
type EvacuationPause struct {
	Actor  string `json:"actor"`
	Reason string `json:"reason,omitempty"`
	Since  int64  `json:"since"`
}

// Evacuating returns the evacuations that last, sorted by target.
func (h Health) Evacuating() []Drain { return slices.DeleteFunc(h.Draining(), Drain.Planned) }

// EvacuationOf returns the evacuation of a target, if one lasts.
func (h Health) EvacuationOf(target string) (Drain, bool) {
	e, ok := h.Drains[evacuationOf(target).String()]
	return e, ok && e.Ended == 0
}

// IsEvacuated reports whether a target is evacuated.
func (h Health) IsEvacuated(target string) bool {
	_, ok := h.EvacuationOf(target)
	return ok
}

func evacuationOf(target string) DrainTarget { return DrainTarget{Kind: Evacuation, Target: target} }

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
	// Zone is the target's zone with its region, for an evacuation.
	Zone string `json:"zone,omitempty"`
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

// WorkspacesIn returns the workspaces with their primary or their standby in one of the cells, sorted by ID.
func (s *State) WorkspacesIn(cells ...string) (found []Workspace) {
	if !slices.ContainsFunc(cells, func(cell string) bool { return s.placed[cell] > 0 }) {
		return nil
	}
	for id, w := range s.Workspaces {
		if slices.Contains(cells, w.Cell) || slices.ContainsFunc(cells, s.Replication[id].HasStandbyIn) {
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

// beginEvacuation refuses to begin during a pause, or an evacuation outside the target's zone, which may have begun after the
// leader's decision.
func (h *Health) beginEvacuation(c HealthChange, at int64) (changed bool) {
	conflicts := func(e Drain) bool { return e.Target == c.Target || e.Zone == "" || e.Zone != c.Zone }
	if h.Pause != nil || slices.ContainsFunc(h.Evacuating(), conflicts) {
		return false
	}
	recent := without(h.Drains, func(_ string, e Drain) bool {
		return !e.Planned() && e.Ended != 0 && at-e.Ended > recurrencePeriod.Microseconds()
	})
	next := Drain{DrainTarget: evacuationOf(c.Target), Cell: c.Cell, Zone: c.Zone, Cause: c.Cause, Began: at}
	if c.Stay {
		next.Cell = ""
	}
	if was, ok := recent[next.String()]; ok {
		next.Recurrences = was.Recurrences + 1
	}
	h.Drains = with(recent, next.String(), next)
	return true
}

func (h *Health) endEvacuation(target string, at int64) (changed bool) {
	e, ok := h.EvacuationOf(target)
	if e.Ended = at; ok {
		h.Drains = with(h.Drains, e.String(), e)
	}
	return ok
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
