package api

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/pass"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/ids"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Lifetimes of console credentials. A stolen session cookie expires by the next day. A key only has
// to last until the page renews it.
const (
	defaultLinkTTL = 10 * time.Minute
	maxLinkTTL     = 24 * time.Hour
	sessionTTL     = 8 * time.Hour
	consoleKeyTTL  = 10 * time.Minute
)

const (
	// HeaderConsole must accompany every cookie-authenticated request. It prevents CSRF: another
	// site can make the browser send the cookie, but not this header.
	HeaderConsole = "Parley-Console"
	cookieName    = "parley_console"
)

// Audit actions of the console. Their records make each link single-use, and end its session. They are Note entries, which
// every release applies alike.
const (
	actionLinkCreated = "console.link"
	actionLinkUsed    = "console.sign_in"
	actionSignedOut   = "console.sign_out"
)

// consoleAPI implements browser sign-in for the console.
type consoleAPI struct {
	*Server
	signIns sync.Mutex // serializes sign-ins so that a link cannot be used twice
}

// verifyPass verifies a console credential and returns the operator token that grants its
// permissions.
func (a *Server) verifyPass(secret string, use pass.Use) (p pass.Pass, t state.OperatorToken, err error) {
	now := a.n.Deps.Now()
	known := false
	a.n.FSM.Read(func(s *state.State) {
		p, err = pass.Read(secret, use, now, func(kid string) []byte { return s.Keys[kid].Seed })
		t, known = s.Tokens[p.Token]
	})
	if err != nil {
		return p, t, err
	}
	if !known || t.Ended(now.UnixMicro()) {
		return p, t, problem.New(problem.Unauthentic, "the operator token of this %s was revoked or has expired", use)
	}
	return p, t, nil
}

// signPass binds a console credential to token t and signs it. The credential expires no later than
// t.
func (a *Server) signPass(p pass.Pass, t state.OperatorToken) (string, pass.Pass, error) {
	p.Token = t.ID
	if t.Ends != 0 {
		p.Ends = min(p.Ends, t.Ends)
	}
	var key state.SigningKey
	ok := false
	a.n.FSM.Read(func(s *state.State) { key, ok = s.Key(a.n.Deps.Now().UnixMicro()) })
	if !ok {
		return "", p, problem.New(problem.Unavailable, "no signing key is currently valid; check the clocks of the control nodes")
	}
	p.KID = key.KID
	secret, err := pass.Sign(p, key.Seed)
	return secret, p, err
}

// CreateConsoleLink implements ControlService.
func (a *Server) CreateConsoleLink(
	ctx context.Context, r *controlv1.CreateConsoleLinkRequest,
) (*controlv1.CreateConsoleLinkResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	ttl := r.GetTtlSeconds()
	if ttl < 0 || ttl > int64(maxLinkTTL/time.Second) {
		return nil, problem.Field("ttl_seconds", "must be 1 to %d", int64(maxLinkTTL/time.Second))
	}
	lifetime := time.Duration(ttl) * time.Second
	if ttl == 0 {
		lifetime = defaultLinkTTL
	}
	who := callerOf(ctx)
	var t state.OperatorToken
	a.n.FSM.Read(func(s *state.State) { t = s.Tokens[who.Token] })
	audit, index, err := a.n.Propose(state.Note, who, state.NoteBody{Action: actionLinkCreated, Object: t.ID})
	if err != nil {
		return nil, err
	}
	secret, p, err := a.signPass(pass.Pass{Use: pass.Link, ID: audit, Ends: a.n.Deps.Now().Add(lifetime).UnixMicro()}, t)
	if err != nil {
		return nil, err
	}
	return &controlv1.CreateConsoleLinkResponse{
		Secret: secret, ExpiresUs: p.Ends, Done: &controlv1.Done{AuditId: audit, Index: index},
	}, nil
}

// lastLinkAction returns the latest audit action of a sign-in link and its session. It returns "" if the log has no record of them
// since the last reconciliation began, because a restore or a recovery may have lost a sign-out.
func (a *Server) lastLinkAction(link string) (action string) {
	a.n.FSM.Read(func(s *state.State) {
		for _, e := range slices.Backward(s.Audits) {
			if e.ID != link && (e.Object != link || e.Action != actionLinkUsed && e.Action != actionSignedOut) {
				continue
			}
			if s.Restore == nil || e.At >= s.Restore.Started {
				action = e.Action
			}
			return
		}
	})
	return action
}

