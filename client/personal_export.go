package client

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// PersonalExportReader reads an export of the user's own data. Each request waits up to BulkRetryFor for
// a workspace that is busy.
type PersonalExportReader struct {
	Export chat.PersonalExport

	c     *Client
	files url.Values // the query of a download
}

// StartPersonalExport starts an audited export of the user's own data.
func (c *Client) StartPersonalExport(ctx context.Context) (*PersonalExportReader, error) {
	r := &PersonalExportReader{c: c.WithRetryFor(BulkRetryFor)}
	return r, c.do(ctx, call{method: http.MethodPost, path: chat.PersonalExportsPath, idempotent: true}, &r.Export)
}

// StartPersonalExportOf is like StartPersonalExport for any user, also a deactivated one. It covers the channels that the
// user has left, and needs a service token.
func (c *Client) StartPersonalExportOf(ctx context.Context, u topology.UserID) (*PersonalExportReader, error) {
	r := &PersonalExportReader{c: c.WithRetryFor(BulkRetryFor)}
	err := c.do(ctx, call{method: http.MethodPost, path: "/api/v1/admin/users/" + url.PathEscape(string(u)) + "/personal_exports", idempotent: true}, &r.Export)
	r.files = url.Values{"export": {r.Export.ID}}
	return r, err
}

// OpenPersonalExport returns a reader for a personal export that the user has started.
func (c *Client) OpenPersonalExport(ctx context.Context, id string) (*PersonalExportReader, error) {
	r := &PersonalExportReader{c: c.WithRetryFor(BulkRetryFor)}
	return r, c.get(ctx, chat.PersonalExportsPath+"/"+url.PathEscape(id), nil, &r.Export)
}

// Page returns a page of a section. after is the Next value of the previous page, or "" for the first.
func (r *PersonalExportReader) Page(ctx context.Context, section, after string) (page chat.PersonalExportPage, err error) {
	path := chat.PersonalExportsPath + "/" + url.PathEscape(r.Export.ID) + "/sections/" + url.PathEscape(section)
	err = r.c.get(ctx, path, url.Values{"after": {after}}, &page)
	return page, err
}

// Download writes the content of a page's file to w and returns the number of bytes written.
func (r *PersonalExportReader) Download(ctx context.Context, id topology.FileID, w io.Writer) (int64, error) {
	return r.c.download(ctx, filePath(id)+"/content", r.files, w, Transfer{})
}
