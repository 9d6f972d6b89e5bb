package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	filesPath  = "/api/v1/files"
	avatarPath = "/api/v1/users/me/avatar"
)

// File describes a file and the message that it is attached to.
func (c *Client) File(ctx context.Context, id topology.FileID) (chat.FileInfo, error) {
	var out chat.FileInfo
	err := c.get(ctx, filePath(id), nil, &out)
	return out, err
}

// DeleteFile deletes a file that the caller has uploaded and not posted.
func (c *Client) DeleteFile(ctx context.Context, id topology.FileID) error {
	return c.do(ctx, call{method: http.MethodDelete, path: filePath(id), idempotent: true}, nil)
}

// ChannelFiles returns a page of the files posted in a channel, newest first.
func (c *Client) ChannelFiles(ctx context.Context, ch topology.ChannelID, after string, limit int) (chat.FilePage, error) {
	var out chat.FilePage
	err := c.get(ctx, channelPath(ch, "/files"), cursorQuery(after, limit), &out)
	return out, err
}

// Storage returns the file size limit and the workspace's quota and usage.
func (c *Client) Storage(ctx context.Context) (chat.Storage, error) {
	var out chat.Storage
	err := c.get(ctx, "/api/v1/storage", nil, &out)
	return out, err
}

// SetQuota sets the workspace's storage quota in bytes. Zero selects the cell's quota. It requires
// an admin token.
func (c *Client) SetQuota(ctx context.Context, bytes int64) (chat.Storage, error) {
	var out chat.Storage
	err := c.do(ctx, call{method: http.MethodPatch, path: adminPath + "/storage", body: chat.StorageRequest{QuotaBytes: bytes}, idempotent: true}, &out)
	return out, err
}

// UnfinishedUploads returns a page of all users' unfinished uploads, newest first. It requires an admin
// token.
func (c *Client) UnfinishedUploads(ctx context.Context, after string, limit int) (chat.UploadPage, error) {
	var out chat.UploadPage
	err := c.get(ctx, adminPath+"/uploads", cursorQuery(after, limit), &out)
	return out, err
}

// CancelUpload deletes any user's unfinished upload and frees its quota. It requires an admin token.
func (c *Client) CancelUpload(ctx context.Context, id topology.FileID) error {
	return c.do(ctx, call{method: http.MethodDelete, path: adminPath + "/uploads/" + url.PathEscape(string(id)), idempotent: true}, nil)
}

// SetAvatar makes an uploaded image the user's profile picture.
func (c *Client) SetAvatar(ctx context.Context, id topology.FileID) (chat.User, error) {
	var out chat.User
	err := c.do(ctx, call{method: http.MethodPut, path: avatarPath, body: chat.AvatarRequest{FileID: id}, idempotent: true}, &out)
	return out, err
}

// DeleteAvatar removes the user's profile picture.
func (c *Client) DeleteAvatar(ctx context.Context) (chat.User, error) {
	var out chat.User
	err := c.do(ctx, call{method: http.MethodDelete, path: avatarPath, idempotent: true}, &out)
	return out, err
}

func filePath(id topology.FileID) string { return filesPath + "/" + string(id) }
