package state

import (
	"cmp"
	"slices"
)

// Kinds of an Event.
const (
	EventVerdict    = "verdict"
	EventEvacuation = "evacuation"
	EventReturn     = "return"
	EventFailover   = "failover"
	EventPause      = "pause"
	EventResume     = "resume"
	EventDrain      = "drain" // its cause is the kind of the drain
	EventUndrain    = "undrain"
)

// Limits of the history. The oldest events are dropped when it has too many events, or they name too many workspaces.
const (
	EventsMax          = 1000
	EventWorkspacesMax = 1000 // of one event
	allWorkspacesMax   = 50_000
)

// Event is a change of a verdict, a step of a drain or an evacuation, or a failover.
type Event struct {
	ID       uint64   `json:"id"` // ascending
	At       int64    `json:"at"` // µs
	Kind     string   `json:"kind"`
	Target   string   `json:"target,omitempty"`
	To       string   `json:"to,omitempty"` // the new primary of a failover
	State    string   `json:"state,omitempty"`
	Cause    string   `json:"cause,omitempty"`
	Evidence []string `json:"evidence,omitempty"`

	Workspaces []string `json:"workspaces,omitempty"` // the first IDs, sorted
	Count      int      `json:"count,omitempty"`      // of all affected workspaces
	// Waits has the longest wait of each workspace in µs, once Timed is set. It omits those without one.
	Waits map[string]int64 `json:"waits,omitempty"`
	Timed bool             `json:"timed,omitempty"`
}

func (s *State) addEvent(e Event, affected []Workspace, index uint64, at int64) {
	e.ID, e.At, e.Count = index, at, len(affected)
	for _, w := range affected {
		e.Workspaces = append(e.Workspaces, w.ID)
	}
	if slices.Sort(e.Workspaces); len(affected) > EventWorkspacesMax {
		e.Workspaces = slices.Clone(e.Workspaces[:EventWorkspacesMax])
	}
	events := s.Health.Events
	if len(events) > 0 {
		e.ID = max(e.ID, events[len(events)-1].ID+1)
	}
	first, named := len(events), len(e.Workspaces)
	for ; first > 0 && len(events)-first < EventsMax-1; first-- {
		if named += len(events[first-1].Workspaces); named > allWorkspacesMax {
			break
		}
	}
	s.Health.Events = append(slices.Clone(events[first:]), e)
}

// recordFailover adds the event of a failover.
func (s *State) recordFailover(from, to string, promoted []Workspace, evidence string, index uint64, at int64) {
	s.addEvent(Event{Kind: EventFailover, Target: from, To: to, Evidence: []string{evidence}}, promoted, index, at)
}

func (h *Health) addWaits(waits map[uint64]map[string]int64) {
	if len(waits) == 0 {
		return
	}
	h.Events = slices.Clone(h.Events)
	for id, byWorkspace := range waits {
		if i, ok := slices.BinarySearchFunc(h.Events, id, func(e Event, id uint64) int { return cmp.Compare(e.ID, id) }); ok {
			if h.Events[i].Timed = true; len(byWorkspace) > 0 {
				h.Events[i].Waits = byWorkspace
			}
		}
	}
}
