package edge

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/regions"
)

const (
	// signInCacheTTL is how long an edge goes by what a cell has said of a sign-in. That it has ended meanwhile
	// the cell says itself: to each request, and in the hello of each socket.
	signInCacheTTL = 5 * time.Minute
	// signInStaleTTL is the same while the cell can't be asked. It is below directory.EndedFor, for which the
	// cell knows what has ended.
	signInStaleTTL = time.Hour
	// signInCacheSize bounds the sign-ins that are remembered, some 30 MB; who has not come for long is asked for again.
	signInCacheSize = 50_000
	// cookiesMax bounds the sign-ins of one browser that are looked at.
	cookiesMax = 100
	// cookieTTL is the longest that browsers allow: when a sign-in ends, its cell decides.
	cookieTTL = 400 * 24 * time.Hour
)

// signInCache are the sign-ins that an edge has heard of, by what was shown for them.
type signInCache struct {
	mu         sync.Mutex
	young, old map[[sha256.Size]byte]cachedSignIn
}

type cachedSignIn struct {
	cellapi.SignIn

	fetchedAt time.Time
}

func credentialKey(c cellapi.Credential) [sha256.Size]byte { return sha256.Sum256([]byte(c.String())) }

// get gives what is known of a credential that still counts.
func (s *signInCache) get(c cellapi.Credential, now time.Time) (cachedSignIn, bool) {
	k := credentialKey(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	entry, ok := s.young[k]
	if !ok {
		if entry, ok = s.old[k]; ok {
			s.putLocked(k, entry)
		}
	}
	return entry, ok && now.Before(entry.Until.Time()) && now.Sub(entry.fetchedAt) < signInStaleTTL
}

func (s *signInCache) put(c cellapi.Credential, signIn cellapi.SignIn, fetchedAt time.Time) {
	signIn.Secret = ""
	s.mu.Lock()
	defer s.mu.Unlock()
	s.putLocked(credentialKey(c), cachedSignIn{signIn, fetchedAt})
}

// putLocked has the caller hold mu.
func (s *signInCache) putLocked(k [sha256.Size]byte, entry cachedSignIn) {
	if s.young == nil || len(s.young) >= signInCacheSize/2 {
		s.young, s.old = map[[sha256.Size]byte]cachedSignIn{}, s.young
	}
	s.young[k] = entry
}

func (s *signInCache) evict(c cellapi.Credential) {
	k := credentialKey(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.young, k)
	delete(s.old, k)
}

// lookupSignIn is the sign-in for which a request shows a credential.
func (e *Edge) lookupSignIn(r *http.Request, c cellapi.Credential) (cellapi.SignIn, error) {
	now := time.Now()
	cached, ok := e.signIns.get(c, now)
	if ok && now.Sub(cached.fetchedAt) < signInCacheTTL {
		return cached.SignIn, nil
	}
	if err := e.authLimiter.check(e.clientIP(r), now); err != nil {
		return cellapi.SignIn{}, err
	}
	signIn, err := callCell[cellapi.SignIn](r.Context(), e, c.Workspace, cellapi.PathSignInBy, c)
	e.metrics.signIns.WithLabelValues(outcome(err)).Inc()
	switch {
	case err == nil:
		e.signIns.put(c, signIn, now)
		return signIn, nil
	case problem.Is(err, problem.Unauthentic), problem.Is(err, problem.Denied):
		e.signIns.evict(c)
		return cellapi.SignIn{}, err
	case ok: // the cell can't be asked: whoever was in goes on
		return cached.SignIn, nil
	default:
		return cellapi.SignIn{}, err
	}
}

func outcome(err error) string {
	if err == nil {
		return "good"
	}
	return string(problem.KindOf(err))
}

// callCell asks a workspace's cell in nobody's name.
func callCell[T any](ctx context.Context, e *Edge, ws topology.WorkspaceID, path string, in any) (out T, err error) {
	if _, ok := e.routes.Route(ws); !ok && e.routes.Connected() {
		return out, errNoWorkspace()
	}
	body, err := json.Marshal(in)
	if err != nil {
		return out, problem.Wrap(err, problem.Internal, "the question can't be encoded")
	}
	header := http.Header{}
	header.Set(cellapi.HeaderWorkspace, string(ws))
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// Each of these questions may be asked twice.
	res, err := e.cells.send(ctx, cellRequest{workspace: ws, method: http.MethodPost, uri: path, header: header, body: body, idempotent: true})
	if err != nil {
		return out, err
	}
	defer func() { _ = res.Body.Close() }() // read as far as it counts
	if res.StatusCode != http.StatusOK {
		var d problem.Document
		if err := json.Unmarshal(res.head, &d); err != nil || d.Kind == "" {
			return out, problem.New(problem.KindForStatus(res.StatusCode), "the workspace's cell answered %d", res.StatusCode)
		}
		return out, &problem.Error{Kind: d.Kind, Msg: d.Detail, Field: d.Field}
	}
	if err := json.Unmarshal(res.head, &out); err != nil {
		return out, problem.Wrap(err, problem.Internal, "the cell's answer can't be read")
	}
	return out, nil
}

// errNoWorkspace is what a link or a cookie gets from another Parley on the same host.
func errNoWorkspace() error {
	return problem.New(problem.Unauthentic, "no workspace is known by this link or session")
}

// claimsOf is what a sign-in allows, as a token would say it.
func claimsOf(signIn cellapi.SignIn, expires time.Time) token.Claims {
	s := signIn.Session
	c := token.Claims{
		User: s.User.ID, Workspace: s.Workspace.ID, Role: token.RoleMember, Issued: s.CreatedTS.Time(), Expires: expires, ID: s.ID, Plain: true,
	}
	if s.User.Admin {
		c.Role = token.RoleAdmin
	}
	return c
}

// sessionCredential is the credential of a browser's request: a key as bearer, or the cookie of the session that a header
// names. Only pages of ours can set that header, so that nobody else's can have a browser do anything.
func (e *Edge) sessionCredential(r *http.Request) (c cellapi.Credential, present bool, err error) {
	if raw := bearer(r); raw != "" {
		c, ok := cellapi.ReadKey(raw)
		if !ok && cellapi.IsKey(raw) {
			err = problem.New(problem.Unauthentic, "the key is malformed")
		}
		return c, ok || err != nil, err
	}
	id := r.Header.Get(cellapi.HeaderSession)
	if id == "" {
		return c, false, nil
	}
	c, err = e.cookieCredential(r, id)
	return c, true, err
}

// cookieCredential is the credential of a session whose cookie came along.
func (e *Edge) cookieCredential(r *http.Request, session string) (cellapi.Credential, error) {
	if err := e.checkOrigin(r); err != nil {
		return cellapi.Credential{}, err
	}
	for _, c := range credentials(r) {
		if c.Session == session {
			return c, nil
		}
	}
	return cellapi.Credential{}, problem.New(problem.Unauthentic, "no cookie of session %.40q came along; sign in again", session)
}

// checkOrigin refuses pages of others. A browser names where a page is from, whatever that page wants.
func (e *Edge) checkOrigin(r *http.Request) error {
	if o := r.Header.Get("Origin"); o != "" && !e.originAllowed(o, r) {
		return problem.New(problem.Denied, "pages of %q may not use sessions here; the operator can allow the origin", o)
	}
	return nil
}

const cookiePrefix = "parley-"

// isHTTPS reports whether clients reach the edge by https, maybe by way of a load balancer.
func (e *Edge) isHTTPS(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(e.cfg.PublicURL, "https://")
}

// newCookie is the cookie of one person of one workspace: others of the same browser stay beside it.
func (e *Edge) newCookie(r *http.Request, ws topology.WorkspaceID, u topology.UserID) *http.Cookie {
	sum := sha256.Sum256([]byte(string(ws) + "." + string(u)))
	c := &http.Cookie{Name: cookiePrefix + hex.EncodeToString(sum[:8]), Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: e.isHTTPS(r)} //nolint:gosec // Secure wherever there is TLS
	if c.Secure {
		c.Name = "__Host-" + c.Name // browsers take it from this very host alone
	}
	return c
}

// credentials are those of the cookies that came along.
func credentials(r *http.Request) (out []cellapi.Credential) {
	for _, k := range r.Cookies() {
		if !strings.HasPrefix(strings.TrimPrefix(k.Name, "__Host-"), cookiePrefix) {
			continue
		}
		if c, ok := cellapi.ReadCredential(k.Value); ok && len(out) < cookiesMax {
			out = append(out, c)
		}
	}
	return out
}

// readLink reads a body that has a link.
func readLink(w http.ResponseWriter, r *http.Request, dst any, link *string) (ws topology.WorkspaceID, secret string, err error) {
	body, err := readBody(w, r)
	if err != nil {
		return "", "", err
	}
	if err := json.Unmarshal(body, dst); err != nil {
		return "", "", problem.Wrap(err, problem.Invalid, `the body must be JSON like {"link":"…"}`)
	}
	ws, secret, ok := cellapi.ReadLink(*link)
	if !ok {
		return "", "", problem.Field("link", "is none: take all of it, with what is behind #in=")
	}
	return ws, secret, nil
}

// serveRateLimited writes what a handler says. Whoever guesses links is slowed down as with tokens.
func (e *Edge) serveRateLimited(w http.ResponseWriter, r *http.Request, status int, do func() (any, error)) {
	err := e.authLimiter.consume(e.clientIP(r), time.Now())
	var v any
	if err == nil {
		v, err = do()
	}
	if err != nil {
		problem.Write(w, err)
		return
	}
	writeJSON(w, status, v)
}

func (e *Edge) previewLink(w http.ResponseWriter, r *http.Request) {
	e.serveRateLimited(w, r, http.StatusOK, func() (any, error) {
		var in chat.LinkLookRequest
		ws, secret, err := readLink(w, r, &in, &in.Link)
		if err != nil {
			return nil, err
		}
		return callCell[chat.LinkLook](r.Context(), e, ws, cellapi.PathLinkLook, cellapi.LinkSecret{Secret: secret})
	})
}

// createSession uses a link up for a cookie. A page of somebody else must not sign people in as whom it likes.
func (e *Edge) createSession(w http.ResponseWriter, r *http.Request) {
	e.serveRateLimited(w, r, http.StatusCreated, func() (any, error) {
		if err := e.checkOrigin(r); err != nil {
			return nil, err
		}
		var in chat.SessionRequest
		ws, secret, err := readLink(w, r, &in, &in.Link)
		if err != nil {
			return nil, err
		}
		key := r.Header.Get(headerIdempotencyKey)
		if key == "" {
			key = rand.Text()
		}
		signIn, err := callCell[cellapi.SignIn](r.Context(), e, ws, cellapi.PathSignIn, cellapi.SignInOrder{Link: secret, Key: key, Device: in.Device})
		if err != nil {
			return nil, err
		}
		c := cellapi.Credential{Workspace: ws, Session: signIn.Session.ID, Secret: signIn.Secret}
		cookie := e.newCookie(r, ws, signIn.Session.User.ID) //nolint:gosec // as there
		if previous, err := r.Cookie(cookie.Name); err == nil {
			e.revokeReplaced(r, previous.Value, c)
		}
		cookie.Value, cookie.MaxAge = c.String(), int(cookieTTL.Seconds())
		http.SetCookie(w, cookie)
		e.signIns.put(c, signIn, time.Now())
		signIn.Session.Here = true
		return signIn.Session, nil
	})
}

// revokeReplaced ends the session whose cookie gives way to another one of the same person. If that can't be
// done now, it ends by its time, or in the list of sessions.
func (e *Edge) revokeReplaced(r *http.Request, oldCookie string, replacement cellapi.Credential) {
	old, ok := cellapi.ReadCredential(oldCookie)
	if !ok || old.Session == replacement.Session {
		return
	}
	signIn, err := e.lookupSignIn(r, old)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	res, err := e.cells.send(ctx, cellRequest{
		workspace: old.Workspace, user: signIn.Session.User.ID, method: http.MethodDelete, uri: apiPrefix + "sessions/" + old.Session,
		header: identityHeaders(claimsOf(signIn, signIn.Until.Time())), idempotent: true,
	})
	e.signIns.evict(old)
	if err == nil {
		_ = res.Body.Close() // as it is said above
	}
}

// listSessions lists those whose cookies came along; with ?all=1, or for a bearer, the person's cell answers.
func (e *Edge) listSessions(w http.ResponseWriter, r *http.Request) {
	if bearer(r) != "" || r.URL.Query().Has("all") {
		e.proxy(w, r)
		return
	}
	if err := e.checkOrigin(r); err != nil {
		problem.Write(w, err)
		return
	}
	cs := credentials(r)
	found := make([]*chat.Session, len(cs))
	invalid := make([]bool, len(cs))
	var g errgroup.Group
	g.SetLimit(8)
	for i, c := range cs {
		g.Go(func() error {
			if route, ok := e.routes.Route(c.Workspace); !ok && e.routes.Connected() {
				return nil // of another Parley on this host
			} else if ok && route.Cell == regions.Nowhere {
				invalid[i] = true
				return nil
			}
			signIn, err := e.lookupSignIn(r, c)
			switch {
			case err == nil:
				found[i] = &signIn.Session
			case problem.Is(err, problem.Unauthentic):
				invalid[i] = true
			default: // not known now: who takes it for signed out would have people sign in again
				found[i] = &chat.Session{ID: c.Session, Workspace: chat.SessionWorkspace{ID: c.Workspace}, Away: true}
			}
			return nil
		})
	}
	_ = g.Wait() // none fails
	out := chat.SessionsResponse{Sessions: []chat.Session{}}
	for i, s := range found {
		if invalid[i] {
			dropCookie(w, r, cs[i], e.isHTTPS(r))
		}
		if s != nil {
			s.Here = true
			out.Sessions = append(out.Sessions, *s)
		}
	}
	writeJSON(w, http.StatusOK, out)
}

// dropCookie has the browser forget the cookie with a credential.
func dropCookie(w http.ResponseWriter, r *http.Request, c cellapi.Credential, secure bool) {
	for _, k := range r.Cookies() {
		if k.Value == c.String() {
			http.SetCookie(w, &http.Cookie{Name: k.Name, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: secure}) //nolint:gosec // Secure wherever there is TLS
		}
	}
}

// endSession has the cell end a session, and the browser forget its cookie, if it is one of its own.
func (e *Edge) endSession(w http.ResponseWriter, r *http.Request) {
	err := e.forward(w, r, func(res cellResponse) {
		e.clearSessionCookie(w, r, res.StatusCode)
		relay(w, res)
	})
	if err != nil {
		problem.Write(w, err)
	}
}

// clearSessionCookie takes out the cookie of a session that was ended, or had ended before.
func (e *Edge) clearSessionCookie(w http.ResponseWriter, r *http.Request, status int) {
	own := r.Header.Get(cellapi.HeaderSession) == r.PathValue("id") // else it may be another person's
	if status != http.StatusNoContent && (!own || status != http.StatusNotFound && status != http.StatusUnauthorized) {
		return
	}
	for _, c := range credentials(r) {
		if c.Session == r.PathValue("id") {
			e.signIns.evict(c)
			dropCookie(w, r, c, e.isHTTPS(r))
		}
	}
}

// sessionClaims is claims for who shows a cookie or a key.
func (e *Edge) sessionClaims(r *http.Request, c cellapi.Credential) (token.Claims, error) {
	signIn, err := e.lookupSignIn(r, c)
	if err != nil {
		return token.Claims{}, err
	}
	return claimsOf(signIn, signIn.Session.ExpiresTS.Time()), nil
}

// checkSignInRevoked says why a hello is not for a socket whose sign-in has ended, which a cell can't know.
func checkSignInRevoked(c token.Claims, revoked string) error {
	if id := c.SignIn(); id != "" && strings.Contains(" "+revoked+" ", " "+id+" ") {
		return errSessionRevoked()
	}
	return nil
}

func errSessionRevoked() error {
	return problem.New(problem.Unauthentic, "this sign-in has ended; sign in again")
}
