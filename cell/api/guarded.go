package api

import (
	"context"
	"net/http"
	"path"
	"strings"

	"parley/cell/directory"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// guardedWriter rechecks that this cell still owns the workspace before the response starts. A read
// or a read position update must not succeed if the workspace moved during the request: the data
// may be stale, or the update may have arrived after read positions were copied. If the request was
// rejected because of a move, guardedWriter waits for the outcome and adds the owning cell to the
// response headers.
type guardedWriter struct {
	http.ResponseWriter

	a       *API
	ctx     context.Context //nolint:containedctx // the writer lives for one request
	place   topology.Place
	epoch   topology.Epoch
	recheck bool

	wroteHeader bool
	replaced    bool // an error was sent instead, so further writes are discarded
}

// needsRecheck reports whether r is a read or an update of per-user state, which can safely be
// rejected after its handler has run.
func needsRecheck(r *http.Request) bool {
	switch path.Base(r.URL.Path) {
	case "mark_read", "mark_unread", "mark_all_read", "mute", "follow", "save", "preferences":
		return !strings.Contains(r.URL.Path, "/reactions/") // "mute" is also an emoji
	default:
		return r.Method == http.MethodGet || r.Method == http.MethodHead
	}
}

// WriteHeader implements http.ResponseWriter.
func (g *guardedWriter) WriteHeader(status int) {
	g.wroteHeader = true
	switch {
	case status == http.StatusMisdirectedRequest:
		if row, err := g.a.directory.Settled(g.ctx, g.place.Workspace); err == nil {
			g.a.setOwnerHeaders(g.Header(), row)
		}
	case g.recheck && status < http.StatusMultipleChoices && !failpoint.Mutant(failpoint.LookOnce):
		row, err := g.a.directory.Serving(g.ctx, g.place.Workspace)
		if err == nil && !g.stillServing(row) {
			row, err = g.a.directory.Settled(g.ctx, g.place.Workspace)
		}
		if err == nil && !g.stillServing(row) {
			g.a.setOwnerHeaders(g.Header(), row)
			err = errMoved()
		}
		if err != nil {
			g.replaced = true
			for _, name := range []string{"Content-Length", "Content-Range", "Content-Disposition", "Cache-Control", "ETag"} {
				g.Header().Del(name)
			}
			problem.Write(g.ResponseWriter, err)
			return
		}
	}
	g.ResponseWriter.WriteHeader(status)
}

// stillServing reports whether this cell still serves the workspace at the request's epoch and
// generation. If so, no other cell has accepted writes, even if the workspace was fenced in the
// meantime.
func (g *guardedWriter) stillServing(row directory.Workspace) bool {
	return row.Serves(g.epoch) && row.Place() == g.place
}

// Write implements http.ResponseWriter.
func (g *guardedWriter) Write(b []byte) (int, error) {
	if !g.wroteHeader {
		g.WriteHeader(http.StatusOK)
	}
	if g.replaced {
		return len(b), nil
	}
	return g.ResponseWriter.Write(b)
}

// Unwrap returns the underlying writer for http.ResponseController.
func (g *guardedWriter) Unwrap() http.ResponseWriter { return g.ResponseWriter }
