package chat

import "parley/internal/topology"

// Limits on edits, reactions and pins.
const (
	EditsMax         = 1000   // edits of one message
	PinsMax          = 100    // pinned messages in a channel
	ReactionNamesMax = 50     // distinct emoji on one message
	ReactionsMax     = 20_000 // distinct pairs of user and emoji on one message, including removed ones
	ReactionUsersMax = 50     // users listed per emoji, in addition to the caller
)

// Message is a chat message. History, threads and live events all use this form.
type Message struct {
	MessageID   topology.MessageID  `json:"message_id"`
	ChannelID   topology.ChannelID  `json:"channel_id"`
	Seq         topology.Seq        `json:"seq" doc:"sequence number in the channel or, for a reply, in its thread"`
	TS          Timestamp           `json:"ts" format:"date-time"`
	UserID      topology.UserID     `json:"user_id"`
	Text        string              `json:"text"`
	ThreadRoot  *topology.MessageID `json:"thread_root" doc:"ID of the thread's root message; null for a top-level message"`
	ReplyCount  uint64              `json:"reply_count"`
	LastReplyTS *Timestamp          `json:"last_reply_ts" format:"date-time"`
	ClientMsgID string              `json:"client_msg_id"`
	Files       []File              `json:"files,omitempty"`
	Rich        *Rich               `json:"rich,omitempty" doc:"Slack blocks, attachments and author override; text then holds their plain form"`
	Imported    bool                `json:"imported,omitempty" doc:"true if the message was imported rather than posted in Parley"`

	Rev         topology.Rev    `json:"rev,omitempty" doc:"revision of the latest edit, deletion, reaction, pin change or reply deletion; ignore amendment events up to it"`
	Version     topology.Rev    `json:"version,omitempty" doc:"revision at which the text was posted or last edited"`
	EditedTS    *Timestamp      `json:"edited_ts,omitempty" format:"date-time"`
	Deleted     bool            `json:"deleted,omitempty" doc:"true for a tombstone, which keeps its seq and thread but has no text"`
	Reactions   []Reaction      `json:"reactions,omitempty"`
	PinnedBy    topology.UserID `json:"pinned_by,omitempty"`
	Broadcast   bool            `json:"broadcast,omitempty" doc:"true for a reply that was also sent to the channel"`
	BroadcastOf *MessageRef     `json:"broadcast_of,omitempty" doc:"the reply that this top-level message shows in the channel"`

	LateBroadcast bool `json:"late_broadcast,omitempty" doc:"true if the reply in broadcast_of was sent to the channel after it was posted"`

	DeletedReplyCount uint64 `json:"deleted_reply_count,omitempty" doc:"number of deleted replies, which reply_count includes"`

	RemovedPreviews []string `json:"removed_previews,omitempty" doc:"IDs of the link previews that the author removed"`
}

// PostRequest is the body of POST /api/v1/channels/{id}/messages.
type PostRequest struct {
	Text        string              `json:"text" required:"false" maxLength:"40000" doc:"UTF-8 text with at least one visible character, unless the message has files"`
	ThreadRoot  *topology.MessageID `json:"thread_root,omitempty" nullable:"true" doc:"the top-level message to reply to"`
	ClientMsgID string              `json:"client_msg_id,omitempty" maxLength:"128" doc:"idempotency key that makes the post safe to retry for 24 h; equivalent to the Idempotency-Key header"`
	Broadcast   bool                `json:"broadcast,omitempty" doc:"also send the reply to the channel"`
	FileIDs     []topology.FileID   `json:"file_ids,omitempty" maxItems:"10" doc:"completed uploads of the caller to attach; the text may then be empty"`
	Rich        *Rich               `json:"rich,omitempty" doc:"Slack blocks, attachments and author override; only for bots"`
}

