package state

import (
	"encoding/json"
	"slices"
	"time"
)

// StandbyMovesKept is the minimum age at which a StandbyMove is deleted.
const StandbyMovesKept = 24 * time.Hour

// StandbyMove records that a ChangeStandby entry began to replace a ready standby. Release 0.3.0 drops these records, so
// no entry's result may depend on them.
type StandbyMove struct {
	ID        uint64 `json:"id"` // of the replacement
	Workspace string `json:"workspace"`
	From      string `json:"from"`
	To        string `json:"to"`
	Actor     string `json:"actor"`
	Begun     int64  `json:"begun"`               // µs
	Abandoned int64  `json:"abandoned,omitempty"` // when Actor dropped the replacement again (µs)
}

// recordingStandbyMoves returns an applier that also maintains State.StandbyMoves. The entry needs no new field for that,
// so the nodes of every release can apply it.
func recordingStandbyMoves(changeStandby applier) applier {
	return func(s *State, index uint64, e Entry) (string, error) {
		var b SetStandbyBody
		_ = json.Unmarshal(e.Body, &b) // changeStandby rejects an invalid body
		before := make([]Standby, len(b.Changes))
		for i, c := range b.Changes {
			before[i] = s.Replication[c.ID].Replacement
		}
		object, err := changeStandby(s, index, e)
		if err != nil {
			return "", err
		}
		for i, c := range b.Changes {
			switch r := s.Replication[c.ID]; {
			case r.Replacement.ID == index:
				s.addStandbyMove(StandbyMove{
					ID: index, Workspace: c.ID, From: r.Standby.Cell, To: r.Replacement.Cell, Actor: e.Actor, Begun: e.At,
				})
			case r.Replacement.Cell == "" && before[i].Cell != "":
				s.abandonStandbyMove(c.ID, before[i].ID, e)
			}
		}
		return object, nil
	}
}

// addStandbyMove appends m, and deletes the oldest records if they have expired.
func (s *State) addStandbyMove(m StandbyMove) {
	all := append(s.StandbyMoves, m) //nolint:gocritic // the result is assigned below
	s.StandbyMoves = all[slices.IndexFunc(all, func(old StandbyMove) bool { return m.Begun-old.Begun < StandbyMovesKept.Microseconds() }):]
}

func (s *State) abandonStandbyMove(workspace string, id uint64, e Entry) {
	for i, m := range s.StandbyMoves {
		if m.ID == id && m.Workspace == workspace && m.Actor == e.Actor {
			s.StandbyMoves[i].Abandoned = e.At
		}
	}
}
