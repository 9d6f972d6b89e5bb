package client

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const exportsPath = adminPath + "/exports"

// ExportReader reads the data of an export. Each list method takes the Next value of the previous
// page, or "" for the first. Each request waits up to BulkRetryFor for a workspace that is busy.
type ExportReader struct {
	Export chat.Export

	c *Client
}

// StartExport starts an audited export. It requires an admin, and an owner if private is set.
func (c *Client) StartExport(ctx context.Context, private bool) (*ExportReader, error) {
	r := &ExportReader{c: c.WithRetryFor(BulkRetryFor)}
	return r, c.do(ctx, call{method: http.MethodPost, path: exportsPath, body: chat.ExportRequest{Private: private}, idempotent: true}, &r.Export)
}

// OpenExport returns a reader for an export that the caller has started.
func (c *Client) OpenExport(ctx context.Context, id string) (*ExportReader, error) {
	r := &ExportReader{c: c.WithRetryFor(BulkRetryFor)}
	return r, c.get(ctx, exportsPath+"/"+url.PathEscape(id), nil, &r.Export)
}

func exportPage[T any](ctx context.Context, r *ExportReader, path, after string) (page T, err error) {
	err = r.c.get(ctx, exportsPath+"/"+url.PathEscape(r.Export.ID)+path, url.Values{"after": {after}}, &page)
	return page, err
}

// Users returns a page of users.
func (r *ExportReader) Users(ctx context.Context, after string) (chat.ExportUserPage, error) {
	return exportPage[chat.ExportUserPage](ctx, r, "/users", after)
}

// Channels returns a page of channels.
func (r *ExportReader) Channels(ctx context.Context, after string) (chat.ExportChannelPage, error) {
	return exportPage[chat.ExportChannelPage](ctx, r, "/channels", after)
}

// Members returns a page of a channel's members.
func (r *ExportReader) Members(ctx context.Context, ch topology.ChannelID, after string) (chat.MemberPage, error) {
	return exportPage[chat.MemberPage](ctx, r, "/channels/"+url.PathEscape(string(ch))+"/members", after)
}

// Messages returns a page of a channel's messages and replies.
func (r *ExportReader) Messages(ctx context.Context, ch topology.ChannelID, after string) (chat.ExportMessagePage, error) {
	return exportPage[chat.ExportMessagePage](ctx, r, "/channels/"+url.PathEscape(string(ch))+"/messages", after)
}

// Download writes the content of a message's file to w and returns the number of bytes written.
func (r *ExportReader) Download(ctx context.Context, id topology.FileID, w io.Writer) (int64, error) {
	return r.c.download(ctx, filePath(id)+"/content", url.Values{"export": {r.Export.ID}}, w, Transfer{})
}
