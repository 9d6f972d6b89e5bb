package chat

import "parley/internal/topology"

// The types of the events that report a changed setting. They are not replayed after a reconnect.
const (
	TypeWorkspaceChanged = "workspace_changed"
	TypePurposeChanged   = "purpose_changed"
)

// WorkspaceChangedEvent carries a workspace's new name, icon or call setting.
type WorkspaceChangedEvent struct {
	Type      string           `json:"type" enum:"workspace_changed"`
	Workspace SessionWorkspace `json:"workspace"`
}

// PurposeChangedEvent carries a channel's new purpose.
type PurposeChangedEvent struct {
	Type      string             `json:"type" enum:"purpose_changed"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Purpose   string             `json:"purpose"`
}
