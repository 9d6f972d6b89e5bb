// Package history defines the log that simulated clients, drills and Parley processes write during
// a test run and that the checker reads afterwards. Each line is a JSON-encoded Record.
//
// Each client's records are in the order in which it observed them. Timestamps come from a single
// machine's clock and are compared across clients only where an invariant requires real-time order
// (an ack before an invocation).
package history

import (
	"encoding/json"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Kind is the type of a Record. It determines which fields are set.
type Kind string

// Record kinds written by clients. Each comment lists the fields that are set.
const (
	// Client introduces a client: Client, Workspace, User, Role.
	Client Kind = "client"
	// Invoke starts an operation: Op, Do, Channel. A post also sets ClientMsgID, Root and Text; a
	// mark_read sets MessageID.
	Invoke Kind = "invoke"
	// OK ends a successful operation: Op. A post also sets MessageID, Seq and Rev; a mark_read sets
	// MessageID (the resulting read position) and Seq.
	OK Kind = "ok"
	// Fail ends an operation that was definitely not applied: Op, Status, Why.
	Fail Kind = "fail"
	// Unknown ends an operation that may have been applied or may still be: Op, Status, Why.
	Unknown Kind = "unknown"
	// Open records a new socket: Socket, Edge, Resumed (whether the client will resume on it).
	Open Kind = "open"
	// Resume records the cursors that the client resumed from: Socket, Cursors.
	Resume Kind = "resume"
	// Frame records a received event: Socket, Raw.
	Frame Kind = "frame"
	// Close records that a socket closed: Socket, Why.
	Close Kind = "close"
	// Down records a failed connection attempt, which leaves the client without a socket: Why.
	Down Kind = "down"
)

// Record kinds that describe the run and its final state.
const (
	// Fault records the start (State "begin") or end (State "end") of a fault: Name.
	Fault Kind = "fault"
	// Placed records a workspace's new placement: Workspace, Cell, Epoch.
	Placed Kind = "placed"
	// Final records one message of a channel's final history, in pagination order: Workspace,
	// Channel, MessageID, Seq, User, Text, Root, ClientMsgID, Replies, Edited, Deleted, Reactions.
	Final Kind = "final"
	// FinalBase records that a channel's Final records start after a message that an earlier run has
	// checked: Workspace, Channel, MessageID, Seq.
	FinalBase Kind = "final_base"
	// FinalHead records a channel's final state: Workspace, Channel, Rev (its head), Seq (of the
	// last message), Private, Members.
	FinalHead Kind = "final_head"
	// FinalMark records a user's final read position: Workspace, User, Channel, MessageID, Seq.
	FinalMark Kind = "final_mark"
	// Append records a change that a channel server committed and confirmed: Workspace, Cell,
	// Channel, Rev, Token, Server, MessageID, Epoch. Only test builds write it. State is Recovered
	// if a previous shard owner wrote the change.
	Append Kind = "append"
	// RolledBack follows the Append records that a Cell wrote before its stores were rolled back.
	RolledBack Kind = "rolled_back"
	// Rewound records that the former primary of a Workspace in a Cell and Epoch has become its standby.
	Rewound Kind = "rewound"
	// Failover records that a standby has been promoted without loss: Workspace, and the Cell and Epoch
	// under which the former primary wrote its Append records. That cell failed at SinceUS, and clients
	// could reach it until UntilUS.
	Failover Kind = "failover"
	// Restored records that the final state of a Workspace comes from its restore point of SinceUS.
	Restored Kind = "restored"
	// Healed records that all faults have ended. From then on every client must make progress.
	Healed Kind = "healed"
	// End is the end of the run.
	End Kind = "end"
)

// Operations that a client invokes.
const (
	DoPost     = "post"
	DoMarkRead = "mark_read"
	DoPage     = "page"
	DoConnect  = "connect"

	// These operations set MessageID, and Text to the new text or the emoji name. Their OK record has a
	// Rev if they changed the message.
	DoEdit    = "edit"
	DoDelete  = "delete"
	DoReact   = "react"
	DoUnreact = "unreact"
	// DoOpenDM sets Members. Its OK record sets Channel.
	DoOpenDM = "open_dm"
	// DoDirectPost is a post to a direct conversation. It may need a directory write, so the latency
	// budgets for posts do not apply to it.
	DoDirectPost = "direct_post"
)

// Roles of clients.
const (
	RoleSwarm   = "swarm"   // uses the cell in which faults are injected
	RoleControl = "control" // uses another cell and must be unaffected
)

// Record is one line of a history. Kind determines which fields are set.
type Record struct {
	AtUS   int64  `json:"at_us"` // Unix time in µs, on the writer's clock
	Kind   Kind   `json:"kind"`
	Client string `json:"client,omitempty"` // client name, unique within a run
	Role   string `json:"role,omitempty"`

	Op     uint64 `json:"op,omitempty"` // unique for its client
	Do     string `json:"do,omitempty"`
	Status int    `json:"status,omitempty"` // HTTP status; 0 = no response
	Why    string `json:"why,omitempty"`

	Socket  uint64                              `json:"socket,omitempty"` // unique for its client
	Edge    string                              `json:"edge,omitempty"`   // URL
	Resumed bool                                `json:"resumed,omitempty"`
	Cursors map[topology.ChannelID]topology.Rev `json:"cursors,omitempty"`
	Raw     json.RawMessage                     `json:"raw,omitempty"`

	Workspace   topology.WorkspaceID `json:"workspace,omitempty"`
	Channel     topology.ChannelID   `json:"channel,omitempty"`
	User        topology.UserID      `json:"user,omitempty"`
	MessageID   topology.MessageID   `json:"message_id,omitempty"`
	ClientMsgID string               `json:"client_msg_id,omitempty"`
	Root        topology.MessageID   `json:"root,omitempty"`
	Text        string               `json:"text,omitempty"`
	Seq         topology.Seq         `json:"seq,omitempty"`
	Rev         topology.Rev         `json:"rev,omitempty"`
	Replies     int                  `json:"replies,omitempty"`
	Private     bool                 `json:"private,omitempty"`
	Members     []topology.UserID    `json:"members,omitempty"`
	Edited      bool                 `json:"edited,omitempty"`
	Deleted     bool                 `json:"deleted,omitempty"`
	Reactions   []chat.Reaction      `json:"reactions,omitempty"`

	Name  string            `json:"name,omitempty"`
	State string            `json:"state,omitempty"`
	Cell  topology.CellID   `json:"cell,omitempty"`
	Epoch topology.Epoch    `json:"epoch,omitempty"`
	Token topology.Token    `json:"token,omitempty"`
	By    topology.ServerID `json:"server,omitempty"`

	SinceUS int64 `json:"since_us,omitempty"`
	UntilUS int64 `json:"until_us,omitempty"`
}

// Recovered is the State of an Append that a new shard owner found during takeover.
const Recovered = "recovered"

// States of a fault.
const (
	Begin = "begin"
	Ended = "end"
)
