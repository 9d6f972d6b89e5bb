package cellapi

import (
	"encoding/json"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Endpoints for Socket Mode. An edge calls them with POST, with the workspace header and no user
// header. All of them are idempotent.
const (
	PathSocketTicket   = "/internal/v1/bot_events/ticket"   // stores a SocketTicket
	PathSocketOpen     = "/internal/v1/bot_events/open"     // takes a SocketOpen and returns a SocketGrant
	PathSocketSync     = "/internal/v1/bot_events/sync"     // takes a SocketSync and returns a SocketLease
	PathCommandClaim   = "/internal/v1/bot_events/claim"    // takes a CommandClaim
	PathCommandAck     = "/internal/v1/bot_events/ack"      // takes a CommandAck
	PathCommandRespond = "/internal/v1/bot_events/response" // takes a CommandResponse and returns a CommandOrigin
)

// Limits of Socket Mode. The numbers of sockets and responses and the timeouts are Slack's.
const (
	BotSocketsMax       = 10 // per bot, on all edges together
	CommandResponsesMax = 5  // uses of one response URL

	CommandAckTimeout  = 3 * time.Second
	CommandResponseTTL = 30 * time.Minute
	// BotReplayMax is how long a bot can be disconnected without missing events.
	BotReplayMax = 15 * time.Minute
	// BotCheckpointBytesMax limits SocketSync.Checkpoint.
	BotCheckpointBytesMax = 768 << 10
)

// SocketApp is a bot as apps.connections.open authenticated it.
type SocketApp struct {
	Bot     BotIdentity `json:"bot"`
	BaseURL string      `json:"base_url"` // by which the bot reaches the edges
}

// SocketTicket lets a bot open one socket at any edge.
type SocketTicket struct {
	Secret string    `json:"secret"`
	App    SocketApp `json:"app"`
}

// SocketOpen redeems a SocketTicket.
type SocketOpen struct {
	Secret string          `json:"secret"`
	Socket string          `json:"socket"` // random; a retry with the same value succeeds again
	Edge   topology.EdgeID `json:"edge"`
}

// SocketGrant is the response to a SocketOpen.
type SocketGrant struct {
	App       SocketApp `json:"app"`
	Elsewhere int       `json:"elsewhere"` // the bot's sockets on other edges
}

// SocketSync reports a bot's sockets on one edge. It acquires or renews the lease that allows one
// edge to deliver the bot's events, or releases the lease if the edge has no sockets.
type SocketSync struct {
	User    topology.UserID `json:"user"`
	Issued  chat.Timestamp  `json:"issued"` // from the BotIdentity
	Edge    topology.EdgeID `json:"edge"`
	Sockets int             `json:"sockets"`
	Holding bool            `json:"holding,omitempty"` // the edge is delivering events
	// Checkpoint is the edge's record of the delivered events, which the cell does not interpret. It
	// is omitted if it has not changed.
	Checkpoint json.RawMessage `json:"checkpoint,omitempty"`

	HTTP            bool              `json:"http,omitempty"`             // the bot is an HTTP app, which counts as one socket
	Status          *chat.AppDelivery `json:"status,omitempty"`           // of an HTTP app; omitted if it has not changed
	WorkspaceEvents bool              `json:"workspace_events,omitempty"` // asks for SocketLease.LastEvent
}

// SocketLease is the response to a SocketSync.
type SocketLease struct {
	Held bool `json:"held"`
	// Checkpoint is set only for a new holder, and only if the previous lease ended less than
	// BotReplayMax ago.
	Checkpoint json.RawMessage `json:"checkpoint,omitempty"`
	// LastEvent is the Seq of the latest WorkspaceEvent, or 0.
	LastEvent chat.Timestamp `json:"last_event,omitempty"`
}

// CommandSecret identifies a run of a slash command. The edge that claims the run chooses the secret.
type CommandSecret struct {
	ID     string `json:"id"`
	Secret string `json:"secret"`
}

// CommandClaim reserves a run for delivery. Only one claim succeeds, and none after the user has been
// told that the bot did not receive the command.
type CommandClaim struct {
	CommandSecret
	App SocketApp `json:"app"`
}

// CommandResponse authorizes one response to a command, and sends it if it is ephemeral.
type CommandResponse struct {
	CommandSecret
	ResponseID string `json:"response_id"`      // random; calls with the same ID count as one response
	InAck      bool   `json:"in_ack,omitempty"` // the response came with the acknowledgement, and does not count

	Ephemeral bool       `json:"ephemeral,omitempty"`
	Text      string     `json:"text,omitempty"`
	Rich      *chat.Rich `json:"rich,omitempty"`
	Replace   bool       `json:"replace,omitempty"` // the earlier responses to a command, or the ephemeral source of an interaction
}

// CommandOrigin tells an edge where to post a response that is not ephemeral.
type CommandOrigin struct {
	App        SocketApp          `json:"app"`
	Channel    topology.ChannelID `json:"channel"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`

	// The app's own message in which an interaction began, which a response can replace.
	Source          chat.Timestamp `json:"source,omitempty"`
	EphemeralSource bool           `json:"ephemeral_source,omitempty"`
	Legacy          bool           `json:"legacy,omitempty"` // the control was a legacy action
}
