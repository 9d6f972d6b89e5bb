package chat

import (
	"encoding/json"
	"time"

	"parley/internal/topology"
)

// The values of Rich.Stream.
const (
	StreamOpen    = "open" // the bot is still writing the message
	StreamStopped = "stopped"
)

// Limits on streamed messages and thread statuses.
const (
	StreamIdleTimeout = 10 * time.Minute // the cell stops a stream that has had no append for this long
	StreamTTL         = time.Hour        // the cell stops a stream this long after its message was posted
	ThreadStatusTTL   = 2 * time.Minute
)

// TypeThreadStatus is the type of a ThreadStatusEvent.
const TypeThreadStatus = "thread_status"

// AppendRequest is the body of POST /api/v1/channels/{channel_id}/streams/{message_id}, which adds to a message
// that the caller posted with Rich.Stream set to StreamOpen.
type AppendRequest struct {
	Parts    []StreamPart    `json:"parts,omitempty" maxItems:"200"`
	Metadata json.RawMessage `json:"metadata,omitempty" doc:"replaces the message's metadata"`
	Stop     bool            `json:"stop,omitempty" doc:"end the stream after these parts"`
}

// StreamPart is either text or a block.
type StreamPart struct {
	Markdown string          `json:"markdown,omitempty" doc:"continues the last block if that is a markdown block, and otherwise starts one"`
	Block    json.RawMessage `json:"block,omitempty" doc:"a Block Kit block"`
	Update   bool            `json:"update,omitempty" doc:"if the message has a block with the same block_id, set the given fields of that block instead of adding one"`
}

// Appended is the response to an AppendRequest. The parts are durable, but may not be in the message yet.
type Appended struct {
	Pending bool `json:"pending,omitempty" doc:"the message does not show the parts yet; the cell adds them without a further request"`
}

// ThreadStatusRequest is the body of PUT /api/v1/channels/{channel_id}/thread_status, which only bots may call.
type ThreadStatusRequest struct {
	ThreadRoot topology.MessageID `json:"thread_root"`
	Status     string             `json:"status" required:"false" maxLength:"200" doc:"plain text that follows the bot's name, such as: is thinking; empty clears the status"`
}

// ThreadStatusEvent reports what a bot is doing in a thread. It is not stored. It expires after ThreadStatusTTL,
// or when the bot replies in the thread.
type ThreadStatusEvent struct {
	Type       string             `json:"type"`
	ChannelID  topology.ChannelID `json:"channel_id"`
	ThreadRoot topology.MessageID `json:"thread_root"`
	UserID     topology.UserID    `json:"user_id"`
	Status     string             `json:"status" doc:"empty if the bot has cleared its status"`
}
