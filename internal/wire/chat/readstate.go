package chat

import "parley/internal/topology"

// MarkReadRequest is the body of POST /api/v1/channels/{id}/mark_read.
type MarkReadRequest struct {
	LastReadMessageID topology.MessageID `json:"last_read_message_id" minLength:"1" doc:"ID of the last message read in the channel; the ID of a reply does not mark any top-level messages as read"`
}

// MarkUnreadRequest is the body of POST /api/v1/channels/{id}/mark_unread.
type MarkUnreadRequest struct {
	MessageID topology.MessageID `json:"message_id" minLength:"1" doc:"ID of the top-level message that becomes the first unread one"`
}

// ReadState is a user's read position and unread counts in a channel.
type ReadState struct {
	ChannelID         topology.ChannelID  `json:"channel_id"`
	UnreadCount       uint64              `json:"unread_count" doc:"number of unread top-level messages from other users; exact up to 100"`
	MentionCount      uint64              `json:"mention_count" doc:"number of unread mentions from other users, including those in replies"`
	LastReadMessageID *topology.MessageID `json:"last_read_message_id" doc:"the last top-level message read; null when there is none yet"`

	ReplyMentionCount uint64 `json:"reply_mention_count,omitempty" doc:"the part of mention_count that is in replies"`
	ReadVersion       uint64 `json:"read_version,omitempty" doc:"incremented by mark_unread; the read position moves backward only with a higher version"`
}

// UnreadResponse is the response to GET /api/v1/unread.
type UnreadResponse struct {
	Channels []ReadState `json:"channels"`
	Next     string      `json:"next,omitempty" doc:"pass as after to get the next page; set if has_more is true"`
	HasMore  bool        `json:"has_more"`
}

// ReadStateEvent sends a user's new read position to all of the user's sessions.
type ReadStateEvent struct {
	Type string `json:"type"`
	ReadState
}
