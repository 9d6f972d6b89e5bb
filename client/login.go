package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// PollTerminal returns a sign-in link once a user has confirmed the code that belongs to secret, and
// "" until then. It needs no token.
func (c *Client) PollTerminal(ctx context.Context, workspace, secret string) (string, error) {
	var out chat.TerminalResponse
	in := chat.TerminalRequest{Secret: secret}
	err := c.do(ctx, call{method: http.MethodPost, path: authPath(workspace, "/terminal"), body: in, idempotent: true}, &out)
	return out.Link, err
}

// ApproveTerminal lets the terminal that shows code sign in as the client's user.
func (c *Client) ApproveTerminal(ctx context.Context, code string) error {
	return c.do(ctx, call{method: http.MethodPut, path: "/api/v1/terminal_login", body: chat.TerminalApproval{Code: code}, idempotent: true}, nil)
}

// CreateSession redeems a sign-in link. It returns the session and a token that is valid for as long
// as the session is. device names the session in the user's session list.
func (c *Client) CreateSession(ctx context.Context, link, device string) (s chat.Session, token string, err error) {
	body, err := json.Marshal(chat.SessionRequest{Link: link, Device: device})
	if err != nil {
		return s, "", problem.Wrap(err, problem.Invalid, "cannot encode the request")
	}
	r := call{method: http.MethodPost, path: "/api/v1/sessions", key: rand.Text()}
	err = c.retry(ctx, true, func() (err error) {
		s, token, err = c.createSessionOnce(ctx, r, body)
		return err
	})
	return s, token, err
}

func (c *Client) createSessionOnce(ctx context.Context, r call, body []byte) (s chat.Session, token string, err error) {
	req, err := c.newRequest(ctx, r, bytes.NewReader(body))
	if err != nil {
		return s, "", err
	}
	res, err := c.send(c.http, req, true)
	if err != nil {
		return s, "", problem.Wrap(err, problem.Unknown, "no response from %s", c.base.Host)
	}
	defer func() { _ = res.Body.Close() }() // the response has already been read
	if res.StatusCode != http.StatusCreated {
		return s, "", decodeProblem(res)
	}
	if err := json.NewDecoder(io.LimitReader(res.Body, responseBytesMax)).Decode(&s); err != nil {
		return s, "", problem.Wrap(err, problem.Unknown, "cannot read the response from %s", c.base.Host)
	}
	for _, cookie := range res.Cookies() { // a proxy may add its own
		if strings.HasPrefix(cookie.Value, string(s.Workspace.ID)+"."+s.ID+".") {
			return s, "parley-key-" + cookie.Value, nil // the session cookie is also a session key
		}
	}
	return s, "", problem.New(problem.Internal, "%s sent no session cookie; check that no proxy removes Set-Cookie headers", c.base.Host)
}

// Sessions lists the sessions of the client's user.
func (c *Client) Sessions(ctx context.Context) ([]chat.Session, error) {
	var out chat.SessionsResponse
	err := c.get(ctx, "/api/v1/sessions", nil, &out)
	return out.Sessions, err
}

// EndSession signs one of the user's sessions out.
func (c *Client) EndSession(ctx context.Context, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: "/api/v1/sessions/" + url.PathEscape(id), idempotent: true}, nil)
}
