package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"parley/internal/wire/cellapi"
)

const (
	// downloadStartTimeout is how long the edge waits for a cell to begin a file. It exceeds the time in
	// which the cell admits the request and reports that its store is unavailable.
	downloadStartTimeout = 30 * time.Second
	// smallDownloadBytes is the largest download that counts as small.
	smallDownloadBytes = 1 << 20
)

// download streams a file's content or thumbnail to the client.
func (e *Edge) download(w http.ResponseWriter, r *http.Request) error {
	if id := r.URL.Query().Get("session"); id != "" { // <img> and links cannot set a header
		r.Header.Set(cellapi.HeaderSession, id)
	}
	t, err := e.newTransfer(w, r)
	if err != nil {
		return err
	}
	_ = t.control.SetReadDeadline(time.Time{}) // the server's deadline would cancel a long download
	for _, name := range []string{"Range", "If-Range", "If-Match", "If-None-Match"} {
		if values := r.Header.Values(name); values != nil {
			t.header[name] = values
		}
	}
	req := t.request(r.Method, r.URL.RequestURI())
	req.bulk, req.stream, req.timeout = true, true, downloadStartTimeout
	res, err := t.send(r.Context(), req)
	if err != nil {
		return err
	}
	t.extendWriteDeadline()
	if res.StatusCode != http.StatusOK && res.StatusCode != http.StatusPartialContent {
		relayResponse(w, res)
		return nil
	}
	req.midTransfer = true
	body := &resumingBody{cells: e.cells, req: req, body: res.Body}
	defer body.close()
	size, err := strconv.ParseInt(res.Header.Get("Content-Length"), 10, 64)
	if err != nil {
		return fmt.Errorf("the cell sent a file without its length: %w", err)
	}
	_, _ = fmt.Sscanf(res.Header.Get("Content-Range"), "bytes %d-", &body.offset) // 0 for the whole file
	if r.Method != http.MethodHead {
		body.left = size
	}
	slots := e.transfers.smallSlots
	if body.left > smallDownloadBytes {
		slots = e.transfers.slots
	}
	release, err := e.transfers.acquire(r.Context(), slots, t.user())
	if err != nil {
		return err
	}
	defer release()
	copyHeaders(w.Header(), res.Header)
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	w.Header().Add("Vary", "Authorization, "+cellapi.HeaderSession)
	w.WriteHeader(res.StatusCode)
	if err := t.copyToClient(r.Context(), w, body); err != nil {
		e.log.Debug("download ended early", "err", err)
		panic(http.ErrAbortHandler) //nolint:forbidigo // the client must not mistake a truncated response for a complete one
	}
	return nil
}

func (t *transfer) copyToClient(ctx context.Context, w io.Writer, body *resumingBody) error {
	buf := make([]byte, min(body.left, pageBytes))
	for body.left > 0 {
		n, err := body.read(ctx, buf[:min(body.left, pageBytes)])
		if err != nil {
			return err
		}
		t.extendWriteDeadline()
		if _, err := w.Write(buf[:n]); err != nil {
			return err
		}
	}
	return nil
}

// resumingBody reads a range of a file from a cell. If a response ends early, it requests the rest,
// which reaches another gateway after a failure and another cell after a move. Files never change.
type resumingBody struct {
	cells        *cellClient
	req          cellRequest
	body         io.ReadCloser
	offset, left int64
}

func (b *resumingBody) read(ctx context.Context, buf []byte) (int, error) {
	for attempt := 1; ; attempt++ {
		n, err := b.body.Read(buf)
		if n > 0 {
			b.offset, b.left = b.offset+int64(n), b.left-int64(n)
			return n, nil
		}
		if attempt == maxAttempts || errors.Is(err, errTimedOut) {
			return 0, errors.Join(io.ErrUnexpectedEOF, err)
		}
		if err != nil {
			if err := b.resume(ctx); err != nil {
				return 0, err
			}
		}
	}
}

func (b *resumingBody) resume(ctx context.Context) error {
	b.close()
	b.cells.pool.metrics.retries.Inc()
	b.req.header.Del("If-Range")
	b.req.header.Del("If-None-Match")
	b.req.header.Set("Range", fmt.Sprintf("bytes=%d-%d", b.offset, b.offset+b.left-1))
	res, err := b.cells.send(ctx, b.req)
	if err != nil {
		return err
	}
	if b.body = res.Body; res.StatusCode != http.StatusPartialContent {
		return res.problem()
	}
	return nil
}

func (b *resumingBody) close() { _ = b.body.Close() } // it was only read
