package cellapi

import (
	"strings"

	"parley/internal/topology"
)

// PathUnsubscribe turns off a user's email digests. The edge posts an Unsubscribe and no user
// identity.
const PathUnsubscribe = "/internal/v1/unsubscribe"

// UnsubscribePrefix starts the path of an unsubscribe link at the edge. The token follows it.
const UnsubscribePrefix = "/unsubscribe/"

// Unsubscribe is the content of an unsubscribe link.
type Unsubscribe struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	User      topology.UserID      `json:"user"`
	Signature string               `json:"signature"`
}

// Token returns the last segment of the link.
func (u Unsubscribe) Token() string {
	return string(u.Workspace) + "." + string(u.User) + "." + u.Signature
}

// ParseUnsubscribe parses a token. It does not verify the signature.
func ParseUnsubscribe(token string) (u Unsubscribe, ok bool) {
	const (
		fields   = 3
		bytesMax = 200
	)
	f := strings.Split(token, ".")
	if len(token) > bytesMax || len(f) != fields || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return u, false
	}
	return Unsubscribe{Workspace: topology.WorkspaceID(f[0]), User: topology.UserID(f[1]), Signature: f[2]}, f[0] != "" && f[1] != "" && f[2] != ""
}
