package chat

import "parley/internal/topology"

// ErasedDisplayName is the display name of every erased user.
const ErasedDisplayName = "Deleted user"

// ErasureRequest is the body of PUT /api/v1/admin/users/{user_id}/erasure.
type ErasureRequest struct {
	Content bool `json:"content,omitempty" doc:"also delete the user's messages and files; a later request can add this, but cannot withdraw it"`
}

// Erasure is the progress of a user's erasure.
type Erasure struct {
	UserID       topology.UserID `json:"user_id"`
	Content      bool            `json:"content" doc:"true if the user's messages and files are deleted too"`
	Done         bool            `json:"done"`
	StartedTS    Timestamp       `json:"started_ts" format:"date-time"`
	Channels     int64           `json:"channels" doc:"number of channels and direct conversations to search; 0 without content"`
	ChannelsDone int64           `json:"channels_done"`
	Messages     int64           `json:"messages" doc:"number of messages and replies deleted so far; it can be too low after an interruption"`
	Files        int64           `json:"files" doc:"number of files deleted with those messages"`
}

// ErasurePreview is the response to GET /api/v1/admin/users/{user_id}/erasure/preview. It counts what
// an erasure with content would delete in one part of the history.
type ErasurePreview struct {
	Messages     int64  `json:"messages" doc:"number of messages and replies"`
	Files        int64  `json:"files"`
	FileBytes    int64  `json:"file_bytes"`
	Channels     int64  `json:"channels" doc:"number of channels and direct conversations to search"`
	ChannelsDone int64  `json:"channels_done" doc:"number searched so far, including earlier pages"`
	Next         string `json:"next,omitempty" doc:"set if history remains; repeat the request with it as after, and add up messages, files and file_bytes"`
}
