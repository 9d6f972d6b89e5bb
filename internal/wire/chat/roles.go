package chat

import "parley/internal/topology"

// Role is a user's role in a workspace.
type Role string

// The roles, from most to least privileged.
const (
	RoleOwner  Role = "owner"
	RoleAdmin  Role = "admin"
	RoleMember Role = "member"
	RoleGuest  Role = "guest"
)

// Valid reports whether r is one of the four roles.
func (r Role) Valid() bool {
	return r == RoleOwner || r == RoleAdmin || r == RoleMember || r == RoleGuest
}

// RoleOf returns the role that a user's flags stand for.
func RoleOf(owner, admin, guest bool) Role {
	switch {
	case owner:
		return RoleOwner
	case admin:
		return RoleAdmin
	case guest:
		return RoleGuest
	}
	return RoleMember
}

// Role returns the user's role. A bot is a member.
func (u User) Role() Role { return RoleOf(u.Owner, u.Admin, u.Guest) }

// RoleRequest is the body of PUT /api/v1/admin/users/{user_id}/role, which returns the User.
type RoleRequest struct {
	Role       Role                 `json:"role" enum:"owner,admin,member,guest"`
	ChannelIDs []topology.ChannelID `json:"channel_ids,omitempty" maxItems:"100" doc:"for a guest only: replaces the user's channels; if omitted or empty, the user keeps them"`
	DryRun     bool                 `json:"dry_run,omitempty" doc:"check the request and return its result without making changes"`
}

// GuestChannelsRequest is the body of PUT /api/v1/admin/users/{user_id}/channels, which returns
// GuestChannels.
type GuestChannelsRequest struct {
	ChannelIDs []topology.ChannelID `json:"channel_ids" maxItems:"100" doc:"all of the guest's channels; the guest is removed from any other channel"`
}

// GuestChannels is the response to GET /api/v1/admin/users/{user_id}/channels, for any user.
type GuestChannels struct {
	Channels []GuestChannel `json:"channels" doc:"sorted by name; direct conversations are omitted"`
	Next     string         `json:"next,omitempty" doc:"pass as after to get the next page; set if has_more is true"`
	HasMore  bool           `json:"has_more"`
}

// GuestChannel is a channel that a user belongs to.
type GuestChannel struct {
	ID       topology.ChannelID `json:"id"`
	Name     string             `json:"name"`
	Private  bool               `json:"private"`
	Archived bool               `json:"archived,omitempty"`
}

// The values of AdminUser.Status.
const (
	UserActive      = "active"
	UserDeactivated = "deactivated"

	// UserNeverSignedIn is only a filter. It selects the users who have AdminUser.NeverSignedIn.
	UserNeverSignedIn = "never_signed_in"
)

// AdminUser is a user as admins see it.
type AdminUser struct {
	User
	Email  string `json:"email,omitempty"`
	Role   Role   `json:"role" enum:"owner,admin,member,guest"`
	Status string `json:"status" enum:"active,deactivated"`

	NeverSignedIn bool `json:"never_signed_in,omitempty" doc:"the user is active and not a bot, and has no password, single sign-on link or session"`
}

// AdminUserPage is the response to GET /api/v1/admin/users?q=&role=&status=&after=&limit=, sorted
// by name. q matches part of a name, display name or email address. role may also be "bot".
type AdminUserPage struct {
	Users   []AdminUser `json:"users"`
	Next    string      `json:"next,omitempty"`
	HasMore bool        `json:"has_more"`
}

// AuditEntry is an entry of a workspace's audit log.
type AuditEntry struct {
	ID         int64           `json:"id" doc:"increases by one with each entry"`
	TS         Timestamp       `json:"ts" format:"date-time"`
	ActorID    topology.UserID `json:"actor_id,omitempty" doc:"omitted for a service token, a client that is not signed in, or the server itself"`
	ActorName  string          `json:"actor_name,omitempty"`
	Action     string          `json:"action" doc:"noun.verb, such as user.set_role"`
	Target     string          `json:"target,omitempty" doc:"usually the ID of the affected object"`
	TargetName string          `json:"target_name,omitempty" doc:"current name of the target, if it is a user or a channel"`
	Detail     string          `json:"detail,omitempty"`
	Address    string          `json:"address,omitempty" doc:"the client's IP address"`
}

// AuditPage is the response to
// GET /api/v1/admin/audit?actor=&action=&target=&since=&until=&after=&limit=, newest first. action
// is a whole action or its noun, and since and until are RFC 3339 times.
type AuditPage struct {
	Entries []AuditEntry `json:"entries"`
	Next    string       `json:"next,omitempty"`
	HasMore bool         `json:"has_more"`
}
