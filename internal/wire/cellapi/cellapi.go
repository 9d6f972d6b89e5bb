// Package cellapi is what a cell's gateways answer to Parley's own processes, over HTTP/3
// with mutual TLS: the control plane gives orders about workspaces, an edge passes its
// clients' requests on and says whom it has authenticated, and an edge that knows nothing
// yet asks for routes and keys. Both ends import it.
//
// Processes of two versions meet in every rolling upgrade, so no name here changes. A new
// field of an answer is free to come: readers skip what they don't know. A new field of an
// Order is not, since a gateway refuses an order that it only half understands.
package cellapi

import (
	"time"

	"parley/internal/topology"
)

// HeaderPrefix begins the names of all our headers. An edge strips what a client sends
// under it.
const HeaderPrefix = "Parley-"

// The headers in which an edge says whom it has authenticated, and by which route it comes.
const (
	HeaderWorkspace = HeaderPrefix + "Workspace"
	HeaderUser      = HeaderPrefix + "User"   // empty for a tool with an admin token
	HeaderRole      = HeaderPrefix + "Role"   // as in the token
	HeaderEpoch     = HeaderPrefix + "Epoch"  // of the route; in the answer, the one at which the cell serves, or 0
	HeaderIssued    = HeaderPrefix + "Issued" // µs: when the token was made; an edge of an earlier build does not say
	// HeaderPlain, if it is not empty, says that an admin's token reads by membership; those that
	// were made before there were looks read everything.
	HeaderPlain     = HeaderPrefix + "Plain"
	HeaderRequestID = HeaderPrefix + "Request-Id"
)

const (
	// PathWorkspaces lists the cell's open workspaces, as an array of Route, in pages of
	// ?limit= ids above ?after=. Below it each workspace takes its orders by PUT.
	PathWorkspaces = "/internal/v1/workspaces"
	// PathKeys lists the signing keys, as an array of Key.
	PathKeys = "/internal/v1/keys"
)

// PathTicket is where a ticket is kept by PUT, with the caller's headers and a Ticket, and used up by
// DELETE, which answers with the Ticket.
func PathTicket(ticket string) string { return "/internal/v1/tickets/" + ticket }

// Ticket is the token that a ticket stands for, until it is used at whichever edge.
type Ticket struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	User      topology.UserID      `json:"user"`
	Role      string               `json:"role"`
	Expires   time.Time            `json:"expires"`
	Issued    time.Time            `json:"issued"`
	Key       string               `json:"key"`
	Session   string               `json:"session,omitempty"` // the sign-in, if there is no token
}

// PathWorkspace is where a workspace's orders go.
func PathWorkspace(id topology.WorkspaceID) string { return PathWorkspaces + "/" + string(id) }

// The states that an order can ask for.
const (
	StateOpen    = "open"
	StateDeleted = "deleted"
)

// Order is how the control plane opens a workspace in a cell, or deletes it, with a higher
// epoch. The same order again is answered as done.
type Order struct {
	Epoch      topology.Epoch      `json:"epoch"`
	Generation topology.Generation `json:"generation"`
	Name       string              `json:"name"`
	Slug       string              `json:"slug"`
	State      string              `json:"state"`
}

// Route says that a workspace is open in the cell that answers.
type Route struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	Epoch     topology.Epoch       `json:"epoch"`
	Cell      topology.CellID      `json:"cell"`
}

// Key is the public half of a signing key.
type Key struct {
	KID       string    `json:"kid"`
	Public    []byte    `json:"public"` // Ed25519, 32 bytes
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	Signer    []byte    `json:"signer,omitempty"` // as in token.Key
	Signature []byte    `json:"signature,omitempty"`
}
