package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Download writes a file's content to w and returns the number of bytes written. After a connection
// or edge failure it requests only the remaining range, so w receives each byte once.
func (c *Client) Download(ctx context.Context, id topology.FileID, w io.Writer, t Transfer) (int64, error) {
	return c.download(ctx, filePath(id)+"/content", nil, w, t)
}

// DownloadThumbnail is like Download for the preview of an image.
func (c *Client) DownloadThumbnail(ctx context.Context, id topology.FileID, w io.Writer, t Transfer) (int64, error) {
	return c.download(ctx, filePath(id)+"/thumbnail", nil, w, t)
}

func (c *Client) download(ctx context.Context, path string, query url.Values, w io.Writer, t Transfer) (int64, error) {
	d := &download{w: w, options: t}
	err := t.retry(ctx, c, func(edge *Client) (int64, error) {
		r := call{method: http.MethodGet, path: path, query: query, header: http.Header{"Accept-Encoding": {"identity"}}}
		if d.written > 0 {
			r.header.Set("Range", fmt.Sprintf("bytes=%d-", d.written))
		}
		err := edge.exchange(ctx, r, nil, 0, d.receive)
		return d.written, err
	})
	return d.written, err
}

// download is the state of a Download call across attempts.
type download struct {
	w       io.Writer
	options Transfer
	written int64
}

// receive copies the part of a response that has not been written yet.
func (d *download) receive(res *http.Response) error {
	want := res.ContentLength // -1 if unknown
	if res.StatusCode == http.StatusPartialContent {
		if got := res.Header.Get("Content-Range"); !strings.HasPrefix(got, fmt.Sprintf("bytes %d-", d.written)) {
			return problem.New(problem.Internal, "requested the file from byte %d, but the server sent the range %q", d.written, got)
		}
	} else { // the whole file, even if a range was requested
		if _, err := io.CopyN(io.Discard, res.Body, d.written); err != nil {
			return err
		}
		want -= d.written
	}
	n, err := io.CopyBuffer(d, res.Body, make([]byte, 256<<10))
	if _, local := errors.AsType[*problem.Error](err); n == want && !local {
		return nil // a failure after the last byte does not matter, and no range would remain to request
	}
	return err
}

func (d *download) Write(p []byte) (int, error) {
	n, err := d.w.Write(p)
	d.written += int64(n)
	if err != nil {
		return n, problem.Wrap(err, problem.Internal, "cannot write the file: %v", err)
	}
	d.options.report(d.written)
	return n, nil
}
