// Package steps writes a model as a list of named actions, and adds to bfs the
// question whether a state can still end well.
package steps

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"parley/migration/model/bfs"
)

// Action changes a state in place, or reports that it can't happen. Those that
// help are what goes on when nothing fails any more.
type Action[S comparable] struct {
	Label string
	Helps bool
	Do    func(*S) bool
}

// Actions are all that can happen.
type Actions[S comparable] []Action[S]

// Add takes the label as fmt does.
func (a *Actions[S]) Add(helps bool, do func(*S) bool, label string, args ...any) {
	*a = append(*a, Action[S]{Label: fmt.Sprintf(label, args...), Helps: helps, Do: do})
}

// Model is one variant of a protocol.
type Model[S comparable] struct {
	Name      string
	Start     S
	Actions   Actions[S]
	Invariant func(*S) string // "" for a good state
	Healed    func(*S) bool   // where every state must get to once nothing fails any more
	Else      string          // what it means if one doesn't
}

// Run searches the variants and prints what it found. The first is the protocol,
// which must hold; the others lack something and must be broken.
func Run[S comparable](models []Model[S]) {
	limit := flag.Int("limit", 40_000_000, "most states a variant may take")
	only := flag.String("only", "", "search this variant alone")
	flag.Parse()
	bad := 0
	for i, m := range models {
		expect := "broken"
		if i == 0 {
			expect = "holds"
		}
		if *only != "" && *only != m.Name {
			continue
		}
		r := bfs.Run(m.Start, m.next, m.checker(), *limit)
		bfs.Print(m.Name, expect, r)
		if r.Cut || (r.Bad == "") != (i == 0) {
			bad++
		}
	}
	if bad > 0 {
		fmt.Println(bad, "not as expected")
		os.Exit(1)
	}
}

func (m Model[S]) next(s S) (out []bfs.Step[S]) {
	n := new(S)
	for i := range m.Actions {
		*n = s
		if m.Actions[i].Do(n) && *n != s {
			out = append(out, bfs.Step[S]{Label: m.Actions[i].Label, State: *n})
		}
	}
	return out
}

func (m Model[S]) checker() func(S) string {
	helpful := slices.DeleteFunc(slices.Clone(m.Actions), func(a Action[S]) bool { return !a.Helps })
	now, next := new(S), new(S)
	return func(s S) string {
		*now = s
		if bad := m.Invariant(now); bad != "" {
			return bad
		}
		for range 100 { // rounds; each goes through all that can help
			before := *now
			for i := range helpful {
				if m.Healed(now) {
					return ""
				}
				*next = *now
				if helpful[i].Do(next) {
					*now = *next
				}
			}
			if *now == before {
				break
			}
		}
		return "progress: nothing fails any more, and " + m.Else
	}
}
