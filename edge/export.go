package edge

import (
	"net/http"
	"time"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/slack/exporter"
	"parley/internal/wire/cellapi"
)

// newExportQueue limits the exports that an edge compresses at a time. A client can pause its download, so
// a workspace without an export starts one even if both slots are taken, up to eight in all.
func newExportQueue(m *metrics) fairQueue {
	return newFairQueue(m, "exports", admission.Config{What: "exports", Slots: 2, MinShare: 1})
}

// routeExport serves exports as ZIP files, for browsers. The edge assembles the file from requests
// that it can retry, so a download survives a gateway failure or a move.
func (e *Edge) routeExport(mux *http.ServeMux) {
	slots := newExportQueue(e.metrics)
	mux.HandleFunc("GET "+apiPrefix+"admin/exports/{export}/download", func(w http.ResponseWriter, r *http.Request) {
		if err := e.downloadExport(w, r, slots); err != nil {
			problem.Write(w, err)
		}
	})
}

// downloadExport returns an error only if it has sent nothing.
func (e *Edge) downloadExport(w http.ResponseWriter, r *http.Request, slots fairQueue) error {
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
	slot, err := slots.acquire(r.Context(), t.user(), 0)
	if err != nil {
		return &problem.Error{Kind: problem.Exhausted, Msg: "this edge is sending other exports; try again later, or use `parley export slack`", RetryAfter: time.Minute}
	}
	defer slot.Release()
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", `attachment; filename="parley-export-`+source.Export.StartedTS.Time().UTC().Format(time.DateOnly)+`.zip"`)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.Method == http.MethodHead {
		return nil
	}
	if _, err := exporter.Write(r.Context(), deadlineWriter{w, t.control}, source.Export, source, nil); err != nil {
		e.log.Warn("export ended early", "workspace", string(t.claims.Workspace), "err", err)
		panic(http.ErrAbortHandler) //nolint:forbidigo // the client must not mistake a truncated response for a complete one
	}
	return nil
}