func (c *consoleAPI) verifyLink(secret string) (p pass.Pass, t state.OperatorToken, err error) {
	if err := c.n.Linearizable(); err != nil {
		return p, t, err
	}
	if p, t, err = c.verifyPass(secret, pass.Link); err != nil {
		return p, t, err
	}
	if c.lastLinkAction(p.ID) != actionLinkCreated {
		err = problem.New(problem.Unauthentic, "this link has already been used; run parley console to create a new one")
	}
	return p, t, err
}

// LookAtLink previews a sign-in link without consuming it.
func (c *consoleAPI) LookAtLink(_ context.Context, r *controlv1.LookAtLinkRequest) (*controlv1.LookAtLinkResponse, error) {
	p, t, err := c.verifyLink(r.GetSecret())
	if err != nil {
		return nil, err
	}
	return &controlv1.LookAtLinkResponse{Operator: operatorProto(t), ExpiresUs: p.Ends}, nil
}

func operatorProto(t state.OperatorToken) *controlv1.Operator {
	return &controlv1.Operator{Name: t.Name, Scopes: tokenProto(t).GetScopes()}
}

// SignIn consumes a sign-in link and sets the session cookie.
func (c *consoleAPI) SignIn(ctx context.Context, r *controlv1.SignInRequest) (*controlv1.SignInResponse, error) {
	c.signIns.Lock()
	defer c.signIns.Unlock()
	link, t, err := c.verifyLink(r.GetSecret())
	if err != nil {
		return nil, err
	}
	secret, p, err := c.signPass(pass.Pass{Use: pass.Session, ID: link.ID, Ends: c.n.Deps.Now().Add(sessionTTL).UnixMicro()}, t)
	if err != nil {
		return nil, err
	}
	// The new cookie replaces any other, whose session the browser could then no longer end.
	if err := c.endSession(ctx, ids.New(ids.Audit)); err != nil && !problem.Is(err, problem.Unauthentic) {
		return nil, err
	}
	who := node.CallerInfo{Actor: t.Name, From: clientAddrOf(ctx), Request: requestID(ctx)}
	if _, _, err := c.n.Propose(state.Note, who, state.NoteBody{Action: actionLinkUsed, Object: link.ID}); err != nil {
		return nil, err
	}
	setResponseHeader(ctx, "Set-Cookie", cookie(secret, time.UnixMicro(p.Ends).Sub(c.n.Deps.Now())))
	return &controlv1.SignInResponse{Operator: operatorProto(t), ExpiresUs: p.Ends}, nil
}

func cookie(value string, ttl time.Duration) string {
	k := http.Cookie{Name: cookieName, Value: value, Path: "/", MaxAge: int(ttl.Seconds()), Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode} //nolint:gosec // Secure, HttpOnly and SameSite are all set
	if ttl <= 0 {
		k.MaxAge = -1
	}
	return k.String()
}

// GetSession returns the current console session.
func (c *consoleAPI) GetSession(ctx context.Context, _ *controlv1.GetSessionRequest) (*controlv1.GetSessionResponse, error) {
	p, t, err := c.sessionOf(requestHeader(ctx))
	if err != nil {
		return nil, err
	}
	return &controlv1.GetSessionResponse{Operator: operatorProto(t), ExpiresUs: p.Ends}, nil
}

// CreateKey issues a short-lived bearer credential for the current session.
func (c *consoleAPI) CreateKey(ctx context.Context, _ *controlv1.CreateKeyRequest) (*controlv1.CreateKeyResponse, error) {
	s, t, err := c.sessionOf(requestHeader(ctx))
	if err != nil {
		return nil, err
	}
	until := cmp.Or(s.Until, s.Ends) // a key can renew itself until its session expires
	secret, p, err := c.signPass(pass.Pass{Use: pass.Key, ID: s.ID, Ends: min(until, c.n.Deps.Now().Add(consoleKeyTTL).UnixMicro()), Until: until}, t)
	if err != nil {
		return nil, err
	}
	return &controlv1.CreateKeyResponse{Key: secret, ExpiresUs: p.Ends}, nil
}

// SignOut ends the request's session on every node, and clears the session cookie.
func (c *consoleAPI) SignOut(ctx context.Context, _ *controlv1.SignOutRequest) (*controlv1.SignOutResponse, error) {
	h := requestHeader(ctx)
	if h.Get(HeaderConsole) == "" {
		return nil, errMissingConsoleHeader()
	}
	// An invalid cookie has no session to end. A key is different, because it expires long before its session.
	err := c.endSession(ctx, requestID(ctx))
	if err != nil && (!problem.Is(err, problem.Unauthentic) || h.Get("Authorization") != "") {
		return nil, err
	}
	setResponseHeader(ctx, "Set-Cookie", cookie("", 0))
	return &controlv1.SignOutResponse{}, nil
}

