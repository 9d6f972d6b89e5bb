package cellapi

import (
	"encoding/json"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// PathViews takes a ViewRequest and returns a ViewResult. It is called like the endpoints for Socket Mode.
const PathViews = "/internal/v1/bot_events/views"

// TypeInteraction is the type of an InteractionEvent.
const TypeInteraction = "interaction"

// InteractionLegacyAction is the kind of a block_actions request whose control is a legacy action of an attachment.
const InteractionLegacyAction = "interactive_message"

// InteractionEvent tells the sessions of an app's bot about a user's interaction, which the cell has checked. Like
// a command, it is a run that one edge claims and then acknowledges.
type InteractionEvent struct {
	Type     string          `json:"type"`
	RunID    string          `json:"run_id"`
	Kind     string          `json:"kind"` // the type of the chat.InteractionRequest, or InteractionLegacyAction
	TS       chat.Timestamp  `json:"ts"`
	UserID   topology.UserID `json:"user_id"`
	UserName string          `json:"user_name"`

	// The conversation of the message or, for a submission, the one that the user chose for the responses.
	ChannelID   topology.ChannelID `json:"channel_id,omitempty"`
	ChannelName string             `json:"channel_name,omitempty"` // as in chat.CommandEvent
	Direct      bool               `json:"direct,omitempty"`

	Message      *chat.Message  `json:"message,omitempty"` // nil for an ephemeral message
	MessageTS    chat.Timestamp `json:"message_ts,omitempty"`
	ThreadTS     chat.Timestamp `json:"thread_ts,omitempty"`
	AttachmentID int            `json:"attachment_id,omitempty"`
	View         *AppView       `json:"view,omitempty"`
	Cleared      bool           `json:"cleared,omitempty"`     // the user closed several views
	CallbackID   string         `json:"callback_id,omitempty"` // of a shortcut or a legacy attachment

	// The control that was used or, for a submission, the menu in which the user chose the conversation.
	BlockID  string          `json:"block_id,omitempty"`
	ActionID string          `json:"action_id,omitempty"`
	Query    string          `json:"query,omitempty"`
	Action   json.RawMessage `json:"action,omitempty"` // the control with its value, in Slack's form
	Values   json.RawMessage `json:"values,omitempty"` // Slack's state.values
}

// ViewContent is the part of a view that its app supplies.
type ViewContent struct {
	Content    json.RawMessage `json:"content"` // as in chat.View
	Metadata   string          `json:"metadata,omitempty"`
	ExternalID string          `json:"external_id,omitempty"`
	Home       bool            `json:"home,omitempty"`
}

// AppView is a stored view as its app sees it.
type AppView struct {
	ViewContent
	ID         string `json:"id"`
	Hash       string `json:"hash"`
	RootID     string `json:"root_id"`
	PreviousID string `json:"previous_id,omitempty"`
}

// The values of ViewRequest.Operation and, except for ViewOpen and ViewPublish, of InteractionAnswer.Operation.
const (
	ViewOpen    = "open"
	ViewPush    = "push"
	ViewUpdate  = "update"
	ViewPublish = "publish"
	ViewErrors  = "errors" // only in an answer
	ViewClear   = "clear"  // only in an answer
)

// ViewRequest changes a view of an app that the edge has authenticated.
type ViewRequest struct {
	Operation string          `json:"operation"`
	RequestID string          `json:"request_id"` // random; a retry with the same value succeeds again
	Bot       topology.UserID `json:"bot"`
	View      ViewContent     `json:"view"`

	TriggerID  string          `json:"trigger_id,omitempty"`  // for ViewOpen and ViewPush
	ViewID     string          `json:"view_id,omitempty"`     // for ViewUpdate
	ExternalID string          `json:"external_id,omitempty"` // for ViewUpdate without ViewID
	User       topology.UserID `json:"user,omitempty"`        // for ViewPublish
	Hash       string          `json:"hash,omitempty"`        // if set, the stored view must have it
}

// ViewResult is the response to a ViewRequest.
type ViewResult struct {
	View AppView `json:"view"`
	// Refused is empty after a success. Otherwise it is Slack's name for the error, and Detail explains it.
	Refused string `json:"refused,omitempty"`
	Detail  string `json:"detail,omitempty"`
}

// CommandAck records that a bot has acknowledged a run.
type CommandAck struct {
	CommandSecret
	Answer InteractionAnswer `json:"answer,omitzero"`
}

// InteractionAnswer is the content of an app's acknowledgement of a submission or of a request for options.
type InteractionAnswer struct {
	Operation string            `json:"operation,omitempty"` // if empty, a submitted view closes
	View      *ViewContent      `json:"view,omitempty"`
	Errors    map[string]string `json:"errors,omitempty"`
	Options   []chat.MenuOption `json:"options,omitempty"`
	Invalid   string            `json:"invalid,omitempty"` // why the acknowledgement cannot be applied
}
