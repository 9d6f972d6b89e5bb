package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	uploadsPath = "/api/v1/uploads"
	// singleRequestBytesMax is the size up to which sending a file again is cheaper than the extra
	// round trips of a resumable upload.
	singleRequestBytesMax = 4 << 20
	// chunkBytes is the size of one request of a resumable upload, and so the most that a failure can
	// force the client to send again.
	chunkBytes = 64 << 20
	// smallChunkBytes is nginx's default body limit. Below it, each refusal halves the size, down to
	// minChunkBytes.
	smallChunkBytes = 1 << 20
	minChunkBytes   = 64 << 10
	// abortTimeout limits the attempt to delete a failed upload. The server deletes it later otherwise.
	abortTimeout = 2 * time.Second
)

// Upload uploads size bytes of content as a file, which a post can then attach. It survives
// connection and edge failures: a large file resumes where it stopped, using the tus protocol. If a
// proxy limits the size of requests, it sends smaller ones.
func (c *Client) Upload(ctx context.Context, name string, content io.ReaderAt, size int64, t Transfer) (chat.File, error) {
	if size < 0 {
		return chat.File{}, problem.Field("size", "must not be negative")
	}
	u := &upload{name: name, content: content, size: size, options: t, edge: c, limit: chunkBytes}
	err := t.retry(ctx, c, func(edge *Client) (int64, error) {
		u.edge = edge
		for {
			from := u.offset
			if err := u.attempt(ctx); !u.shrink(err, u.offset > from) {
				return u.offset, err
			}
		}
	})
	if err != nil && u.id != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = u.edge.exchange(ctx, u.tus(http.MethodDelete), nil, 0, func(*http.Response) error { return nil })
	}
	return u.file, err
}

// UploadStream uploads content in a single request, without retries. size is -1 if it is unknown.
func (c *Client) UploadStream(ctx context.Context, name string, content io.Reader, size int64) (chat.File, error) {
	var out chat.File
	err := c.exchange(ctx, call{
		method: http.MethodPost, path: filesPath, query: url.Values{"name": {name}},
		header: http.Header{"Content-Type": {"application/octet-stream"}},
	}, content, size, func(res *http.Response) error { return decodeBody(res, &out) })
	return out, err
}

func decodeBody(res *http.Response, out any) error {
	return json.NewDecoder(io.LimitReader(res.Body, responseBytesMax)).Decode(out)
}

// upload is the state of an Upload call across attempts.
type upload struct {
	name    string
	content io.ReaderAt
	size    int64
	options Transfer

	edge   *Client
	id     topology.FileID // set once the resumable upload exists
	offset int64           // bytes that the server has confirmed
	file   chat.File

	limit   int64 // size limit of one request
	dropped int   // consecutive attempts that lost their connection without progress
}

// shrink lowers the size limit if an attempt's error suggests that a proxy refused its last request. It
// reports whether to repeat the attempt at once.
func (u *upload) shrink(err error, progressed bool) bool {
	if u.dropped++; progressed || !problem.Is(err, problem.Unknown) {
		u.dropped = 0
	}
	if u.dropped > 1 { // a proxy may close the connection before its response can be read
		u.limit = min(u.limit, smallChunkBytes)
	}
	refused := min(u.limit, u.size-u.offset)
	if !errors.Is(err, errProxyLimit) || refused <= minChunkBytes {
		return false
	}
	u.limit = max(min(refused/2, smallChunkBytes), minChunkBytes)
	return true
}

// attempt creates or resumes the upload, and sends the remaining content.
func (u *upload) attempt(ctx context.Context) (err error) {
	if u.size <= min(singleRequestBytesMax, u.limit) {
		body := u.section(u.size)
		defer body.stop()
		u.file, err = u.edge.UploadStream(ctx, u.name, body, u.size)
		return err
	}
	if err := u.locate(ctx); err != nil {
		return err
	}
	for u.offset < u.size {
		if err := u.sendChunk(ctx); err != nil {
			return err
		}
	}
	var info chat.FileInfo
	err = u.edge.exchange(ctx, call{method: http.MethodGet, path: filePath(u.id)}, nil, 0, func(res *http.Response) error {
		return decodeBody(res, &info)
	})
	u.file = info.File
	return err
}

