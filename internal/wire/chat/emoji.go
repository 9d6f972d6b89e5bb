package chat

import "parley/internal/topology"

// Limits on custom emoji.
const (
	EmojiBytesMax = 256 << 10 // size of an image
	EmojiSideMax  = 1024      // width and height of an image, in pixels
	EmojiMax      = 10_000    // emoji and aliases in a workspace
)

// TypeEmojiChanged is the type of an EmojiChangedEvent.
const TypeEmojiChanged = "emoji_changed"

// Emoji is a workspace's custom emoji, or an alias for a custom or a standard emoji.
type Emoji struct {
	Name      string          `json:"name" doc:"without colons"`
	FileID    topology.FileID `json:"file_id,omitempty" doc:"the image; absent in an alias for a standard emoji"`
	AliasFor  string          `json:"alias_for,omitempty" doc:"the emoji that this name stands for"`
	CreatorID topology.UserID `json:"creator_id,omitempty" doc:"absent if a service token added it"`
	CreatedTS Timestamp       `json:"created_ts" format:"date-time"`
}

// EmojiRequest adds a custom emoji. It has exactly one of its fields.
type EmojiRequest struct {
	FileID   topology.FileID `json:"file_id,omitempty" maxLength:"100" doc:"an image that the caller has uploaded and not posted"`
	AliasFor string          `json:"alias_for,omitempty" maxLength:"100" doc:"the name of a custom or a standard emoji"`
}

// EmojiPage is a page of custom emoji, sorted by name.
type EmojiPage struct {
	Emoji   []Emoji `json:"emoji"`
	Next    string  `json:"next,omitempty" doc:"the after parameter of the next page"`
	HasMore bool    `json:"has_more"`
}

// EmojiChangedEvent reports that custom emoji were added or deleted. It is not replayed after a reconnect.
type EmojiChangedEvent struct {
	Type string `json:"type"`
}
