package chat

import "parley/internal/topology"

// Limits on slash commands.
const (
	CommandsMax         = 200  // commands in a workspace
	CommandNameRunesMax = 32   // characters in a command's name, without the slash
	CommandTextRunesMax = 4000 // characters after the command's name
)

// Event types of slash commands and ephemeral messages. These events have no rev, and a session
// that is disconnected does not receive them later.
const (
	TypeEphemeral = "ephemeral"
	TypeCommand   = "command"
)

// Command is a slash command that a bot or Parley itself handles.
type Command struct {
	Name        string          `json:"name" doc:"lower-case name without the slash, unique in the workspace"`
	BotUserID   topology.UserID `json:"bot_user_id" doc:"the user of the bot that handles the command; empty for a built-in command"`
	Description string          `json:"description,omitempty"`
	UsageHint   string          `json:"usage_hint,omitempty" doc:"the command's arguments, such as [service] [version]"`
	Builtin     bool            `json:"builtin,omitempty" doc:"Parley handles the command itself"`
}

// CommandList is the response to GET /api/v1/commands. It omits the commands of revoked bots.
type CommandList struct {
	Commands []Command `json:"commands" doc:"sorted by name"`
}

// PutCommandRequest is the body of PUT /api/v1/admin/commands/{name}, which responds with the
// Command, or with a conflict if another bot has the name. DELETE on the same path removes it.
type PutCommandRequest struct {
	BotUserID   topology.UserID `json:"bot_user_id"`
	Description string          `json:"description,omitempty" maxLength:"200"`
	UsageHint   string          `json:"usage_hint,omitempty" maxLength:"200"`
}

// RunCommandRequest is the body of POST /api/v1/channels/{id}/commands.
type RunCommandRequest struct {
	Command     string              `json:"command" maxLength:"33" doc:"the command's name, with or without the slash"`
	Text        string              `json:"text,omitempty" maxLength:"4000" doc:"the arguments"`
	ThreadRoot  *topology.MessageID `json:"thread_root,omitempty" nullable:"true" doc:"the thread in which to show the responses"`
	ClientMsgID string              `json:"client_msg_id,omitempty" maxLength:"128" doc:"idempotency key; a retry within 30 minutes does not run the command again"`
	Broadcast   bool                `json:"broadcast,omitempty" doc:"also send the reply that a built-in command posts to the channel"`
	Builtin     bool                `json:"builtin,omitempty" doc:"run the built-in command even if a bot has registered its name"`
	ClientID    string              `json:"client_id,omitempty" maxLength:"64" doc:"identifies the browser tab that shows a modal that an app opens in response"`
}

// CommandRun is the response to a built-in command, or to a command that its bot has acknowledged.
type CommandRun struct {
	CommandID string         `json:"command_id" doc:"identifies the ephemeral events that respond to the command"`
	Result    *CommandResult `json:"result,omitempty" doc:"the outcome of a built-in command"`
}

// CommandResult is the outcome of a built-in command. Only the user who ran the command receives it.
type CommandResult struct {
	Text          string             `json:"text,omitempty" doc:"an English confirmation in the format of message text; empty if the command posted in this channel"`
	Code          string             `json:"code,omitempty" doc:"identifies the confirmation, so that a client can translate it"`
	Args          []string           `json:"args,omitempty" doc:"the variable parts of the confirmation; a time has the RFC 3339 format"`
	OpenChannelID topology.ChannelID `json:"open_channel_id,omitempty" doc:"a channel or conversation that the client should open"`
	OpenURL       string             `json:"open_url,omitempty" doc:"the link of the call that the command has started"`
}

// CommandEvent tells a bot's sessions that a user has run one of its commands.
type CommandEvent struct {
	Type       string             `json:"type"`
	CommandID  string             `json:"command_id"`
	Command    string             `json:"command" doc:"the name, without the slash"`
	Text       string             `json:"text"`
	ChannelID  topology.ChannelID `json:"channel_id"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`
	UserID     topology.UserID    `json:"user_id"`
	// The bot may have no access to the channel, so it could not look these up.
	ChannelName string `json:"channel_name" doc:"the name of a public channel, otherwise privategroup or directmessage"`
	Direct      bool   `json:"direct,omitempty" doc:"the channel is a direct conversation of two users"`
	UserName    string `json:"user_name"`

	ClientID string `json:"-"` // from the RunCommandRequest; stays in the cell
}

// EphemeralRequest is the body of POST /api/v1/channels/{id}/ephemeral, which only bots may call.
// The response is the EphemeralEvent.
type EphemeralRequest struct {
	UserID     topology.UserID     `json:"user_id" doc:"the recipient, who must be a member of the channel"`
	Text       string              `json:"text" required:"false" maxLength:"40000"`
	Rich       *Rich               `json:"rich,omitempty"`
	ThreadRoot *topology.MessageID `json:"thread_root,omitempty" nullable:"true"`
}

// EphemeralEvent is a bot's message to one user. It cannot be read again.
type EphemeralEvent struct {
	Type        string             `json:"type"`
	EphemeralID string             `json:"ephemeral_id"`
	ChannelID   topology.ChannelID `json:"channel_id"`
	ThreadRoot  topology.MessageID `json:"thread_root,omitempty"`
	UserID      topology.UserID    `json:"user_id" doc:"the bot's user"`
	TS          Timestamp          `json:"ts" format:"date-time"`
	Text        string             `json:"text" doc:"empty if the event only removes earlier responses"`
	Rich        *Rich              `json:"rich,omitempty"`
	CommandID   string             `json:"command_id,omitempty" doc:"the command that the message responds to"`
	Replace     bool               `json:"replace,omitempty" doc:"remove the earlier responses to the same command"`
	Replaces    string             `json:"replaces,omitempty" doc:"the ephemeral_id of a message to remove"`
}
