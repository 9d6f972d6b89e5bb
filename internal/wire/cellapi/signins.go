package cellapi

import (
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// HeaderSession is the ID of the sign-in session with which the edge authenticated the caller. It
// is empty for tokens. Clients send the same header to select one of their session cookies.
const HeaderSession = HeaderPrefix + "Session"

// Endpoints for sign-in links and sessions. The edge calls them with POST, with the workspace
// header and no user header.
const (
	PathLinkLook = "/internal/v1/links/look"    // LinkSecret → chat.LinkLook
	PathSignIn   = "/internal/v1/signins"       // SignInOrder → SignIn with its secret
	PathSignInBy = "/internal/v1/signins/known" // Credential → SignIn
)

// LinkSecret identifies a sign-in link within its workspace.
type LinkSecret struct {
	Secret string `json:"secret"`
}

// SignInOrder is a request to redeem a sign-in link. A retry with the same Key returns the same
// session.
type SignInOrder struct {
	Link   string `json:"link"`
	Key    string `json:"key"`
	Device string `json:"device"`
}

// SignIn is a sign-in session together with the details that the edge needs.
type SignIn struct {
	Session chat.Session   `json:"session"`
	Secret  string         `json:"secret,omitempty"` // set only for a new session
	Until   chat.Timestamp `json:"until"`            // expiry of the credential used for the lookup
}

// Credential authenticates a browser's sign-in session. It is sent as a cookie value or as a
// session key. It starts with the workspace ID so that the edge can find the cell.
type Credential struct {
	Workspace topology.WorkspaceID `json:"-"`
	Session   string               `json:"session"`
	Secret    string               `json:"secret"`
}

// String encodes the credential as "workspace.session.secret".
func (c Credential) String() string {
	return strings.Join([]string{string(c.Workspace), c.Session, c.Secret}, ".")
}

// ReadCredential parses the output of Credential.String.
func ReadCredential(s string) (c Credential, ok bool) {
	parts := strings.Split(s, ".")
	if len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "" {
		return Credential{}, false
	}
	return Credential{topology.WorkspaceID(parts[0]), parts[1], parts[2]}, true
}

// keyPrefix distinguishes session keys from signed tokens.
const keyPrefix = "parley-key-"

// Key encodes the credential as a session key, for use as a bearer token.
func (c Credential) Key() string { return keyPrefix + c.String() }

// ReadKey parses a session key.
func ReadKey(s string) (Credential, bool) {
	rest, ok := strings.CutPrefix(s, keyPrefix)
	if !ok {
		return Credential{}, false
	}
	return ReadCredential(rest)
}

// IsKey reports whether s has the session key prefix. It does not validate the key.
func IsKey(s string) bool { return strings.HasPrefix(s, keyPrefix) }

// Link encodes a workspace ID and a secret as the sign-in link that is given to a user.
func Link(ws topology.WorkspaceID, secret string) string { return string(ws) + "." + secret }

// ReadLink parses a sign-in link, either bare or as part of a full URL.
func ReadLink(s string) (ws topology.WorkspaceID, secret string, ok bool) {
	s = strings.TrimSpace(s)
	if _, after, found := strings.Cut(s, chat.LinkFragment); found {
		s = after
	}
	id, secret, ok := strings.Cut(s, ".")
	return topology.WorkspaceID(id), secret, ok && id != "" && secret != "" && !strings.Contains(secret, ".")
}
