package api

import (
	"net/http"
	"strings"
	"time"

	"parley/internal/wire/cellapi"
)

const (
	// requestTimeout limits a request within the cell. It matches the edge's 10 s timeout.
	requestTimeout = 10 * time.Second
	// streamTimeout is only a backstop, because the client cancels a stream that makes no progress.
	streamTimeout = time.Hour
)

// timeoutOf returns the time limit of a request.
func timeoutOf(r *http.Request) time.Duration {
	switch path := r.URL.Path; {
	case strings.HasPrefix(path, cellapi.PathUploads):
		return cellapi.ChunkTimeout
	case strings.HasPrefix(path, "/api/v1/files/") && strings.HasSuffix(path, "/content"):
		return streamTimeout
	case strings.HasPrefix(path, cellapi.PathCopies+"/") && strings.HasSuffix(path, "/"+cellapi.CopyChanged):
		// A copy starts by listing all channels, which yields to users and cannot be resumed.
		return streamTimeout
	default:
		return requestTimeout
	}
}