// locate asks the server for the upload's offset. It creates the upload if there is none, or if the
// server no longer has it.
func (u *upload) locate(ctx context.Context) error {
	if u.id != "" {
		if err := u.edge.exchange(ctx, u.tus(http.MethodHead), nil, 0, u.readOffset); !problem.Is(err, problem.NotFound) {
			return err
		}
	}
	u.id, u.offset = "", 0
	r := u.tus(http.MethodPost)
	r.header.Set("Upload-Length", strconv.FormatInt(u.size, 10))
	r.header.Set("Upload-Metadata", "filename "+base64.StdEncoding.EncodeToString([]byte(u.name)))
	return u.edge.exchange(ctx, r, nil, 0, func(res *http.Response) error {
		location, err := res.Location()
		if err != nil {
			return problem.Wrap(err, problem.Internal, "the server did not return the upload's location")
		}
		u.id = topology.FileID(path.Base(location.Path))
		return nil
	})
}

// sendChunk sends the next chunk and advances the offset.
func (u *upload) sendChunk(ctx context.Context) error {
	from, size := u.offset, min(u.limit, u.size-u.offset)
	r := u.tus(http.MethodPatch)
	r.header.Set("Content-Type", "application/offset+octet-stream")
	r.header.Set("Upload-Offset", strconv.FormatInt(from, 10))
	body := u.section(size)
	defer body.stop()
	err := u.edge.exchange(ctx, r, body, size, u.readOffset)
	switch {
	case problem.Is(err, problem.Conflict), problem.Is(err, problem.NotFound): // the next attempt calls locate
		return problem.Wrap(err, problem.Unavailable, "cannot continue the upload: %s", problem.Show(err))
	case err == nil && u.offset <= from:
		return problem.New(problem.Unavailable, "the server did not store the uploaded data")
	default:
		return err
	}
}

func (u *upload) readOffset(res *http.Response) error {
	offset, err := strconv.ParseInt(res.Header.Get("Upload-Offset"), 10, 64)
	if err != nil || offset < 0 || offset > u.size {
		return problem.New(problem.Internal, "the server returned the invalid upload offset %q", res.Header.Get("Upload-Offset"))
	}
	u.offset = offset
	return nil
}

// tus returns a tus request for the upload, or for the collection if the upload does not exist yet.
func (u *upload) tus(method string) call {
	return call{method: method, path: path.Join(uploadsPath, string(u.id)), header: http.Header{"Tus-Resumable": {"1.0.0"}}}
}

// section returns a request body with the next size bytes of the content.
func (u *upload) section(size int64) *section {
	return &section{content: u.content, at: u.offset, end: u.offset + size, options: u.options}
}

// section reads a range of an upload's content and reports progress.
type section struct {
	content io.ReaderAt
	options Transfer

	mu      sync.Mutex
	at, end int64
	stopped bool
}

func (s *section) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.at == s.end:
		return 0, io.EOF
	case s.stopped:
		return 0, io.ErrClosedPipe
	}
	p = p[:min(int64(len(p)), s.end-s.at)]
	n, err := s.content.ReadAt(p, s.at)
	switch {
	case n == len(p):
	case errors.Is(err, io.EOF):
		return 0, problem.New(problem.Invalid, "the file became shorter during the upload")
	default:
		return 0, problem.Wrap(err, problem.Invalid, "cannot read the file: %v", err)
	}
	s.at += int64(n)
	s.options.report(s.at)
	return n, nil
}

// stop ends reading. net/http may still read a request's body after the response has arrived.
func (s *section) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}
