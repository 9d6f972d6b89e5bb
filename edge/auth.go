package edge

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"time"

	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// routeAuth serves the sign-in routes, which need no credential.
func (e *Edge) routeAuth(mux *http.ServeMux) {
	for _, pattern := range []string{"", "/{workspace}", "/{workspace}/{operation...}"} {
		mux.HandleFunc(chat.AuthPrefix+pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := e.forwardAuth(w, r); err != nil {
				problem.Write(w, err)
			}
		})
	}
}

// forwardAuth sends a request to the cell of the workspace in its path, with the client's address and
// without an identity. The cell enforces the limits per account. The edge applies those of admitLookup, as
// it does for sign-in links.
func (e *Edge) forwardAuth(w http.ResponseWriter, r *http.Request) error {
	if err := e.checkOrigin(r); err != nil {
		return err
	}
	operation := r.PathValue("operation")
	switch {
	case strings.Trim(operation, "abcdefghijklmnopqrstuvwxyz_/") != "" || strings.Contains("/"+operation, "//"):
		return problem.New(problem.NotFound, "no such path: %.200s", r.URL.Path)
	case operation != "":
		operation = "/" + operation
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		methodNotAllowed(http.MethodGet)(w, r)
		return nil
	}
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	ws, err := e.resolveWorkspace(r)
	if err != nil {
		return err
	}
	client, id := e.clientIP(r), rand.Text()
	header := http.Header{}
	header.Set(cellapi.HeaderWorkspace, string(ws))
	header.Set(cellapi.HeaderAddress, client)
	header.Set(cellapi.HeaderRequestID, id)
	w.Header().Set(cellapi.HeaderRequestID, id)
	uri := url.URL{Path: chat.AuthPrefix + "/" + string(ws) + operation, RawQuery: r.URL.RawQuery}
	res, err := e.sendInTurn(r.Context(), anonymous, cellRequest{
		workspace: ws, method: r.Method, uri: uri.RequestURI(), header: header, body: body, idempotent: r.Method == http.MethodGet,
		user: topology.UserID(id), // spreads password hashing over the gateways
	})
	if err != nil {
		return err
	}
	if res.StatusCode >= http.StatusBadRequest && res.StatusCode < http.StatusInternalServerError {
		e.countFailure(r)
	}
	relayResponse(w, res)
	return nil
}

// countFailure counts a failed request against the client's address, so that admitLookup slows it down.
func (e *Edge) countFailure(r *http.Request) {
	_ = e.authLimiter.consume(e.clientIP(r), time.Now()) // the request keeps its own error
}

// resolveWorkspace returns the workspace whose slug or ID is the request's path value "workspace", or the
// only workspace if that is empty. It waits until the edge may query a cell for this client.
func (e *Edge) resolveWorkspace(r *http.Request) (topology.WorkspaceID, error) {
	name := strings.TrimSpace(r.PathValue("workspace"))
	ws, slug := topology.WorkspaceID(name), strings.ToLower(name)
	_, known := e.routes.Route(ws)
	if known || ids.Valid(ids.Workspace, name) && !e.routes.Connected() {
		return ws, e.admitLookup(r, ws)
	}
	if ws, fresh := e.slugs.get(slug); fresh && !e.routes.deleted(ws) {
		return ws, e.admitLookup(r, ws)
	}
	if err := e.admitLookup(r, ""); err != nil {
		return "", err
	}
	ws, err := e.resolveSlug(r.Context(), slug)
	if problem.Is(err, problem.NotFound) {
		e.countFailure(r)
	}
	return ws, err
}
