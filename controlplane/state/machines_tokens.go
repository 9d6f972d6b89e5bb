package state

import (
	"maps"
	"time"

	"parley/internal/problem"
)

// JoinToken admits one machine. Only a hash of its secret is stored.
type JoinToken struct {
	ID      string `json:"id"`
	Hash    string `json:"hash"`
	Created int64  `json:"created"`
	Expires int64  `json:"expires"`
	UsedBy  string `json:"used_by,omitempty"`
}

const (
	maxJoinTokens = 1000
	// joinTokenRetention is how long an expired token is kept, so that an error can name the cause.
	joinTokenRetention = 7 * 24 * time.Hour
)

// JoinTokenOf returns the token with the given secret, or the zero value.
func (s *State) JoinTokenOf(secret string) JoinToken {
	hash := HashSecret(secret)
	for _, t := range s.JoinTokens {
		if t.Hash == hash {
			return t
		}
	}
	return JoinToken{}
}

// CheckJoinToken returns an error unless t admits the machine whose operator token has the given hash.
func (s *State) CheckJoinToken(t JoinToken, operatorHash string, at int64) error {
	const remedy = "run `parley node token` on a machine of the cluster to get a new one"
	switch m := s.Machines[t.UsedBy]; {
	case t.ID == "":
		return problem.Field("join", "the cluster does not know this token, because it was revoked or expired long ago; %s", remedy)
	case m.Joining() && m.TokenHash == operatorHash:
		return nil
	case t.UsedBy != "":
		return problem.Field("join", "this token was already used by machine %s, and each machine needs its own; %s", t.UsedBy, remedy)
	case at >= t.Expires:
		return problem.Field("join", "this token expired at %s; %s", time.UnixMicro(t.Expires).UTC().Format(time.RFC3339), remedy)
	default:
		return nil
	}
}

func createJoinToken(s *State, _ uint64, at int64, t JoinToken) (string, error) {
	if _, exists := s.JoinTokens[t.ID]; exists || t.ID == "" || t.Hash == "" {
		return "", problem.Field("token", "must have a new ID and a hash")
	}
	kept := maps.Clone(s.JoinTokens)
	maps.DeleteFunc(kept, func(_ string, old JoinToken) bool { return at-old.Expires > joinTokenRetention.Microseconds() })
	if len(kept) >= maxJoinTokens {
		return "", problem.New(problem.Conflict, "the cluster has %d join tokens; revoke some with `parley node revoke-token`", maxJoinTokens)
	}
	t.Created = at
	kept[t.ID] = t
	s.JoinTokens = kept
	return t.ID, nil
}

func revokeJoinToken(s *State, _ uint64, _ int64, b RevokeBody) (string, error) {
	if _, ok := s.JoinTokens[b.ID]; !ok {
		return "", problem.New(problem.NotFound, "join token %.80q not found", b.ID)
	}
	delete(s.JoinTokens, b.ID)
	return b.ID, nil
}
