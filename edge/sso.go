package edge

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// routeSSO adds the routes for which the cell waits for an identity provider, and which therefore
// need a longer timeout per attempt than other idempotent requests.
func (e *Edge) routeSSO(mux *http.ServeMux) {
	mux.HandleFunc("POST "+chat.AuthPrefix+"/{workspace}/sso/finish", e.finishSSO)
	mux.HandleFunc("PUT "+apiPrefix+"admin/sso", func(w http.ResponseWriter, r *http.Request) {
		if err := e.putSSO(w, r); err != nil {
			problem.Write(w, err)
		}
	})
}

// finishSSO has the cell exchange an authorization code and then sign its user in. It retries each
// step separately, so a move or a gateway failure after the exchange does not need the code again.
func (e *Edge) finishSSO(w http.ResponseWriter, r *http.Request) {
	e.serveLink(w, r, http.StatusOK, func() (any, error) {
		if err := e.checkOrigin(r); err != nil {
			return nil, err
		}
		body, err := readBody(w, r)
		if err != nil {
			return nil, err
		}
		var in chat.SSOFinishRequest
		if err := json.Unmarshal(body, &in); err != nil {
			return nil, problem.Wrap(err, problem.Invalid, `the body must be JSON like {"flow":"…","callback":"…"}`)
		}
		ws, err := e.resolveWorkspace(r)
		if err != nil {
			return nil, err
		}
		claims, err := e.exchangeCode(r.Context(), ws, body)
		if err != nil {
			return nil, err
		}
		return callCell[chat.LinkResponse](r.Context(), e, ws, cellapi.PathSSOSignIn, cellapi.SSOSignIn{Claims: claims, Invitation: in.Invitation, LinkToken: in.LinkToken, Address: e.clientIP(r)})
	})
}

func (e *Edge) exchangeCode(ctx context.Context, ws topology.WorkspaceID, body []byte) (claims cellapi.SSOClaims, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	header := http.Header{}
	header.Set(cellapi.HeaderWorkspace, string(ws))
	res, err := e.cells.send(ctx, cellRequest{
		workspace: ws, method: http.MethodPost, uri: cellapi.PathSSOExchange, header: header, body: body, idempotent: true, timeout: requestTimeout,
	})
	if err != nil {
		return claims, err
	}
	defer func() { _ = res.Body.Close() }() // the response is already buffered
	if res.StatusCode != http.StatusOK {
		return claims, res.problem()
	}
	if err := json.Unmarshal(res.head, &claims); err != nil {
		return claims, problem.Wrap(err, problem.Internal, "cannot decode the cell's response")
	}
	return claims, nil
}

// putSSO forwards new settings, which the cell checks with the provider.
func (e *Edge) putSSO(w http.ResponseWriter, r *http.Request) error {
	c, err := e.authenticate(r)
	if err != nil {
		return err
	}
	if err := e.credentialLimiter.consume(userKey{c.Workspace, c.User}, time.Now()); err != nil {
		return err
	}
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	header := identityHeaders(c)
	header.Set(cellapi.HeaderAddress, e.clientIP(r))
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	res, err := e.cells.send(ctx, cellRequest{
		workspace: c.Workspace, user: c.User, method: r.Method, uri: r.URL.RequestURI(), header: header, body: body, idempotent: true, timeout: requestTimeout,
	})
	if err == nil {
		relayResponse(w, res)
	}
	return err
}
