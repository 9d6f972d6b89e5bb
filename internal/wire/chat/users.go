package chat

import "parley/internal/topology"

// User is a member of the workspace.
type User struct {
	ID          topology.UserID      `json:"id"`
	WorkspaceID topology.WorkspaceID `json:"workspace_id"`
	Name        string               `json:"name"`
	DisplayName string               `json:"display_name"`
	Admin       bool                 `json:"admin" doc:"whether the user is an admin or an owner; for users/me, whether the token has admin rights"`
	Owner       bool                 `json:"owner,omitempty"`
	Guest       bool                 `json:"guest,omitempty" doc:"true if the user sees only their own channels and those channels' members"`
	Bot         bool                 `json:"bot,omitempty"`
	Inactive    bool                 `json:"inactive,omitempty" doc:"true if an admin has deactivated the user, which blocks sign-in"`
	Erased      bool                 `json:"erased,omitempty" doc:"true if an owner has erased the user's identity, which is permanent"`

	Title           string          `json:"title,omitempty"`
	Pronouns        string          `json:"pronouns,omitempty"`
	Phone           string          `json:"phone,omitempty"`
	TimeZone        string          `json:"time_zone,omitempty" doc:"IANA time zone name, such as Europe/Berlin"`
	StatusText      string          `json:"status_text,omitempty"`
	StatusEmoji     string          `json:"status_emoji,omitempty" doc:"emoji name without colons"`
	StatusExpiresTS *Timestamp      `json:"status_expires_ts,omitempty" format:"date-time"`
	AvatarFileID    topology.FileID `json:"avatar_file_id,omitempty" doc:"profile picture; GET /api/v1/files/{file_id}/thumbnail returns it"`
	ProfileVersion  int64           `json:"profile_version,omitempty" doc:"increases whenever the user changes their profile or presence settings"`
}

// ProfileRequest is the body of PATCH /api/v1/users/me. An omitted field keeps its value, and an
// empty string clears it.
type ProfileRequest struct {
	DisplayName     *string    `json:"display_name,omitempty" maxLength:"80"`
	Title           *string    `json:"title,omitempty" maxLength:"100"`
	Pronouns        *string    `json:"pronouns,omitempty" maxLength:"40"`
	Phone           *string    `json:"phone,omitempty" maxLength:"40"`
	TimeZone        *string    `json:"time_zone,omitempty" maxLength:"64" doc:"IANA time zone name, such as Europe/Berlin"`
	StatusText      *string    `json:"status_text,omitempty" maxLength:"100"`
	StatusEmoji     *string    `json:"status_emoji,omitempty" maxLength:"100" doc:"emoji name without colons"`
	StatusExpiresTS *Timestamp `json:"status_expires_ts,omitempty" format:"date-time" doc:"when to clear the status; a status that is set without it never expires"`
}

// UserUpdatedEvent carries the new profile of a user whose presence the client subscribes to.
type UserUpdatedEvent struct {
	Type string `json:"type"`
	User User   `json:"user"`
}

// UserPage is a page of users.
type UserPage struct {
	Users   []User `json:"users"`
	Next    string `json:"next,omitempty"`
	HasMore bool   `json:"has_more"`
}

// UserEmails is the response to GET /api/v1/admin/user_emails.
type UserEmails struct {
	Emails map[topology.UserID]string `json:"emails" doc:"by user ID; omits an address that its user entered and has not confirmed"`
}