// endSession records the sign-out of the request's session under the given audit ID, unless it is recorded already.
func (c *consoleAPI) endSession(ctx context.Context, audit string) error {
	p, t, err := c.sessionOf(requestHeader(ctx))
	if errors.Is(err, errSignedOut) {
		return nil
	}
	if err != nil {
		return err
	}
	who := node.CallerInfo{Actor: t.Name, From: clientAddrOf(ctx), Request: audit}
	_, _, err = c.n.Propose(state.Note, who, state.NoteBody{Action: actionSignedOut, Object: p.ID})
	return err
}

var errSignedOut = errors.New("the operator has signed out")

func errMissingConsoleHeader() error {
	return problem.New(problem.Unauthentic, "the %s header is required with cookie authentication", HeaderConsole)
}

// sessionOf returns the session for the request's cookie or key. Any node can accept a credential, or reject it after a sign-out.
// Any other rejection requires a linearizable read: a node that has just started has no tokens until a leader is elected.
func (a *Server) sessionOf(h http.Header) (p pass.Pass, t state.OperatorToken, err error) {
	secret, use, err := passFromHeader(h)
	if err != nil {
		return p, t, err
	}
	if p, t, err = a.verifySession(secret, use); err == nil || errors.Is(err, errSignedOut) {
		return p, t, err
	}
	if err := a.n.Linearizable(); err != nil {
		return p, t, err
	}
	return a.verifySession(secret, use)
}

// verifySession verifies a session's cookie or key, and that the session has not ended.
func (a *Server) verifySession(secret string, use pass.Use) (p pass.Pass, t state.OperatorToken, err error) {
	if p, t, err = a.verifyPass(secret, use); err != nil {
		return p, t, err
	}
	const ended = "this session has ended; run parley console to create a new link"
	switch a.lastLinkAction(p.ID) {
	case actionLinkUsed, actionLinkCreated: // a follower may not have applied the sign-in yet
		return p, t, nil
	case actionSignedOut:
		return p, t, problem.Wrap(errSignedOut, problem.Unauthentic, ended)
	default:
		return p, t, problem.New(problem.Unauthentic, ended)
	}
}

// passFromHeader extracts the console credential from the request headers.
func passFromHeader(h http.Header) (secret string, use pass.Use, err error) {
	if key, ok := strings.CutPrefix(h.Get("Authorization"), "Bearer "); ok {
		return key, pass.Key, nil
	}
	c, err := (&http.Request{Header: h}).Cookie(cookieName)
	if err != nil {
		return "", "", problem.New(problem.Unauthentic, "not signed in; run parley console to create a sign-in link")
	}
	if h.Get(HeaderConsole) == "" {
		return "", "", errMissingConsoleHeader()
	}
	return c.Value, pass.Session, nil
}

type clientAddrKey struct{}

// clientAddrOf returns the address that withClientAddr stored for an unauthenticated RPC.
func clientAddrOf(ctx context.Context) string {
	addr, _ := ctx.Value(clientAddrKey{}).(string)
	return addr
}

func withClientAddr(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), clientAddrKey{}, clientAddr(r))))
	})
}

// isNodeOrigin reports whether origin belongs to a control node. The machines of `parley serve` serve the
// console on a loopback port, which an SSH tunnel may map to any other, so they accept all of those.
func (a *Server) isNodeOrigin(origin string) bool {
	if u, err := url.Parse(origin); err == nil && a.n.Config.Machine != nil &&
		(u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()) {
		return true
	}
	if a.n.Config.PlainHTTP {
		origin = strings.Replace(origin, "http://", "https://", 1)
	}
	return origin != "" && slices.ContainsFunc(a.n.APIURLs(), func(url string) bool { return strings.TrimSuffix(url, "/") == origin })
}

// withCORS allows requests from console pages served by other control nodes, so that a page can
// fail over to this node. Such requests authenticate with a key, never with a cookie.
func (a *Server) withCORS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if !a.isNodeOrigin(origin) {
			next.ServeHTTP(w, r)
			return
		}
		h := w.Header()
		h.Add("Vary", "Origin")
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Expose-Headers", operator.HeaderKind+", "+operator.HeaderField)
		if r.Method != http.MethodOptions {
			next.ServeHTTP(w, r)
			return
		}
		h.Set("Access-Control-Allow-Methods", http.MethodPost)
		h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, Connect-Protocol-Version, "+HeaderConsole+", "+HeaderConsistency)
		h.Set("Access-Control-Max-Age", "600")
		w.WriteHeader(http.StatusNoContent)
	})
}
