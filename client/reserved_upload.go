package client

import (
	"context"
	"io"
	"net/http"
	"strconv"

	"parley/internal/problem"
	"parley/internal/topology"
)

// ReserveUpload starts an upload of size bytes and returns the ID that the file will have.
// SendUpload sends its content.
func (c *Client) ReserveUpload(ctx context.Context, name string, size int64) (topology.FileID, error) {
	u := &upload{name: name, size: size, edge: c}
	err := u.locate(ctx)
	return u.id, err
}

// SendUpload streams the whole content of a reserved upload and returns its size. It does not retry,
// but a later call with the same content sends only the part that the server lacks.
func (c *Client) SendUpload(ctx context.Context, id topology.FileID, content io.Reader) (int64, error) {
	u := &upload{id: id}
	err := c.exchange(ctx, u.tus(http.MethodHead), nil, 0, func(res *http.Response) (err error) {
		if u.size, err = strconv.ParseInt(res.Header.Get("Upload-Length"), 10, 64); err != nil {
			return problem.Wrap(err, problem.Internal, "the server did not return the upload's size")
		}
		return u.readOffset(res)
	})
	if err != nil {
		return 0, err
	}
	if _, err := io.CopyN(io.Discard, content, u.offset); err != nil {
		return 0, problem.Wrap(err, problem.Invalid, "the content is shorter than the part that was already uploaded")
	}
	if u.offset < u.size {
		r := u.tus(http.MethodPatch)
		r.header.Set("Content-Type", "application/offset+octet-stream")
		r.header.Set("Upload-Offset", strconv.FormatInt(u.offset, 10))
		if err := c.exchange(ctx, r, &boundedContent{content, u.size, u.size - u.offset}, -1, u.readOffset); err != nil {
			return 0, err
		}
	}
	if u.offset < u.size {
		return 0, problem.New(problem.Invalid, "the content has %d bytes, but the upload's declared size is %d", u.offset, u.size)
	}
	return u.size, nil
}

// boundedContent reads the rest of an upload. If the content is too long, it fails before it returns
// the last bytes, so that a truncated file is never complete.
type boundedContent struct {
	content         io.Reader
	size, remaining int64
}

func (b *boundedContent) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		return 0, io.EOF
	}
	n, err := b.content.Read(p[:min(int64(len(p)), b.remaining)])
	if b.remaining -= int64(n); b.remaining == 0 && err == nil {
		if extra, _ := io.CopyN(io.Discard, b.content, 1); extra > 0 {
			return 0, problem.New(problem.TooLarge, "the content is longer than the upload's declared size of %d bytes", b.size)
		}
	}
	return n, err
}
