package state

import (
	"slices"

	"parley/internal/problem"
)

// Scope is a part of what operators do.
type Scope string

// The scopes.
const (
	ScopeRead  Scope = "read"  // look at everything but secrets
	ScopePlace Scope = "place" // regions, cells and workspaces
	ScopeMove  Scope = "move"  // moves of workspaces, and which cells take them
	ScopeIssue Scope = "issue" // tokens of people and tools, which open their workspaces
	ScopeAll   Scope = "all"   // these, and operator tokens, signing keys, snapshots
)

// Scopes are all of them.
func Scopes() []Scope { return []Scope{ScopeRead, ScopePlace, ScopeMove, ScopeIssue, ScopeAll} }

// May reports whether a token is good for something.
func (t OperatorToken) May(s Scope) bool {
	return len(t.Scopes) == 0 || slices.Contains(t.Scopes, s) || slices.Contains(t.Scopes, ScopeAll)
}

// Ended reports whether its time is over.
func (t OperatorToken) Ended(at int64) bool { return t.Ends != 0 && at >= t.Ends }

func (t OperatorToken) validateLimits(at int64) error {
	for _, s := range t.Scopes {
		if !slices.Contains(Scopes(), s) {
			return problem.Field("scopes", "%.40q is none: %v are", s, Scopes())
		}
	}
	if t.Ends != 0 && t.Ends <= at {
		return problem.Field("ends_us", "must be in the future, or 0 for never")
	}
	return nil
}

// UsedBody is TokensUsed's: when tokens were last used, in µs, by id.
type UsedBody struct {
	At map[string]int64 `json:"at"`
}

func tokensUsed(s *State, _ uint64, _ int64, b UsedBody) (string, error) {
	for id, at := range b.At {
		if t, ok := s.Tokens[id]; ok && at > t.Used {
			t.Used = at
			s.Tokens[id] = t
		}
	}
	return "", nil
}

// WithoutSeeds is a copy that may leave the control plane: whoever has it can sign nothing.
func (s *State) WithoutSeeds(public func(SigningKey) []byte) *State {
	out := s.Clone()
	for kid, k := range out.Keys {
		k.Public, k.Seed = public(k), nil
		out.Keys[kid] = k
	}
	return out
}

// TakeSeeds adds the private halves that another state has of the same keys.
func (s *State) TakeSeeds(from *State) {
	for kid, k := range s.Keys {
		if known, ok := from.Keys[kid]; ok && len(k.Seed) == 0 {
			s.Keys[kid] = known
		}
	}
}
