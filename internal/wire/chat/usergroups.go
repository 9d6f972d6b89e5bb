package chat

import "parley/internal/topology"

// Limits on user groups.
const (
	UserGroupsMax                = 1000 // per workspace
	UserGroupDescriptionRunesMax = 250
	UserGroupChangesMax          = 1000 // users that one request adds, and that it removes
)

// TypeMentionsChanged is the type of a MentionsChangedEvent.
const TypeMentionsChanged = "mentions_changed"

// MentionsChangedEvent tells a user's sessions that the user's groups or keywords have changed.
type MentionsChangedEvent struct {
	Type string `json:"type" enum:"mentions_changed"`
}

// UserGroup is a set of users whom a message can mention as @handle.
type UserGroup struct {
	ID          string `json:"id"`
	Handle      string `json:"handle" doc:"in lower case, without the @"`
	Name        string `json:"name"`
	Description string `json:"description"`
	SlackID     string `json:"slack_id,omitempty" doc:"the ID that the group had in Slack, which bots can use in mentions"`
	MemberCount int    `json:"member_count" doc:"0 for a guest"`
	IsMember    bool   `json:"is_member" doc:"whether the caller is a member"`
}

// UserGroupPage is the response to GET /api/v1/user_groups.
type UserGroupPage struct {
	Groups  []UserGroup `json:"groups"`
	Next    string      `json:"next,omitempty"`
	HasMore bool        `json:"has_more"`
}

// UserGroupMembers is the response to GET /api/v1/user_groups/{id}/members.
type UserGroupMembers struct {
	UserIDs []topology.UserID `json:"user_ids"`
	Next    string            `json:"next,omitempty"`
	HasMore bool              `json:"has_more"`
}

// UserGroupRequest creates or changes a user group. An omitted field keeps its value.
type UserGroupRequest struct {
	Handle        *string           `json:"handle,omitempty" doc:"required for a new group"`
	Name          *string           `json:"name,omitempty" doc:"defaults to the handle"`
	Description   *string           `json:"description,omitempty"`
	SlackID       *string           `json:"slack_id,omitempty"`
	AddUserIDs    []topology.UserID `json:"add_user_ids,omitempty" maxItems:"1000"`
	RemoveUserIDs []topology.UserID `json:"remove_user_ids,omitempty" maxItems:"1000"`
}
