// Package chat defines the public chat protocol shared by cell, edge and client: the JSON bodies of
// the HTTP API and the WebSocket events. docs/api/protocol.md describes it for users. The OpenAPI
// document is generated from these types.
package chat

import (
	"time"

	"parley/internal/topology"
)

// Timestamp is a Unix time in microseconds. Its JSON form is RFC 3339 in UTC with exactly six
// decimals, so that the strings sort chronologically.
type Timestamp int64

// TimestampLayout is the JSON form of a Timestamp.
const TimestampLayout = "2006-01-02T15:04:05.000000Z"

// Time returns t as a time.Time in UTC.
func (t Timestamp) Time() time.Time { return time.UnixMicro(int64(t)).UTC() }

// String returns the JSON form without quotes.
func (t Timestamp) String() string { return t.Time().Format(TimestampLayout) }

// MarshalText writes the JSON form.
func (t Timestamp) MarshalText() ([]byte, error) {
	return t.Time().AppendFormat(nil, TimestampLayout), nil
}

// UnmarshalText parses any RFC 3339 time.
func (t *Timestamp) UnmarshalText(b []byte) error {
	v, err := time.Parse(time.RFC3339Nano, string(b))
	if err != nil {
		return err
	}
	*t = Timestamp(v.UnixMicro())
	return nil
}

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
	Imported    bool                `json:"imported,omitempty" doc:"true if the message was imported rather than posted in Parley"`
}

// PostRequest is the body of POST /api/v1/channels/{id}/messages.
type PostRequest struct {
	Text        string              `json:"text" minLength:"1" maxLength:"40000" doc:"UTF-8 text with at least one visible character"`
	ThreadRoot  *topology.MessageID `json:"thread_root,omitempty" nullable:"true" doc:"the top-level message to reply to"`
	ClientMsgID string              `json:"client_msg_id,omitempty" maxLength:"128" doc:"idempotency key that makes the post safe to retry for 24 h; equivalent to the Idempotency-Key header"`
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
}

// MarkReadRequest is the body of POST /api/v1/channels/{id}/mark_read.
type MarkReadRequest struct {
	LastReadMessageID topology.MessageID `json:"last_read_message_id" minLength:"1" doc:"ID of the last message read in the channel; the ID of a reply does not mark any top-level messages as read"`
}

// ReadState is a user's read position and unread counts in a channel.
type ReadState struct {
	ChannelID         topology.ChannelID  `json:"channel_id"`
	UnreadCount       uint64              `json:"unread_count" doc:"number of unread top-level messages from other users; exact up to 100"`
	MentionCount      uint64              `json:"mention_count" doc:"number of unread mentions from other users, including those in replies"`
	LastReadMessageID *topology.MessageID `json:"last_read_message_id" doc:"the last top-level message read; null when there is none yet"`
}

// UnreadResponse is the response to GET /api/v1/unread.
type UnreadResponse struct {
	Channels []ReadState `json:"channels"`
}

// Channel is a channel as a member sees it.
type Channel struct {
	ID          topology.ChannelID `json:"id"`
	Name        string             `json:"name"`
	Topic       string             `json:"topic"`
	Private     bool               `json:"private"`
	CreatedBy   topology.UserID    `json:"created_by"`
	CreatedTS   Timestamp          `json:"created_ts" format:"date-time"`
	IsMember    bool               `json:"is_member"`
	MemberCount int                `json:"member_count"`
}

// CreateChannelRequest is the body of POST /api/v1/channels.
type CreateChannelRequest struct {
	Name    string `json:"name" minLength:"1" maxLength:"80" doc:"lower-case letters, digits, - _ . + #"`
	Topic   string `json:"topic,omitempty" maxLength:"250"`
	Private bool   `json:"private,omitempty"`
}

// ChannelPage is a page of channels; Next, if not empty, is the next cursor.
type ChannelPage struct {
	Channels []Channel `json:"channels"`
	Next     string    `json:"next,omitempty"`
}

// User is a member of the workspace.
type User struct {
	ID          topology.UserID      `json:"id"`
	WorkspaceID topology.WorkspaceID `json:"workspace_id"`
	Name        string               `json:"name"`
	DisplayName string               `json:"display_name"`
	Admin       bool                 `json:"admin" doc:"whether the user is an admin; for users/me, whether the token has the admin role"`
	Inactive    bool                 `json:"inactive,omitempty" doc:"true if an admin has deactivated the user, which blocks sign-in"`
}

// UserPage is a page of users.
type UserPage struct {
	Users []User `json:"users"`
	Next  string `json:"next,omitempty"`
}

// MembersRequest is the body of POST and DELETE …/members.
type MembersRequest struct {
	UserIDs []topology.UserID `json:"user_ids" minItems:"1" maxItems:"1000"`
}

// MembershipResponse is the response to a membership change. When the call returns, the change has
// been committed to the channel log at Rev.
type MembershipResponse struct {
	Rev topology.Rev `json:"rev"`
}

// TicketResponse is the response to POST /api/v1/tickets: a single-use ticket for /connect.
type TicketResponse struct {
	Ticket    string    `json:"ticket"`
	ExpiresTS Timestamp `json:"expires_ts" format:"date-time"`
}

// Edge is an endpoint that clients can connect to.
type Edge struct {
	ID     topology.EdgeID   `json:"id"`
	Region topology.RegionID `json:"region"`
	URL    string            `json:"url"`
}

// EdgesResponse is the response to GET /api/v1/edges.
type EdgesResponse struct {
	Edges []Edge `json:"edges"`
}

// MemberPage is a page of a channel's members, sorted by user ID.
type MemberPage struct {
	UserIDs []topology.UserID `json:"user_ids"`
	Next    string            `json:"next,omitempty"`
}
