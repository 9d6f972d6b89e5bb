package api

import (
	"bytes"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"parley/internal/acceptencoding"
	"parley/internal/wire/cellapi"
)

const (
	// A response below compressMinBytes fits in a packet or two. One above compressMaxBytes is streamed.
	compressMinBytes = 2 << 10
	compressMaxBytes = 1 << 20
)

// withCompression compresses the JSON responses to clients with gzip. The cell does this instead of the edge, because
// sending the uncompressed packets to an edge costs more CPU time than compressing them.
func withCompression(next http.Handler) http.Handler {
	var gzips, buffers sync.Pool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(cellapi.HeaderAddress) == "" || !acceptencoding.Gzip(r) || mayReturnCredential(r) {
			next.ServeHTTP(w, r)
			return
		}
		body, ok := buffers.Get().(*bytes.Buffer)
		if !ok {
			body = new(bytes.Buffer)
		}
		out := &compressingWriter{ResponseWriter: w, body: body}
		next.ServeHTTP(out, r)
		if out.buffering {
			out.finish(&gzips)
		}
		body.Reset()
		buffers.Put(body)
	})
}

// mayReturnCredential reports whether the response to r may contain a secret, which its compressed size could
// reveal (the BREACH attack). Only writes return new credentials. The reads that manage credentials are excluded
// too, so that a new field in their responses is safe.
func mayReturnCredential(r *http.Request) bool {
	resource, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/api/v1/"), "/")
	switch resource {
	case "account", "admin", "auth", "devices", "sessions":
		return true
	default:
		return r.Method != http.MethodGet
	}
}

// compressingWriter buffers a JSON document until its handler returns, and passes any other response through.
type compressingWriter struct {
	http.ResponseWriter

	body        *bytes.Buffer
	wroteHeader bool
	buffering   bool // the status is 200, and has not been sent
}

// Unwrap lets http.ResponseController set deadlines.
func (w *compressingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w *compressingWriter) WriteHeader(status int) {
	if w.wroteHeader {
		return
	}
	h := w.Header()
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	w.wroteHeader = true
	w.buffering = status == http.StatusOK && mediaType == "application/json" && h.Get("Content-Disposition") == ""
	if !w.buffering {
		w.ResponseWriter.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (w *compressingWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.buffering && w.body.Len()+len(p) < compressMaxBytes {
		return w.body.Write(p)
	}
	if w.buffering {
		w.buffering = false
		if _, err := w.ResponseWriter.Write(w.body.Bytes()); err != nil {
			return 0, err
		}
	}
	return w.ResponseWriter.Write(p)
}

// finish sends the buffered document. It compresses in memory, so that a slow edge does not hold a gzip.Writer, which
// is larger than most responses.
func (w *compressingWriter) finish(gzips *sync.Pool) {
	data := w.body.Bytes()
	if len(data) >= compressMinBytes {
		z, ok := gzips.Get().(*gzip.Writer)
		if !ok {
			z, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails only for an invalid level
		}
		z.Reset(w.body)      // appends to the document
		_, _ = z.Write(data) // writes to a bytes.Buffer cannot fail
		_ = z.Close()
		gzips.Put(z)
		data = w.body.Bytes()[len(data):]
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Del("Content-Length")
	}
	_, _ = w.ResponseWriter.Write(data) // fails only if the edge has disconnected
}
