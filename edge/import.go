package edge

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"parley/client"
	"parley/internal/problem"
)

// Importer imports an uploaded Slack or Mattermost export through the chat API.
type Importer interface {
	// Import runs the JSON request as the user of c, until it is finished or ctx is done. It reports
	// progress and the result through send. It returns an error only if it has sent nothing.
	Import(ctx context.Context, c *client.Client, request []byte, send func(event any) error) error
}

// routeImport runs imports for browsers, and streams their events as lines of JSON. An import keeps no
// state on the edge, so the client resumes one by repeating its request at any edge.
func (e *Edge) routeImport(mux *http.ServeMux) {
	if e.importer == nil {
		return
	}
	mux.HandleFunc("POST "+apiPrefix+"admin/imports/slack", func(w http.ResponseWriter, r *http.Request) {
		if err := e.runImport(w, r); err != nil {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // newTransfer has removed it
			problem.Write(w, err)
		}
	})
}

func (e *Edge) runImport(w http.ResponseWriter, r *http.Request) error {
	t, err := e.newTransfer(w, r)
	if err != nil {
		return err
	}
	request, err := readBody(w, r)
	if err != nil {
		return err
	}
	_ = t.control.SetReadDeadline(time.Time{}) // the server's deadline would cancel a long import
	c, err := e.localClient(t.claims)
	if err != nil {
		return err
	}
	defer c.Close()
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back the progress
	return e.importer.Import(r.Context(), c, request, func(event any) error {
		t.extendWriteDeadline()
		if err := json.NewEncoder(w).Encode(event); err != nil {
			return err
		}
		return t.control.Flush()
	})
}
