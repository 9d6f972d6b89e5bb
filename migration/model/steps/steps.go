// Package steps expresses a model as a list of named actions, and extends package bfs with a
// liveness check.
package steps

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"parley/migration/model/bfs"
)

// Action is a state transition. Do modifies the state in place, or returns false if the action is
// not enabled. Helps marks the actions that keep running once faults stop.
type Action[S comparable] struct {
	Label string
	Helps bool
	Do    func(*S) bool
}

// Actions is the set of a model's transitions.
type Actions[S comparable] []Action[S]

// Add appends an action. It formats label with fmt.Sprintf.
func (a *Actions[S]) Add(helps bool, do func(*S) bool, label string, args ...any) {
	*a = append(*a, Action[S]{Label: fmt.Sprintf(label, args...), Helps: helps, Do: do})
}

// Model is one variant of a protocol.
type Model[S comparable] struct {
	Name      string
	Start     S
	Actions   Actions[S]
	Invariant func(*S) string // "" for a good state
	Healed    func(*S) bool   // the condition that every state must reach once faults stop
	Else      string          // describes the failure if a state does not reach it
}

// Run checks the variants and prints the results. The first is the real protocol and must pass.
// Each of the others lacks a safeguard and must fail.
func Run[S comparable](models []Model[S]) {
	limit := flag.Int("limit", 40_000_000, "maximum number of states to explore per variant")
	only := flag.String("only", "", "check only the variant with this name")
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
		fmt.Println(bad, "variants had an unexpected result")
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
		for range 100 { // each round tries every action that makes progress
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
		return "liveness: faults have stopped, but " + m.Else
	}
}
