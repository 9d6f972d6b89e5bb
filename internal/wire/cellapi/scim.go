package cellapi

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// PathSCIMCheck checks a SCIM token. The edge posts the token's hash as a JSON string.
	PathSCIMCheck = "/internal/v1/scim/check"
	// HeaderSCIMHash has the hash of the token of a SCIM request.
	HeaderSCIMHash = HeaderPrefix + "Scim-Hash"
	// HeaderSCIMURL has the base URL at which the client called the SCIM API.
	HeaderSCIMURL = HeaderPrefix + "Scim-Url"
	// SCIMBodyBytesMax limits a SCIM request, which may list every member of a group.
	SCIMBodyBytesMax = 4 << 20
	// SCIMMediaType is the content type of SCIM responses.
	SCIMMediaType = "application/scim+json"
	// SCIMUser represents a workspace's SCIM client in rate limits and fair queues.
	SCIMUser topology.UserID = "scim"
)

// SCIMToken has the form "scim-WORKSPACE-SECRET", so that the edge can find the cell.
type SCIMToken string

// NewSCIMToken returns a random token for a workspace.
func NewSCIMToken(ws topology.WorkspaceID) SCIMToken {
	return SCIMToken("scim-" + string(ws) + "-" + rand.Text())
}

// Workspace returns the token's workspace, or "" if the token is malformed.
func (t SCIMToken) Workspace() topology.WorkspaceID {
	rest, ok := strings.CutPrefix(string(t), "scim-")
	end := strings.LastIndexByte(rest, '-')
	if !ok || end < 0 {
		return ""
	}
	return topology.WorkspaceID(rest[:end])
}

// Hash returns the form in which a cell stores the token.
func (t SCIMToken) Hash() string {
	sum := sha256.Sum256([]byte(t))
	return hex.EncodeToString(sum[:])
}

// ErrSCIMToken returns the error for a request without a valid SCIM token.
func ErrSCIMToken() error {
	return problem.New(problem.Unauthentic, "the SCIM bearer token is missing, wrong or revoked; a workspace owner can create a new one")
}

// IsSCIMRead reports whether a SCIM request changes nothing.
func IsSCIMRead(method, path string) bool {
	return method == http.MethodGet || method == http.MethodPost && strings.HasSuffix(path, "/.search")
}
