package cellapi

import (
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// HeaderSession is the session, as the API calls a sign-in, by which the edge knows the caller; empty
// for tokens. A client names one of its cookies by it.
const HeaderSession = HeaderPrefix + "Session"

// What an edge asks about links and sign-ins, by POST, with the header of the workspace and of no user.
const (
	PathLinkLook = "/internal/v1/links/look"    // LinkSecret → chat.LinkLook
	PathSignIn   = "/internal/v1/signins"       // SignInOrder → SignIn with its secret
	PathSignInBy = "/internal/v1/signins/known" // Credential → SignIn
)

// LinkSecret is what tells a link from others of its workspace.
type LinkSecret struct {
	Secret string `json:"secret"`
}

// SignInOrder uses a link up. The same key again gives the same sign-in.
type SignInOrder struct {
	Link   string `json:"link"`
	Key    string `json:"key"`
	Device string `json:"device"`
}

// SignIn is a sign-in with what an edge has to know.
type SignIn struct {
	Session chat.Session   `json:"session"`
	Secret  string         `json:"secret,omitempty"` // of a new one
	Until   chat.Timestamp `json:"until"`            // when the credential ends by which it was found
}

// Credential is what a browser shows for a sign-in: its cookie's value, or a key. It begins with the
// workspace, by which an edge finds the cell.
type Credential struct {
	Workspace topology.WorkspaceID `json:"-"`
	Session   string               `json:"session"`
	Secret    string               `json:"secret"`
}

// String is the credential as one word.
func (c Credential) String() string {
	return strings.Join([]string{string(c.Workspace), c.Session, c.Secret}, ".")
}

// ReadCredential reads such a word.
func ReadCredential(s string) (c Credential, ok bool) {
	parts := strings.Split(s, ".")
	if len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "" {
		return Credential{}, false
	}
	return Credential{topology.WorkspaceID(parts[0]), parts[1], parts[2]}, true
}

// keyPrefix tells a key from a token.
const keyPrefix = "parley-key-"

// Key is the credential as a bearer.
func (c Credential) Key() string { return keyPrefix + c.String() }

// ReadKey reads a bearer that is a key.
func ReadKey(s string) (Credential, bool) {
	rest, ok := strings.CutPrefix(s, keyPrefix)
	if !ok {
		return Credential{}, false
	}
	return ReadCredential(rest)
}

// IsKey tells a key, good or not, from a token.
func IsKey(s string) bool { return strings.HasPrefix(s, keyPrefix) }

// Link is a link as people have it: its workspace and its secret.
func Link(ws topology.WorkspaceID, secret string) string { return string(ws) + "." + secret }

// ReadLink reads one, also if it was pasted with its address.
func ReadLink(s string) (ws topology.WorkspaceID, secret string, ok bool) {
	s = strings.TrimSpace(s)
	if _, after, found := strings.Cut(s, chat.LinkFragment); found {
		s = after
	}
	id, secret, ok := strings.Cut(s, ".")
	return topology.WorkspaceID(id), secret, ok && id != "" && secret != "" && !strings.Contains(secret, ".")
}
