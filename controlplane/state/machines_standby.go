package state

import (
	"slices"

	"parley/internal/problem"
)

// StandbyIsDefault reports whether no operator has chosen a workspace's standby policy.
func (s *State) StandbyIsDefault(id string) bool {
	p := s.Replication[id].Policy
	return p.Default || p.Mode == StandbyNone && !s.Workspaces[id].NoStandby
}

// DefaultStandbyBody is the body of DefaultStandby.
type DefaultStandbyBody struct {
	Workspaces []string `json:"workspaces"`
}

// NeedDefaultStandby returns up to limit workspaces whose default policy does not match the number of
// machines, sorted by ID. Some may need the Concurrent entry type.
func (s *State) NeedDefaultStandby(limit int) (ids []string) {
	wanted := s.CellMachines() > 1
	for id, w := range s.Workspaces {
		if len(ids) < limit && s.needsDefaultStandby(w, wanted, true) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (s *State) needsDefaultStandby(w Workspace, wanted, concurrent bool) bool {
	r := s.Replication[w.ID]
	return s.StandbyIsDefault(w.ID) && r.Policy.Default != wanted && r.Standby.Cell == "" && s.mayAttach(w, "", concurrent)
}

// defaultStandby gives workspaces the default policy for the current number of machines. It skips
// those for which an operator has chosen meanwhile.
func defaultStandby(s *State, index uint64, at int64, b DefaultStandbyBody) (string, error) {
	return s.setDefaultStandbys(index, at, b, false)
}

func defaultStandbyConcurrently(s *State, index uint64, at int64, b DefaultStandbyBody) (string, error) {
	return s.setDefaultStandbys(index, at, b, true)
}

func (s *State) setDefaultStandbys(index uint64, at int64, b DefaultStandbyBody, concurrent bool) (string, error) {
	wanted := s.CellMachines() > 1
	var slugs []string
	for _, id := range b.Workspaces {
		w, r := s.Workspaces[id], s.Replication[id]
		if !s.needsDefaultStandby(w, wanted, concurrent) {
			continue
		}
		if r.Policy = (StandbyPolicy{}); wanted {
			r.Policy = StandbyPolicy{Mode: StandbyAuto, Default: true}
		}
		w.Version = index
		s.Workspaces[id] = w
		s.putReplication(id, r, at)
		slugs = append(slugs, w.Slug)
	}
	if len(slugs) == 0 {
		return "", problem.New(problem.Conflict, "the workspaces have changed since the step was planned")
	}
	return formatNames("workspace", slugs), nil
}
