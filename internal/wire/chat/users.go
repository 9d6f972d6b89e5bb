package chat

import "parley/internal/topology"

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
