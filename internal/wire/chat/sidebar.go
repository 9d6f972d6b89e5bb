package chat

import "parley/internal/topology"

// TypeDraft is the type of the event that replaces a draft.
const TypeDraft = "draft"

// IDs of the sections that every sidebar has.
const (
	SectionStarred  = "starred"
	SectionChannels = "channels" // shows the channels that are in no other section
	SectionDirects  = "directs"  // shows the direct conversations that are in no other section
)

// Limits per user on sections and drafts. Deleted ones do not count.
const (
	SectionsMax        = 50 // custom sections
	SectionNameMax     = 60 // characters
	SectionChannelsMax = 2000
	DraftsMax          = 200
	DraftBytesMax      = 7000
)

// Section is a group of conversations in a user's sidebar.
type Section struct {
	ID         string               `json:"id"`
	Name       string               `json:"name,omitempty" doc:"absent for the built-in sections starred, channels and directs"`
	Collapsed  bool                 `json:"collapsed"`
	ChannelIDs []topology.ChannelID `json:"channel_ids" doc:"the conversations that the user has moved here; always empty for channels and directs"`
}

// Sidebar is the response of the routes under /api/v1/sidebar.
type Sidebar struct {
	Sections []Section `json:"sections" doc:"in display order"`
}

// NewSection is the request to create a section.
type NewSection struct {
	Name string `json:"name"`
}

// SectionChange is the request to change a section. Absent fields keep their values.
type SectionChange struct {
	Name      *string `json:"name,omitempty"`
	Collapsed *bool   `json:"collapsed,omitempty"`
	Position  *int    `json:"position,omitempty" minimum:"0" doc:"the new index among all sections; a larger value means last"`
}

// SectionChoice is the request to move a conversation to a section.
type SectionChoice struct {
	SectionID string `json:"section_id" doc:"starred or a custom section"`
}

// Draft is a user's unsent text for a channel or thread.
type Draft struct {
	ChannelID  topology.ChannelID `json:"channel_id"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`
	Text       string             `json:"text" doc:"empty if there is no draft"`
	Version    uint64             `json:"draft_version" doc:"increases with every change; 0 if there has never been a draft"`
}

// DraftEvent replaces a draft that has a lower version.
type DraftEvent struct {
	Type string `json:"type"`
	Draft
}

// DraftPage is the response to GET /api/v1/drafts.
type DraftPage struct {
	Drafts  []Draft `json:"drafts"`
	Next    string  `json:"next,omitempty"`
	HasMore bool    `json:"has_more"`
}

// SaveDraftRequest is the request to save or delete a draft.
type SaveDraftRequest struct {
	ThreadRoot topology.MessageID `json:"thread_root,omitempty" pattern:"^[0-9A-Z]{26}$"`
	Text       string             `json:"text" doc:"an empty text deletes the draft"`
	Version    *uint64            `json:"draft_version,omitempty" doc:"the version that the client last saw; if set, the request does not replace a text that another client has saved since"`
	ClientID   string             `json:"client_id,omitempty" pattern:"^[A-Za-z0-9_-]{1,64}$" doc:"identifies the device; requires client_seq"`
	ClientSeq  uint64             `json:"client_seq,omitempty" doc:"increases with each of the device's changes; a repeated or lower value changes nothing"`
}

// SavedDraft is the current draft after a request to save it.
type SavedDraft struct {
	Draft
	Conflict bool `json:"conflict,omitempty" doc:"the text was not saved, because another client has changed the draft since the given version"`
}

// ReactedPage is the response to GET /api/v1/reactions.
type ReactedPage struct {
	Messages []Message `json:"messages"`
	Next     string    `json:"next,omitempty"`
	HasMore  bool      `json:"has_more"`
}
