package chat

// WorkspaceName describes how a workspace is named.
type WorkspaceName struct {
	Name        string `json:"name" doc:"the name that users see"`
	DefaultName string `json:"default_name" doc:"the name in the control plane, which applies until an admin sets another"`
}

// WorkspaceNameRequest is the body of PUT /api/v1/admin/workspace/name.
type WorkspaceNameRequest struct {
	Name string `json:"name" maxLength:"80" doc:"an empty name selects the default name"`
}
