package chat

import (
	"encoding/json"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// UserCursor is the key of a user's own revision in cursors and resumed events.
const UserCursor topology.ChannelID = "@user"

// Server event types.
const (
	TypeHello     = "hello"
	TypeMessage   = "message"
	TypeChannel   = "channel"
	TypeReadState = "read_state"
	TypeTyping    = "typing"
	TypePresence  = "presence"
	TypeResumed   = "resumed"
	TypeReset     = "reset"
	TypeAck       = "ack"
	TypeError     = "error"
	TypeGoaway    = "goaway"
	TypeWaiting   = "waiting"
	TypePong      = "pong"

	TypeMessageEdited   = "message_edited"
	TypeMessageDeleted  = "message_deleted"
	TypeReactionAdded   = "reaction_added"
	TypeReactionRemoved = "reaction_removed"
	TypePinAdded        = "pin_added"
	TypePinRemoved      = "pin_removed"
	TypePreviewRemoved  = "preview_removed"
	TypeEditSuperseded  = "edit_superseded" // in catch-up, an edit that a later one has replaced
)

// Client frame types.
const (
	TypeResume      = "resume"
	TypePost        = "post"
	TypeTypingStart = "typing_start"
	TypeMarkRead    = "mark_read"
	TypePing        = "ping"
)

// Values of ChannelEvent.Event. The first five are changes to a channel and carry its rev.
// ChannelGained and ChannelLost are changes to the user's channel list and carry urev instead.
const (
	ChannelCreated = "created"
	MemberJoined   = "member_joined"
	MemberLeft     = "member_left"
	ChannelDeleted = "deleted"
	ChannelUpdated = "updated"
	ChannelGained  = "gained"
	ChannelLost    = "lost"
)

// Hello is the first event on every socket.
type Hello struct {
	Type        string               `json:"type"`
	SessionID   string               `json:"session_id"`
	EdgeID      topology.EdgeID      `json:"edge_id,omitempty" doc:"the edge that holds the socket"`
	WorkspaceID topology.WorkspaceID `json:"workspace_id"`
	UserID      topology.UserID      `json:"user_id"`
	URev        topology.URev        `json:"urev"`
	Channels    []HelloChannel       `json:"channels"`
	HeartbeatS  int                  `json:"heartbeat_s" doc:"maximum interval between client pings, in seconds"`
	SignedOutTS *Timestamp           `json:"signed_out_ts,omitempty" format:"date-time" doc:"the user's tokens issued at or before this time are revoked"`
	// Ended is used by the edge, which knows which sign-in session opened each socket.
	Ended string `json:"ended_sessions,omitempty" doc:"the user's recently revoked sign-in sessions"`
}

// HelloChannel is one of the user's channels in a Hello.
type HelloChannel struct {
	ID  topology.ChannelID `json:"id"`
	Rev topology.Rev       `json:"rev" doc:"the channel's latest revision when the session started"`
}

// TypingEvent reports that a user is typing. It expires after TypingTTL.
type TypingEvent struct {
	Type       string             `json:"type"`
	ChannelID  topology.ChannelID `json:"channel_id"`
	UserID     topology.UserID    `json:"user_id"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty" doc:"set if the user is typing a reply"`
}

// ResumedEvent marks the end of catch-up for one channel or for UserCursor. Live events follow,
// starting at Rev + 1.
type ResumedEvent struct {
	Type      string             `json:"type"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
}

// ResetEvent reports that a cursor is too old or is ahead of the channel. The client must reload
// the channel. Live events follow, starting at Rev + 1.
type ResetEvent struct {
	Type      string             `json:"type"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
	Reason    string             `json:"reason"`
}

// AckEvent acknowledges a client frame that had an ID.
type AckEvent struct {
	Type      string             `json:"type"`
	ID        string             `json:"id"`
	ChannelID topology.ChannelID `json:"channel_id,omitempty"`
	*Posted
}

// ErrorEvent reports a rejected client frame (ID is set), a rejected cursor in a resume frame
// (ChannelID is set), or an error that ends the session.
type ErrorEvent struct {
	Type      string             `json:"type"`
	ID        string             `json:"id,omitempty"`
	ChannelID topology.ChannelID `json:"channel_id,omitempty"`
	Kind      string             `json:"kind"`
	Detail    string             `json:"detail"`
	Field     string             `json:"field,omitempty"`
	Outcome   string             `json:"outcome,omitempty" enum:"not_done,unknown" doc:"whether the change may have been applied"`
	RetryMS   int64              `json:"retry_ms,omitempty" doc:"delay before retrying, in milliseconds"`
}

// Err returns the error that the event reports.
func (e ErrorEvent) Err() error {
	return &problem.Error{Kind: problem.Kind(e.Kind), Msg: e.Detail, Field: e.Field, RetryAfter: time.Duration(e.RetryMS) * time.Millisecond}
}

// GoawayEvent asks the client to connect to another edge and then close this socket.
type GoawayEvent struct {
	Type    string `json:"type"`
	Reason  string `json:"reason"`
	AfterMS int64  `json:"after_ms" doc:"time limit for connecting to another edge, in milliseconds"`
}

// WaitingEvent tells a client that connected with waiting=1 that the edge is alive, and that the hello is late
// because of the workspace's cell. It is repeated every second.
type WaitingEvent struct {
	Type string `json:"type"`
}

// PongEvent is the response to a ping.
type PongEvent struct {
	Type string `json:"type"`
	ID   string `json:"id,omitempty"`
}

// ClientFrame is any frame that a client sends. Type determines which fields are used.
type ClientFrame struct {
	Type              string                              `json:"type"`
	ID                string                              `json:"id,omitempty"` // echoed in ack, error, pong
	ChannelID         topology.ChannelID                  `json:"channel_id,omitempty"`
	Text              string                              `json:"text,omitempty"`
	ThreadRoot        *topology.MessageID                 `json:"thread_root,omitempty"`
	ClientMsgID       string                              `json:"client_msg_id,omitempty"`
	LastReadMessageID topology.MessageID                  `json:"last_read_message_id,omitempty"`
	Cursors           map[topology.ChannelID]topology.Rev `json:"cursors,omitempty"`
	Active            *bool                               `json:"active,omitempty"` // ping only; false means that the user is idle

	UserIDs []topology.UserID `json:"user_ids,omitempty"` // presence_subscribe only
	FileIDs []topology.FileID `json:"file_ids,omitempty"` // always rejected, because a post with files needs HTTP
}

// Events returns a zero value of each server event, keyed by event type.
func Events() map[string]any {
	return map[string]any{
		TypeHello: Hello{}, TypeMessage: MessageEvent{}, TypeChannel: ChannelEvent{}, TypeReadState: ReadStateEvent{}, TypeTyping: TypingEvent{},
		TypePresence: PresenceEvent{}, TypeResumed: ResumedEvent{}, TypeReset: ResetEvent{}, TypeAck: AckEvent{}, TypeError: ErrorEvent{},
		TypePresenceBatch: PresenceBatchEvent{}, TypePresenceSettings: PresenceSettingsEvent{}, TypeUserUpdated: UserUpdatedEvent{},
		TypeGoaway: GoawayEvent{}, TypeWaiting: WaitingEvent{},
		TypePong: PongEvent{}, TypeEphemeral: EphemeralEvent{}, TypeCommand: CommandEvent{},
		TypeInbox: InboxEvent{}, TypeDraft: DraftEvent{}, TypeThreadState: ThreadStateEvent{}, TypeMessagesExpired: MessagesExpiredEvent{},
		TypeEmojiChanged: EmojiChangedEvent{}, TypeMentionsChanged: MentionsChangedEvent{},
		TypePermissionsChanged: PermissionsChangedEvent{}, TypeNoticesChanged: NoticesChangedEvent{},
		TypeWorkspaceChanged: WorkspaceChangedEvent{}, TypePurposeChanged: PurposeChangedEvent{},
		TypeMessageEdited: AmendmentEvent{}, TypeMessageDeleted: AmendmentEvent{}, TypeReactionAdded: AmendmentEvent{},
		TypeReactionRemoved: AmendmentEvent{}, TypePinAdded: AmendmentEvent{}, TypePinRemoved: AmendmentEvent{},
		TypePreviewRemoved: AmendmentEvent{}, TypeModals: ModalsEvent{}, TypeAppHome: AppHomeEvent{},
		TypeThreadStatus: ThreadStatusEvent{}, TypeEditSuperseded: AmendmentEvent{},
	}
}

// Envelope holds the fields common to server events. Clients decode it first to find the event
// type.
type Envelope struct {
	Type      string             `json:"type"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
	URev      topology.URev      `json:"urev"`
	ID        string             `json:"id"`
}

// Encode returns the JSON encoding of event. It cannot fail for this package's event types.
func Encode(event any) []byte {
	b, err := json.Marshal(event)
	if err != nil { // a programming error: the type cannot be encoded as JSON
		return []byte(`{"type":"error","kind":"internal","detail":"event could not be encoded"}`)
	}
	return b
}
