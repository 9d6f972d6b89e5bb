package edge

import (
	"bytes"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"parley/internal/acceptencoding"
)

// compressMinBytes is the size of the smallest response worth compressing. Smaller ones fit in a packet or two.
const compressMinBytes = 2 << 10

// compressor compresses the JSON responses of cells with gzip. Its zero value is ready to use.
type compressor struct {
	writers sync.Pool // of *gzip.Writer
}

// compress returns the response to relay for r, and adds its encoding to the client's response header. It works
// in memory, so that a slow client does not hold a gzip.Writer, which is larger than most responses.
func (c *compressor) compress(header http.Header, r *http.Request, res cellResponse) cellResponse {
	if !isCompressible(r, res) {
		return res
	}
	header.Add("Vary", "Accept-Encoding")
	if !acceptencoding.Gzip(r) {
		return res
	}
	if body := c.gzip(res.head); len(body) < len(res.head) {
		header.Set("Content-Encoding", "gzip")
		res.head = body
	}
	return res
}

func (c *compressor) gzip(body []byte) []byte {
	w, ok := c.writers.Get().(*gzip.Writer)
	if !ok {
		w, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails only for an invalid level
	}
	defer c.writers.Put(w)
	out := bytes.NewBuffer(make([]byte, 0, len(body)/4))
	w.Reset(out)
	_, _ = w.Write(body) // writes to a bytes.Buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

// isCompressible reports whether res is a large JSON document that is completely in memory and is sent over a network.
func isCompressible(r *http.Request, res cellResponse) bool {
	if len(res.head) < compressMinBytes || len(res.head) >= responseBufferBytes || res.StatusCode != http.StatusOK {
		return false
	}
	if _, local := localClaims(r); local || mayReturnCredential(r) {
		return false
	}
	mediaType, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";")
	return mediaType == "application/json" && res.Header.Get("Content-Encoding") == "" && res.Header.Get("Content-Disposition") == ""
}

// mayReturnCredential reports whether the response to r may contain a secret, which its compressed size could
// reveal (the BREACH attack). Only writes return new credentials. The reads that manage credentials are excluded
// too, so that a new field in their responses is safe.
func mayReturnCredential(r *http.Request) bool {
	resource, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, apiPrefix), "/")
	switch resource {
	case "account", "admin", "auth", "devices", "sessions":
		return true
	default:
		return r.Method != http.MethodGet
	}
}
