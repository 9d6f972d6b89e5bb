package chat

import (
	"time"

	"parley/internal/topology"
)

// ExportLife is how long an export can be read after it was started.
const ExportLife = 24 * time.Hour

// ExportRequest is the body of POST /api/v1/admin/exports.
type ExportRequest struct {
	Private bool `json:"private,omitempty" doc:"include private channels and direct conversations; requires an owner"`
}

// Export is an audited permission to read a workspace's data. Only the caller who started it can use it.
type Export struct {
	ID           string               `json:"id"`
	WorkspaceID  topology.WorkspaceID `json:"workspace_id"`
	Private      bool                 `json:"private"`
	StartedTS    Timestamp            `json:"started_ts" format:"date-time" doc:"later messages are not included"`
	ExpiresTS    Timestamp            `json:"expires_ts" format:"date-time"`
	DownloadPath string               `json:"download_path" doc:"path that returns the export as a ZIP file in Slack's format"`
}

// ExportUser is a user with the fields that only an export shows.
type ExportUser struct {
	User
	Email string `json:"email,omitempty"`
}

// ExportUserPage is a page of an export's users, sorted by ID.
type ExportUserPage struct {
	Users   []ExportUser `json:"users"`
	Next    string       `json:"next,omitempty"`
	HasMore bool         `json:"has_more"`
}

// ExportChannel is a channel or direct conversation of an export.
type ExportChannel struct {
	Channel
	Seq topology.Seq `json:"seq" doc:"number of top-level messages, including deleted and expired ones"`
}

// ExportChannelPage is a page of an export's channels, sorted by ID. It can be empty without being the last.
type ExportChannelPage struct {
	Channels []ExportChannel `json:"channels"`
	Next     string          `json:"next,omitempty"`
	HasMore  bool            `json:"has_more"`
}

// ExportMessagePage is a page of a channel's messages, oldest first, each followed by its replies.
// It can be empty without being the last.
type ExportMessagePage struct {
	Messages []Message `json:"messages" doc:"reactions list all of their users; a deleted message appears only if it has replies; a reply that was also sent to the channel appears once"`
	Next     string    `json:"next,omitempty"`
	HasMore  bool      `json:"has_more"`
}
