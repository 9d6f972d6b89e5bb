package upgrade

import (
	"cmp"
	"slices"

	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
)

// Layout is what the order of the restarts depends on.
type Layout struct {
	Leader    string              // the ID of its control node
	Primaries map[string]int      // by cell
	StandbyIn map[string][]string // by cell: the cells that hold its standbys
}

// LayoutOf returns the layout of a cluster.
func LayoutOf(s *state.State, leader string) Layout {
	l := Layout{Leader: leader, Primaries: map[string]int{}, StandbyIn: map[string][]string{}}
	for id, w := range s.Workspaces {
		l.Primaries[w.Cell]++
		if cell := s.Replication[id].Standby.Cell; cell != "" && !slices.Contains(l.StandbyIn[w.Cell], cell) {
			l.StandbyIn[w.Cell] = append(l.StandbyIn[w.Cell], cell)
		}
	}
	return l
}

// The groups of machines, in the order of an upgrade.
const (
	groupControl = iota
	groupCell
	groupReplica
	groupEdge
)

func groupOf(m state.Machine) int {
	switch {
	case !m.IsAgent():
		return groupControl
	case m.Cell != "":
		return groupReplica
	case m.Roles.Has(machinerole.Cell):
		return groupCell
	default:
		return groupEdge
	}
}

// Order returns the machines in the order of their restarts: those with a control node, other cells, replicas, and then
// edges. A rollback reverses the groups. Within one, the machines that serve least go first, so that a bad build does little
// harm, and the leader goes last, so that there is one election.
//
// An older standby cannot store a newer primary's data. A machine with a cell of its own swaps its primaries away when it stops,
// so the standby is always upgraded first. Replicas do not, so their cells are ordered by where the standbys are.
func Order(machines []state.Machine, l Layout, rollback bool) []state.Machine {
	cells := standbysFirst(machines, l)
	rank := func(m state.Machine) []int {
		group, leads, roles := groupOf(m), 0, 0
		if rollback {
			group = -group
		}
		if !m.IsAgent() && m.Control == l.Leader {
			leads = 1
		}
		for _, role := range machinerole.All.List() {
			if m.Runs(role) {
				roles++
			}
		}
		return []int{group, leads, slices.Index(cells, m.Cell), l.Primaries[m.Name], roles}
	}
	return slices.SortedFunc(slices.Values(machines), func(a, b state.Machine) int {
		return cmp.Or(slices.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
}

// standbysFirst returns the declared cells of the machines, each after those that hold its standbys. Of cells that hold each
// other's, the first by name goes first.
func standbysFirst(machines []state.Machine, l Layout) (ordered []string) {
	var left []string
	for _, m := range machines {
		if m.Cell != "" {
			left = append(left, m.Cell)
		}
	}
	for left = sortedSet(left); len(left) > 0; {
		next := max(0, slices.IndexFunc(left, func(cell string) bool {
			return !slices.ContainsFunc(l.StandbyIn[cell], func(other string) bool { return slices.Contains(left, other) })
		}))
		ordered = append(ordered, left[next])
		left = slices.Delete(left, next, next+1)
	}
	return ordered
}
