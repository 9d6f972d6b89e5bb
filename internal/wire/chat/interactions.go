package chat

import (
	"encoding/json"

	"parley/internal/topology"
)

// Events about apps' views. They are state: the higher version wins, and a client that reconnects reads them again.
const (
	TypeModals  = "modals"   // a ModalsEvent
	TypeAppHome = "app_home" // an AppHomeEvent
)

// The types of an InteractionRequest.
const (
	InteractionAction          = "block_actions"    // the user used a control in a message, a modal or a Home tab
	InteractionSuggestion      = "block_suggestion" // the user typed in an external menu
	InteractionSubmit          = "view_submission"
	InteractionClose           = "view_closed" // closes the view and those above it, even if the app does not answer
	InteractionShortcut        = "shortcut"
	InteractionMessageShortcut = "message_action"
	InteractionOpenHome        = "app_home_opened"
)

// InteractionRequest is the body of POST /api/v1/apps/{app_id}/interactions, which waits for the app's
// acknowledgement and responds with InteractionResult. Requests with the same Idempotency-Key reach the app once.
// The cell reads the control from the stored message or view, so a client can only choose among its values.
type InteractionRequest struct {
	Type     string `json:"type" enum:"block_actions,block_suggestion,view_submission,view_closed,shortcut,message_action,app_home_opened"`
	ClientID string `json:"client_id,omitempty" maxLength:"64" doc:"identifies the browser tab that shows a modal that the app opens in response"`

	ChannelID    topology.ChannelID `json:"channel_id,omitempty"`
	MessageID    topology.MessageID `json:"message_id,omitempty"`
	EphemeralID  string             `json:"ephemeral_id,omitempty" maxLength:"64"`
	AttachmentID int                `json:"attachment_id,omitempty" doc:"the position of the control's attachment, from 1"`
	ViewID       string             `json:"view_id,omitempty" maxLength:"64" doc:"a modal or a Home tab"`
	CallbackID   string             `json:"callback_id,omitempty" maxLength:"255" doc:"a shortcut"`

	BlockID  string  `json:"block_id,omitempty" maxLength:"255" doc:"empty for a legacy action of an attachment"`
	ActionID string  `json:"action_id,omitempty" maxLength:"255" doc:"for a legacy action, its position in the attachment's actions, from 0"`
	Query    string  `json:"query,omitempty" maxLength:"255" doc:"the text typed in an external menu"`
	Inputs   []Input `json:"inputs,omitempty" maxItems:"500" doc:"the current values of the controls in the message or view, including the one that was used"`
}

// Input is the value of a control.
type Input struct {
	BlockID  string   `json:"block_id"`
	ActionID string   `json:"action_id"`
	Values   []string `json:"values" doc:"the text, the values of the options, the IDs of users or channels, YYYY-MM-DD, HH:MM or Unix seconds; empty if there is none"`
	Labels   []string `json:"labels,omitempty" doc:"for an external menu, the text of each option"`
}

// InteractionResult is an app's answer. If the app is offline or late, the response is a conflict with a
// message for the user.
type InteractionResult struct {
	Errors  map[string]string `json:"errors,omitempty" doc:"for a submission that was rejected, the messages by block_id"`
	Options []MenuOption      `json:"options,omitempty" doc:"for block_suggestion"`
	Modals  *Modals           `json:"modals,omitempty" doc:"after a submission or a close"`
}

// MenuOption is an option of an external menu.
type MenuOption struct {
	Text  string `json:"text"`
	Value string `json:"value"`
	Group string `json:"group,omitempty"`
}

// View is a modal or a Home tab.
type View struct {
	ID      string          `json:"id"`
	AppID   topology.UserID `json:"app_id"`
	Hash    string          `json:"hash" doc:"changes with every update"`
	Content json.RawMessage `json:"content" doc:"Slack's view without private_metadata; every block has a block_id and every control an action_id"`
}

// Modals is a user's stack of open modals, and the response to GET /api/v1/modals.
type Modals struct {
	Version  uint64 `json:"version"`
	ClientID string `json:"client_id,omitempty" doc:"the browser tab that shows the modals; all do if it is omitted"`
	Views    []View `json:"views" maxItems:"3" doc:"the last is on top"`
}

// ModalsEvent reports that a user's modals have changed. The client reads them if the version is new to it.
type ModalsEvent struct {
	Type    string `json:"type"`
	Version uint64 `json:"version"`
}

// AppHome is the response to GET /api/v1/apps/{app_id}/home.
type AppHome struct {
	View *View `json:"view,omitempty" doc:"omitted if the app has published nothing for the user"`
}

// AppHomeEvent reports that an app has published the user's Home tab.
type AppHomeEvent struct {
	Type  string          `json:"type"`
	AppID topology.UserID `json:"app_id"`
}
