package state

import (
	"slices"
	"strconv"

	"parley/migration"
)

// Difference is what another state has otherwise of one kind of object.
type Difference struct {
	Kind                           string
	Now, Then                      int
	Forgotten, Returning, Reverted Names
}

// Names are objects: how many, and the first of them.
type Names struct {
	Count int
	First []string
}

// namesMax is how many of them are named.
const namesMax = 10

func namesOf(all []string) Names {
	slices.Sort(all)
	return Names{Count: len(all), First: slices.Clip(all[:min(len(all), namesMax)])}
}

// Compare tells what a state would be without, have again, and have as it was, if it became then.
func (s *State) Compare(then *State) []Difference {
	return []Difference{
		compare("region", s.Regions, then.Regions, func(r Region) (string, uint64) { return r.ID, r.Version }),
		compare("cell", s.Cells, then.Cells, func(c Cell) (string, uint64) { return c.ID, c.Version }),
		compare("workspace", s.Workspaces, then.Workspaces, func(w Workspace) (string, uint64) { return w.Slug, w.Version }),
		compare("operator_token", s.Tokens, then.Tokens, func(t OperatorToken) (string, uint64) { return t.Name, t.Version }),
		compare("signing_key", s.Keys, then.Keys, func(k SigningKey) (string, uint64) { return k.KID, 0 }),
		compare("migration", s.Moves, then.Moves, func(m migration.Move) (string, uint64) {
			over := uint64(0) // its phase is what there is to go back to
			if m.Over() {
				over = 1
			}
			return strconv.FormatUint(m.Number, 10), over
		}),
	}
}

func compare[K comparable, V any](kind string, now, then map[K]V, identify func(V) (name string, version uint64)) Difference {
	var removed, recreated, reverted []string
	for id, v := range now {
		name, version := identify(v)
		was, ok := then[id]
		if _, old := identify(was); !ok {
			removed = append(removed, name)
		} else if old != version {
			reverted = append(reverted, name)
		}
	}
	for id, v := range then {
		if _, ok := now[id]; !ok {
			name, _ := identify(v)
			recreated = append(recreated, name)
		}
	}
	return Difference{Kind: kind, Now: len(now), Then: len(then), Forgotten: namesOf(removed), Returning: namesOf(recreated), Reverted: namesOf(reverted)}
}
