package chat

import "parley/internal/topology"

// The client frame and the server events of a presence subscription.
const (
	TypePresenceSubscribe = "presence_subscribe"
	TypePresenceBatch     = "presence_batch"
	TypePresenceSettings  = "presence_settings"
	TypeUserUpdated       = "user_updated"
)

// PresenceUsersMax is the maximum number of users in a socket's presence subscription.
const PresenceUsersMax = 500

// PresenceEvent reports a user's status: online, away, offline or unknown. Without a UserID it
// applies to all users: "unknown" means that presence is unavailable, and "offline" is sent on
// recovery, followed by events for the users who are connected.
type PresenceEvent struct {
	Type   string          `json:"type"`
	UserID topology.UserID `json:"user_id,omitempty"`
	Status string          `json:"status" enum:"online,away,offline,unknown"`
}

// UserPresence is a user's presence as other users see it.
type UserPresence struct {
	UserID         topology.UserID `json:"user_id"`
	Status         string          `json:"status" enum:"online,away,dnd,offline,unknown"`
	DND            bool            `json:"dnd,omitempty" doc:"true while do not disturb is active, even if the user is offline"`
	ProfileVersion int64           `json:"profile_version,omitempty" doc:"a cached profile with a lower version is stale"`
}

// PresenceBatchEvent reports the presence of users who were added to the subscription or whose
// presence changed.
type PresenceBatchEvent struct {
	Type  string         `json:"type"`
	Users []UserPresence `json:"users"`
}

// PresencePage is a page of a workspace's connected users, sorted by ID.
type PresencePage struct {
	Users     []UserPresence `json:"users"`
	Next      string         `json:"next,omitempty"`
	Truncated bool           `json:"truncated,omitempty" doc:"true if more users are connected than a snapshot can list"`
	HasMore   bool           `json:"has_more"`
}

// AwaySetting is the body of GET and PUT /api/v1/users/me/presence.
type AwaySetting struct {
	Away bool `json:"away" doc:"show the user as away even while active"`
}

// DNDSchedule is a weekly do not disturb schedule in the user's time zone.
type DNDSchedule struct {
	Days  []int  `json:"days" maxItems:"7" doc:"the days on which a period starts; 0 is Sunday"`
	Start string `json:"start" doc:"local time as HH:MM"`
	End   string `json:"end" doc:"local time as HH:MM; on the next day unless it is later than start"`
}

// DNDRequest is the body of PUT /api/v1/users/me/dnd. An omitted field turns that setting off.
type DNDRequest struct {
	SnoozeUntilTS *Timestamp   `json:"snooze_until_ts,omitempty" format:"date-time"`
	Schedule      *DNDSchedule `json:"schedule,omitempty"`
}

// DND holds a user's do not disturb settings and their current effect.
type DND struct {
	DNDRequest

	Active  bool       `json:"active"`
	UntilTS *Timestamp `json:"until_ts,omitempty" format:"date-time" doc:"when the active period ends; omitted if it never does"`
}

// PresenceSettingsEvent carries the user's own settings. Other users never receive it.
type PresenceSettingsEvent struct {
	Type string `json:"type"`
	Away bool   `json:"away"`
	DND  DND    `json:"dnd"`
}
