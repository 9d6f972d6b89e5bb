package api

import (
	"context"
	"net/http"
	"strings"

	"parley/cell/directory"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// guardedWriter looks at the workspace's row again before an answer begins. Who only reads, or moves
// a read mark, must not be answered by a cell that has lost the workspace meanwhile: what was
// read may not be true any more, and the mark may have come after the marks were copied. And
// who was refused since the workspace is moving is told where it is, once that is decided.
type guardedWriter struct {
	http.ResponseWriter

	a       *API
	ctx     context.Context //nolint:containedctx // the request's
	place   topology.Place
	epoch   topology.Epoch
	recheck bool

	wroteHeader bool
	replaced    bool // the client got another answer: what comes is dropped
}

// needsRecheck reports whether a request changes nothing that was not done if it is refused now.
func needsRecheck(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead || strings.HasSuffix(r.URL.Path, "/mark_read")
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
			g.Header().Del("Content-Length")
			problem.Write(g.ResponseWriter, err)
			return
		}
	}
	g.ResponseWriter.WriteHeader(status)
}

// stillServing reports whether the workspace is served as it was when the request came: if it was
// fenced in between, nobody else has taken anything.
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

// Unwrap gives http.ResponseController the writer beneath.
func (g *guardedWriter) Unwrap() http.ResponseWriter { return g.ResponseWriter }
