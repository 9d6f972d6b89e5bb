package chat

import "parley/internal/topology"

// Limits on files.
const (
	FilesPerMessageMax = 10
	FileNameBytesMax   = 255
)

// File describes an uploaded file. It is the response to POST /api/v1/files, and never changes.
type File struct {
	ID        topology.FileID `json:"id"`
	Name      string          `json:"name"`
	Type      string          `json:"type" doc:"media type, detected from the content"`
	Size      int64           `json:"size" doc:"size in bytes"`
	Width     int             `json:"width,omitempty" doc:"width of an image in pixels, as displayed"`
	Height    int             `json:"height,omitempty" doc:"height of an image in pixels, as displayed"`
	Thumbnail bool            `json:"thumbnail,omitempty" doc:"true if GET /api/v1/files/{file_id}/thumbnail returns a preview"`
}

// FileInfo describes a file and the message that it is attached to.
type FileInfo struct {
	File
	UserID     topology.UserID    `json:"user_id"`
	TS         Timestamp          `json:"ts" format:"date-time"`
	ChannelID  topology.ChannelID `json:"channel_id,omitempty" doc:"omitted until the file is posted"`
	MessageID  topology.MessageID `json:"message_id,omitempty"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`
}

// FilePage is a page of GET /api/v1/channels/{channel_id}/files, newest first.
type FilePage struct {
	Files   []FileInfo `json:"files"`
	Next    string     `json:"next,omitempty" doc:"pass as after to get the next page"`
	HasMore bool       `json:"has_more"`
}

// Storage is the response to GET /api/v1/storage.
type Storage struct {
	FileBytesMax int64 `json:"file_bytes_max" doc:"size limit of one file"`
	QuotaBytes   int64 `json:"quota_bytes" doc:"limit on the total size of the workspace's files; 0 means unlimited"`
	UsedBytes    int64 `json:"used_bytes"`
}

// StorageRequest is the body of PATCH /api/v1/admin/storage.
type StorageRequest struct {
	QuotaBytes int64 `json:"quota_bytes" minimum:"0" doc:"the workspace's quota; 0 selects the cell's"`
}

// UnfinishedUpload is an upload that has not received all of its content. It omits the file's name,
// because the file may be meant for a private conversation.
type UnfinishedUpload struct {
	ID            topology.FileID `json:"id"`
	UserID        topology.UserID `json:"user_id,omitempty" doc:"omitted if a service token started the upload"`
	ReservedBytes int64           `json:"reserved_bytes" doc:"how much of the quota the upload takes"`
	ReceivedBytes int64           `json:"received_bytes"`
	CreatedTS     Timestamp       `json:"created_ts" format:"date-time"`
	ExpiresTS     Timestamp       `json:"expires_ts" format:"date-time" doc:"when the upload is deleted unless it receives more content"`
}

// UploadPage is the response to GET /api/v1/admin/uploads. DELETE /api/v1/admin/uploads/{file_id}
// cancels an upload, and responds with 204.
type UploadPage struct {
	Uploads []UnfinishedUpload `json:"uploads" doc:"newest first"`
	Next    string             `json:"next,omitempty" doc:"the after parameter of the next page"`
	HasMore bool               `json:"has_more"`
}

// AvatarRequest is the body of PUT /api/v1/users/me/avatar.
type AvatarRequest struct {
	FileID topology.FileID `json:"file_id" doc:"an image that the caller has uploaded and not posted"`
}