// Posted is the response to a post.
type Posted struct {
	MessageID topology.MessageID `json:"message_id"`
	TS        Timestamp          `json:"ts" format:"date-time"`
	Seq       topology.Seq       `json:"seq"`
	Rev       topology.Rev       `json:"rev"`
}

// MessagePage is a page of history or of a thread.
type MessagePage struct {
	Messages []Message `json:"messages"`
	HasMore  bool      `json:"has_more"`
	Next     string    `json:"next,omitempty" doc:"for pins only: pass as after to get the next page"`
}

// MessageRef identifies a message, or a reply and its thread, within a channel.
type MessageRef struct {
	MessageID  topology.MessageID `json:"message_id"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty" doc:"ID of the thread's root message, if this is a reply"`
}

// Reaction summarizes the reactions to a message with one emoji.
type Reaction struct {
	Name    string            `json:"name" doc:"canonical emoji name, without colons"`
	Count   uint64            `json:"count"`
	UserIDs []topology.UserID `json:"user_ids" doc:"the first 50 users who reacted, and the caller if the caller reacted"`
}

// EditRequest is the body of PATCH …/messages/{message_id}.
type EditRequest struct {
	Text    string       `json:"text" required:"false" maxLength:"40000" doc:"UTF-8 text with at least one visible character, unless the message has files"`
	Version topology.Rev `json:"version,omitempty" doc:"expected version of the message; a mismatch returns a conflict"`
	Rich    *Rich        `json:"rich,omitempty" doc:"the new rich content; only for bots; an edit without it removes the message's rich content"`

	// The lists are pointers so that the struct is comparable.
	FileIDs       *[]topology.FileID `json:"file_ids,omitempty" doc:"completed uploads of the caller to attach"`
	RemoveFileIDs *[]topology.FileID `json:"remove_file_ids,omitempty" doc:"files to remove from the message and delete"`
}

// Amended is the response to an edit, deletion, reaction, pin or broadcast.
type Amended struct {
	Rev     topology.Rev `json:"rev" doc:"revision of the change, which is the new version after an edit; if nothing changed, a revision at which the message was already in this state"`
	Changed bool         `json:"changed" doc:"false if the message was already in the requested state"`
}

// AmendmentEvent reports that a message was edited, deleted, reacted to, pinned or unpinned, or that
// its author removed a link preview.
type AmendmentEvent struct {
	Type      string             `json:"type" enum:"message_edited,message_deleted,reaction_added,reaction_removed,pin_added,pin_removed,preview_removed,edit_superseded"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
	MessageRef
	Seq   topology.Seq    `json:"seq" doc:"the message's sequence number in its channel or thread"`
	By    topology.UserID `json:"by" doc:"the user who made the change"`
	TS    Timestamp       `json:"ts" format:"date-time"`
	Text  string          `json:"text,omitempty" doc:"the new text after an edit; omitted if it is empty or the message has since been deleted"`
	Rich  *Rich           `json:"rich,omitempty" doc:"the rich content after an edit; omitted if the message has none"`
	Name  string          `json:"name,omitempty" doc:"the reaction's emoji name"`
	Count uint64          `json:"count,omitempty" doc:"number of users with this reaction after the change; omitted if zero"`

	DeletedReplyCount uint64 `json:"deleted_reply_count,omitempty" doc:"after the deletion of a reply, the number of deleted replies in its thread"`

	// The lists are pointers so that the struct is comparable.
	RemovedFileIDs  *[]string `json:"removed_file_ids,omitempty" doc:"after an edit, the files that it or an earlier edit removed"`
	AddedFiles      *[]File   `json:"added_files,omitempty" doc:"after an edit, the files that it or an earlier edit attached"`
	RemovedPreviews *[]string `json:"removed_previews,omitempty" doc:"the IDs that preview_removed adds to the message's removed_previews"`
}

// MessageEvent delivers a new message. Clients use Rev to detect gaps.
type MessageEvent struct {
	Type      string             `json:"type"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
	Message   Message            `json:"message"`
}
