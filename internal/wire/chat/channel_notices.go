package chat

import "parley/internal/topology"

// Values of ChannelNotice.Kind.
const (
	NoticeAdded    = "added"
	NoticeRemoved  = "removed"
	NoticeArchived = "archived"
)

// ChannelNotice tells a user that another user added them to a channel, removed them or archived the
// channel. A user has at most one notice per channel, until they dismiss it.
type ChannelNotice struct {
	Kind        string             `json:"kind" enum:"added,removed,archived"`
	ID          string             `json:"id"`
	ChannelID   topology.ChannelID `json:"channel_id"`
	ChannelName string             `json:"channel_name" doc:"the name at the time of the change"`
	By          topology.UserID    `json:"by" doc:"the user who made the change"`
	TS          Timestamp          `json:"ts" format:"date-time"`
}

// ChannelNoticePage is a page of a user's notices, newest first.
type ChannelNoticePage struct {
	Notices []ChannelNotice `json:"notices"`
	Next    string          `json:"next,omitempty"`
	HasMore bool            `json:"has_more"`
}

// DismissNoticesRequest is the body of POST /api/v1/channel_notices/dismiss.
type DismissNoticesRequest struct {
	IDs []string `json:"ids" maxItems:"200" doc:"unknown IDs are ignored"`
}

// TypeNoticesChanged is the type of a NoticesChangedEvent.
const TypeNoticesChanged = "channel_notices_changed"

// NoticesChangedEvent tells a user's sessions that the user has dismissed channel notices. It is not replayed after a reconnect.
type NoticesChangedEvent struct {
	Type string `json:"type" enum:"channel_notices_changed"`
}
