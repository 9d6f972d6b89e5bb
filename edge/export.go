package edge

import (
	"io"
	"net/http"
	"time"

	"parley/internal/problem"
	"parley/internal/slack/exporter"
	"parley/internal/wire/cellapi"
)

// exportsMax limits the exports that an edge compresses at a time.
const exportsMax = 2

// routeExport serves exports as ZIP files, for browsers. The edge assembles the file from requests
// that it can retry, so a download survives a gateway failure or a move.
func (e *Edge) routeExport(mux *http.ServeMux) {
	slots := make(chan struct{}, exportsMax)
	mux.HandleFunc("GET "+apiPrefix+"admin/exports/{export}/download", func(w http.ResponseWriter, r *http.Request) {
		if err := e.downloadExport(w, r, slots); err != nil {
			problem.Write(w, err)
		}
	})
}

// downloadExport returns an error only if it has sent nothing.
func (e *Edge) downloadExport(w http.ResponseWriter, r *http.Request, slots chan struct{}) error {
	if id := r.URL.Query().Get("session"); id != "" { // a link cannot set a header
		r.Header.Set(cellapi.HeaderSession, id)
	}
	t, err := e.newTransfer(w, r)
	if err != nil {
		return err
	}
	_ = t.control.SetReadDeadline(time.Time{}) // the server's deadline would cancel a long download
	c, err := e.localClient(t.claims)
	if err != nil {
		return err
	}
	defer c.Close()
	source, err := c.OpenExport(r.Context(), r.PathValue("export"))
	if err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	default:
		return &problem.Error{Kind: problem.Exhausted, Msg: "this edge is sending other exports; try again later, or use `parley export slack`", RetryAfter: time.Minute}
	}
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", `attachment; filename="parley-export-`+source.Export.StartedTS.Time().UTC().Format(time.DateOnly)+`.zip"`)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.Method == http.MethodHead {
		return nil
	}
	if _, err := exporter.Write(r.Context(), deadlineWriter{w, t}, source.Export, source, nil); err != nil {
		e.log.Warn("export ended early", "workspace", string(t.claims.Workspace), "err", err)
		panic(http.ErrAbortHandler) //nolint:forbidigo // the client must not mistake a truncated response for a complete one
	}
	return nil
}

// deadlineWriter gives each write of a transfer its own deadline, and leaves none set while the
// next data is fetched.
type deadlineWriter struct {
	out io.Writer
	t   *transfer
}

func (w deadlineWriter) Write(p []byte) (int, error) {
	w.t.extendWriteDeadline()
	defer func() { _ = w.t.control.SetWriteDeadline(time.Time{}) }() // fails only if the connection is closed
	return w.out.Write(p)
}
