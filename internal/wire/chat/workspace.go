package chat

// WorkspaceName describes how a workspace is named.
type WorkspaceName struct {
	Name        string `json:"name" doc:"the name that users see"`
	DefaultName string `json:"default_name" doc:"the name in the control plane, which applies until an admin sets another"`
}

// WorkspaceIconRequest is the body of PUT /api/v1/admin/workspace/icon.
type WorkspaceIconRequest struct {
	Icon string `json:"icon" maxLength:"16" doc:"text that stands for the workspace; clients have room for one emoji or two letters, and show initials if it is empty"`
}

// WorkspaceNameRequest is the body of PUT /api/v1/admin/workspace/name.
type WorkspaceNameRequest struct {
	Name string `json:"name" maxLength:"80" doc:"an empty name selects the default name"`
}
