package state

import (
	"slices"
	"strconv"

	"parley/migration"
)

// Difference describes how two states differ for one kind of object. Now and Then are the object
// counts. Forgotten objects exist only in the current state, Returning objects exist only in the
// other, and Reverted objects differ between them.
type Difference struct {
	Kind                           string
	Now, Then                      int
	Forgotten, Returning, Reverted Names
}

// Names holds the number of objects in a set and the first few of their names.
type Names struct {
	Count int
	First []string
}

// namesMax is the maximum length of Names.First.
const namesMax = 10

func namesOf(all []string) Names {
	slices.Sort(all)
	return Names{Count: len(all), First: slices.Clip(all[:min(len(all), namesMax)])}
}

// Compare returns the objects that would be removed, re-created or reverted if s were replaced by
// the state then.
func (s *State) Compare(then *State) []Difference {
	return []Difference{
		compare("region", s.Regions, then.Regions, func(r Region) (string, uint64) { return r.ID, r.Version }),
		compare("cell", s.Cells, then.Cells, func(c Cell) (string, uint64) { return c.ID, c.Version }),
		compare("workspace", s.Workspaces, then.Workspaces, func(w Workspace) (string, uint64) { return w.Slug, w.Version }),
		compare("operator_token", s.Tokens, then.Tokens, func(t OperatorToken) (string, uint64) { return t.Name, t.Version }),
		compare("signing_key", s.Keys, then.Keys, func(k SigningKey) (string, uint64) { return k.KID, 0 }),
		compare("migration", s.Moves, then.Moves, func(m migration.Move) (string, uint64) {
			over := uint64(0) // moves have no version, so compare whether they have ended
			if m.Over() {
				over = 1
			}
			return strconv.FormatUint(m.Number, 10), over
		}),
		compare("standby", s.standbyCopies(), then.standbyCopies(), namedCopy.identify),
		compare("retained_copy", s.retainedCopies(), then.retainedCopies(), namedCopy.identify),
		compare("backup_restore", s.runningRestores(), then.runningRestores(), namedCopy.identify),
	}
}

// namedCopy is a copy of a workspace in a cell.
type namedCopy struct {
	slug, cell string
	generation uint64
}

func (c namedCopy) identify() (name string, version uint64) {
	return c.slug + " in " + c.cell, c.generation
}

func (s *State) standbyCopies() map[string]namedCopy {
	out := map[string]namedCopy{}
	for id, r := range s.Replication {
		if b := r.Standby; b.Cell != "" {
			out[id] = namedCopy{s.Workspaces[id].Slug, b.Cell, b.Generation}
		}
	}
	return out
}

func (s *State) retainedCopies() map[[2]string]namedCopy {
	out := map[[2]string]namedCopy{}
	for id, r := range s.Replication {
		for _, f := range r.Former {
			if f.Retained {
				out[[2]string{id, f.Cell}] = namedCopy{s.Workspaces[id].Slug, f.Cell, f.Generation}
			}
		}
	}
	return out
}

func (s *State) runningRestores() map[uint64]namedCopy {
	out := map[uint64]namedCopy{}
	for n, r := range s.Restores {
		if r.Phase == RestoreCopying {
			out[n] = namedCopy{r.Slug, r.Cell, n}
		}
	}
	return out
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
