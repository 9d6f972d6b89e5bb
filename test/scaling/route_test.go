package scaling_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
)

const (
	// pageSize is the limit of every list that has one. The small workspace fills such a page.
	pageSize   = "10"
	retryDelay = 250 * time.Millisecond
	// anonymous is a caller without a token.
	anonymous = "anonymous"
	// guest is a member of the largest channel only. Its steps count only if guests may call the route.
	guest = "guest"
)

var errDenied = errors.New("denied")

// routeSpec is an operation of the OpenAPI document, which the router builds from the registered routes.
type routeSpec struct {
	method, path string

	OperationID string
	Parameters  []parameter
	RequestBody *struct{}
}

type parameter struct {
	Name, In string
	Required bool
	Schema   struct {
		Type any
		Enum []string
	}
}

func (s *site) readRoutes() map[string]routeSpec {
	text, err := s.send(http.MethodGet, "/api/v1/openapi.json", step{caller: "owner"})
	testutil.Must(s.t, err)
	var document struct {
		Paths map[string]map[string]routeSpec
	}
	testutil.Must(s.t, json.Unmarshal(text, &document))
	routes := map[string]routeSpec{}
	for path, methods := range document.Paths {
		for method, r := range methods {
			r.method, r.path = strings.ToUpper(method), path
			routes[r.OperationID] = r
		}
	}
	return routes
}

// route returns a step that calls a route with the token of a caller.
func route(id, caller string) step { return step{operation: id, caller: caller, run: runRoute} }

// scim returns a step that calls the SCIM API, which is not in the OpenAPI document.
func scim(method, path string) step {
	return step{operation: "SCIM " + method + " " + path, run: func(s *site, p step) ([]byte, error) {
		p.caller = "scim"
		return s.send(method, "/scim/v2"+path, p)
	}}
}

// connect returns a step that opens a WebSocket, and reads its hello.
func connect(caller string) step {
	return step{operation: "connect", caller: caller, run: func(s *site, _ step) ([]byte, error) {
		c := s.client(s.vars[caller+"_token"])
		defer c.Close()
		socket, err := c.Dial(s.t.Context(), false)
		if err != nil {
			return nil, err
		}
		hello, _, err := socket.Read()
		return hello, errors.Join(err, socket.Close())
	}}
}

func (s *site) client(token string) *client.Client {
	c, err := client.New(client.Config{URL: s.url, Token: token, Timeout: patience})
	testutil.Must(s.t, err)
	return c
}

// body sets the request's body.
func (p step) body(content string) step {
	p.content = content
	return p
}

// header adds a header to the request.
func (p step) header(name, value string) step {
	p.headers = append(slices.Clip(p.headers), name, value)
	return p
}

// params sets the request's query string.
func (p step) params(query string) step {
	p.query = query
	return p
}

func runRoute(s *site, p step) ([]byte, error) {
	r, ok := s.routes[p.operation]
	if !ok {
		return nil, fmt.Errorf("there is no route %s", p.operation)
	}
	if slices.ContainsFunc(r.Parameters, func(q parameter) bool { return q.Name == "limit" }) {
		p.query = strings.TrimPrefix(p.query+"&limit="+pageSize, "&")
	}
	if r.RequestBody != nil {
		p.content = cmp.Or(p.content, "{}")
	}
	return s.send(r.method, r.path+"?"+p.query, p)
}

// send returns the body of a successful response. It sets the placeholder {location} if the response has that header.
func (s *site) send(method, target string, p step) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, s.url+s.fill(p, target), strings.NewReader(s.fill(p, p.content)))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if p.caller != anonymous {
		req.Header.Set("Authorization", "Bearer "+s.vars[p.caller+"_token"])
	}
	for pair := range slices.Chunk(p.headers, 2) {
		req.Header.Set(pair[0], s.fill(p, pair[1]))
	}
	res, err := new(http.Client).Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	body, err := io.ReadAll(res.Body)
	if location := res.Header.Get("Location"); location != "" {
		s.vars["location"] = location
	}
	switch {
	case res.StatusCode == http.StatusTooManyRequests:
		return nil, problem.New(problem.Exhausted, "%s", body)
	case res.StatusCode == http.StatusForbidden:
		return nil, fmt.Errorf("%w: %s", errDenied, body)
	case res.StatusCode >= http.StatusMultipleChoices:
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, req.URL.RequestURI(), res.Status, body)
	}
	return body, err
}
