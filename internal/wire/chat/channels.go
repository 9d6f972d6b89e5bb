package chat

import "parley/internal/topology"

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

	Kind         string            `json:"kind,omitempty" enum:"dm,group_dm" doc:"omitted for an ordinary channel"`
	UserIDs      []topology.UserID `json:"user_ids,omitempty" doc:"all members of a direct conversation, sorted"`
	Archived     bool              `json:"archived,omitempty"`
	Default      bool              `json:"default,omitempty" doc:"new users join this channel automatically"`
	Announcement bool              `json:"announcement,omitempty" doc:"only admins and the users in posters may post top-level messages"`
	Posters      []topology.UserID `json:"posters,omitempty"`
	Closed       bool              `json:"closed,omitempty" doc:"the direct conversation is closed for the caller"`

	BookmarksVersion int64 `json:"bookmarks_version,omitempty" doc:"changes with the bookmarks; omitted if the channel has none"`

	Purpose string `json:"purpose,omitempty" doc:"what the channel is for; returned only for purpose=true, and after a change of it"`
}

// Limits of direct conversations and channel settings.
const (
	DMUsersMax         = 9   // members of a direct conversation
	OpenDMsMax         = 32  // open conversations per user; the server closes the least recently active ones
	PostersMax         = 100 // users who may post in an announcement channel, besides admins
	DefaultChannelsMax = 20  // default channels per workspace
)

// ChannelSettings holds the mutable properties of a channel.
type ChannelSettings struct {
	Name         string            `json:"name"`
	Topic        string            `json:"topic"`
	Archived     bool              `json:"archived"`
	Default      bool              `json:"default"`
	Announcement bool              `json:"announcement"`
	Posters      []topology.UserID `json:"posters"`

	Private          bool  `json:"private,omitempty" doc:"a private channel never becomes public"`
	BookmarksVersion int64 `json:"bookmarks_version,omitempty" doc:"changes with the bookmarks; omitted if the channel has none"`
}

// UpdateChannelRequest is the body of PATCH /api/v1/channels/{id}. Omitted fields keep their values.
type UpdateChannelRequest struct {
	Name         *string            `json:"name,omitempty" minLength:"1" maxLength:"80" doc:"lower-case letters, digits, - _ . + #"`
	Topic        *string            `json:"topic,omitempty" maxLength:"250"`
	Archived     *bool              `json:"archived,omitempty" doc:"an archived channel is read-only"`
	Default      *bool              `json:"default,omitempty" doc:"new users join this channel automatically"`
	Announcement *bool              `json:"announcement,omitempty" doc:"only admins and the users in posters may post top-level messages"`
	Posters      *[]topology.UserID `json:"posters,omitempty" maxItems:"100" doc:"replaces the list of posters"`
	Purpose      *string            `json:"purpose,omitempty" maxLength:"250" doc:"what the channel is for"`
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
	HasMore  bool      `json:"has_more"`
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

// MemberPage is a page of a channel's members, sorted by user ID.
type MemberPage struct {
	UserIDs []topology.UserID `json:"user_ids"`
	Next    string            `json:"next,omitempty"`
	HasMore bool              `json:"has_more"`
}

// Values of Channel.Kind. An ordinary channel has none.
const (
	KindDM      = "dm" // two users, or one user's notes to self
	KindGroupDM = "group_dm"
)

// OpenDMRequest is the body of POST /api/v1/dms.
type OpenDMRequest struct {
	UserIDs []topology.UserID `json:"user_ids" doc:"up to 8 other users; the caller is always included"`
}

// ChannelEvent reports either a channel change other than a message (Rev is set) or a change to the
// user's channel list (URev is set, and for "gained" also Channel).
type ChannelEvent struct {
	Type      string             `json:"type"`
	Event     string             `json:"event" enum:"created,member_joined,member_left,deleted,updated,gained,lost"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev,omitempty"`
	URev      topology.URev      `json:"urev,omitempty"`
	UserIDs   []topology.UserID  `json:"user_ids,omitempty" doc:"the users who joined or left"`
	By        topology.UserID    `json:"by,omitempty" doc:"the user who made the change"`
	Channel   *Channel           `json:"channel,omitempty"`
	TS        *Timestamp         `json:"ts,omitempty" format:"date-time"`
	Settings  *ChannelSettings   `json:"settings,omitempty" doc:"for updated: all settings after the change"`
	Closed    bool               `json:"closed,omitempty" doc:"for lost: a direct conversation was closed, and the user still has access to it"`
}
