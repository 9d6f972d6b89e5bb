// Package state implements the control plane's replicated state machine. The state is a pure
// function of the Raft log: the leader puts timestamps, IDs and random values into each entry, and
// this package never reads a clock, so all nodes reach the same state.
package state

import (
	"encoding/json"
	"errors"
	"time"

	"parley/internal/auth/token"
	"parley/internal/problem"
	"parley/migration"
)

// Version is the entry format that this build writes and the highest it reads.
const Version = 1

// ErrUnknownEntry indicates an entry with an unknown type or version, written by a newer build. The
// node must stop at such an entry rather than skip it.
var ErrUnknownEntry = errors.New("the Raft log contains an entry that this build does not support; upgrade this node")

// Type identifies the operation of an entry. Types may be added but never changed or removed.
type Type string

// Entry types.
const (
	Initialise      Type = "init"
	CreateRegion    Type = "region.create"
	UpdateRegion    Type = "region.update"
	DeleteRegion    Type = "region.delete"
	CreateCell      Type = "cell.create"
	DefineCell      Type = "cell.create_labelled" // creates a cell with labels or deletion protection
	UpdateCell      Type = "cell.update"
	SetCellState    Type = "cell.state"
	DeleteCell      Type = "cell.delete"
	CreateWorkspace Type = "workspace.create"
	GuardWorkspace  Type = "workspace.create_protected"
	CreateLimited   Type = "workspace.create_limited" // creates a workspace with Limits
	UpdateWorkspace Type = "workspace.update"
	UpdateLimits    Type = "workspace.update_limits" // an update that changes Limits
	Activate        Type = "workspace.active"        // the cell has opened the workspace or applied its new name
	DeleteWorkspace Type = "workspace.delete"
	WorkspaceGone   Type = "workspace.gone" // the cell has acknowledged the deletion
	BeginMove       Type = "workspace.move"
	AdvanceMove     Type = "workspace.move_phase"
	DropMove        Type = "workspace.move_drop" // lets the source cell drop its copy
	TuneMove        Type = "workspace.move_tune"
	AheadMove       Type = "workspace.move_ahead" // begins a pre-copy: the move waits for an operator before cutover
	SetPolicy       Type = "policy.set"
	HaltPolicy      Type = "policy.halt" // only earlier releases propose it
	CreateToken     Type = "operator_token.create"
	LimitToken      Type = "operator_token.create_limited" // creates a token with scopes or an expiry
	TokensUsed      Type = "operator_token.used"
	RevokeToken     Type = "operator_token.revoke"
	AddKey          Type = "signing_key.add"
	DropKey         Type = "signing_key.drop"
	Note            Type = "note" // adds an audit record, and may set State.Cluster
)

// Entry is a Raft log entry.
type Entry struct {
	V     int             `json:"v"`
	Type  Type            `json:"type"`
	At    int64           `json:"at"`    // Unix µs on the leader's clock
	Audit string          `json:"audit"` // audit record ID; empty if the entry is not audited
	Actor string          `json:"actor"` // name of the caller
	From  string          `json:"from"`  // address of the caller
	Body  json.RawMessage `json:"body"`
}

// Knows reports whether this build supports entries of type t.
func Knows(t Type) bool {
	_, ok := appliers()[t]
	return ok
}

// NewEntry returns an entry with body encoded as JSON.
func NewEntry(t Type, at time.Time, body any) (Entry, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return Entry{}, problem.Wrap(err, problem.Internal, "cannot encode log entry")
	}
	return Entry{V: Version, Type: t, At: at.UnixMicro(), Body: b}, nil
}

// Encode serializes the entry for the Raft log.
func (e Entry) Encode() ([]byte, error) { return json.Marshal(e) }

// DecodeEntry parses an entry. It returns ErrUnknownEntry if this build does not support it.
func DecodeEntry(b []byte) (Entry, error) {
	var e Entry
	if err := json.Unmarshal(b, &e); err != nil {
		return e, errors.Join(ErrUnknownEntry, err)
	}
	if e.V < 1 || e.V > Version {
		return e, ErrUnknownEntry
	}
	if !Knows(e.Type) {
		return e, ErrUnknownEntry
	}
	return e, nil
}

// Bodies of entries whose body is not the object itself.
type (
	// InitBody is the body of Initialise: the first operator token and signing key.
	InitBody struct {
		Token OperatorToken `json:"token"`
		Key   SigningKey    `json:"key"`
	}
	// CellStateBody is the body of SetCellState.
	CellStateBody struct {
		ID       string `json:"id"`
		State    string `json:"state"`
		Expected uint64 `json:"expected"` // version; 0 = any
	}
	// ActivateBody is the body of Activate and WorkspaceGone.
	ActivateBody struct {
		ID    string `json:"id"`
		Epoch uint64 `json:"epoch"`
	}
	// RevokeBody is the body of DropKey and RevokeJoinToken.
	RevokeBody struct {
		ID       string `json:"id"`
		Expected uint64 `json:"expected"`
	}
	// DeleteBody is the body of DeleteRegion and DeleteCell.
	DeleteBody struct {
		ID       string `json:"id"`
		Expected uint64 `json:"expected"` // version; 0 = any
	}
	// DeleteWorkspaceBody is the body of DeleteWorkspace.
	DeleteWorkspaceBody struct {
		ID         string `json:"id"`
		Expected   uint64 `json:"expected"`     // version; 0 = any
		CellIsGone bool   `json:"cell_is_gone"` // do not wait for the cell's acknowledgment
	}
	// MoveBody is the body of BeginMove and AheadMove.
	MoveBody struct {
		ID       string `json:"id"`
		To       string `json:"to"`
		Actor    string `json:"actor"`
		Expected uint64 `json:"expected"` // version of the workspace; 0 = any
		// ByOperator means that the workspace does not return after a drain.
		ByOperator bool `json:"by_operator,omitempty"`
		migration.Pace
	}
	// NoteBody is the body of Note.
	NoteBody struct {
		Action string `json:"action"`
		Object string `json:"object"`
		// Cluster, if set, replaces State.Cluster.
		Cluster *Cluster `json:"cluster,omitempty"`
		// Store, if set, records a cell's store ID.
		Store *StoreBody `json:"store,omitempty"`
		// Integrity, if set, records checkpoints, damage and scrubs.
		Integrity *IntegrityBody `json:"integrity,omitempty"`
		// Issued, if set, records a token that a signing key has signed.
		Issued *IssuedBody `json:"issued,omitempty"`
		// Health, if set, records verdicts and evacuations.
		Health *HealthBody `json:"health,omitempty"`
		// Zones, if set, records availability zones.
		Zones *ZonesBody `json:"zones,omitempty"`
		// Revoked records revocations of operator tokens that the state does not have.
		Revoked token.Revocations `json:"revoked,omitempty"`
	}
)
