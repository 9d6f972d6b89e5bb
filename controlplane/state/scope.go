package state

import (
	"slices"

	"parley/internal/problem"
)

// Scope is a set of permissions granted to an operator token.
type Scope string

// Operator token scopes.
const (
	ScopeRead  Scope = "read"  // read everything except secrets
	ScopePlace Scope = "place" // manage regions, cells and workspaces
	ScopeMove  Scope = "move"  // move workspaces and cordon cells
	ScopeIssue Scope = "issue" // issue user and service tokens, which grant access to workspaces
	ScopeChaos Scope = "chaos" // inject and end faults on the machines that allow them
	ScopeAll   Scope = "all"   // all of the above, plus operator tokens, signing keys and snapshots
)

// Scopes returns all scopes.
func Scopes() []Scope {
	return []Scope{ScopeRead, ScopePlace, ScopeMove, ScopeIssue, ScopeChaos, ScopeAll}
}

// May reports whether the token grants scope s.
func (t OperatorToken) May(s Scope) bool {
	return len(t.Scopes) == 0 || slices.Contains(t.Scopes, s) || slices.Contains(t.Scopes, ScopeAll)
}

// Ended reports whether the token has expired at the given time.
func (t OperatorToken) Ended(at int64) bool { return t.Ends != 0 && at >= t.Ends }

func (t OperatorToken) validateLimits(at int64) error {
	for _, s := range t.Scopes {
		if !slices.Contains(Scopes(), s) {
			return problem.Field("scopes", "unknown scope %.40q; valid scopes are %v", s, Scopes())
		}
	}
	if t.Ends != 0 && t.Ends <= at {
		return problem.Field("ends_us", "must be in the future, or 0 for no expiry")
	}
	return nil
}

// UsedBody is the body of TokensUsed. It maps token IDs to their last use in Unix µs.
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

// WithoutSeeds returns a copy without private signing keys and secret shared values, which is safe to export.
func (s *State) WithoutSeeds(public func(SigningKey) []byte) *State {
	out := s.Clone()
	out.dropSecretShared()
	for kid, k := range out.Keys {
		k.Public, k.Seed = public(k), nil
		out.Keys[kid] = k
	}
	return out
}
