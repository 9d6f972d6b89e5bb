package edge

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/internal/auth/token"
	"parley/internal/problem"
	"parley/internal/server/panics"
	"parley/internal/server/tracing"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/web"
)

const apiPrefix = "/api/v1/"

// keepAliveTimeout exceeds the 600 s for which Google Cloud's load balancers reuse an idle connection. If
// the edge closed it first, a request that was already on its way would fail.
const keepAliveTimeout = 620 * time.Second

// newServer returns the client-facing HTTP server.
func (e *Edge) newServer(ctx context.Context) *http.Server {
	s := &http.Server{
		Handler: e.handler(), BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withLocalClaims,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute, IdleTimeout: keepAliveTimeout,
		MaxHeaderBytes: 32 << 10, ErrorLog: panics.ServerLog(e.log),
		// An upload that waits for its cell must not use up the window that the client's posts need.
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 20, MaxReceiveBufferPerConnection: 4<<20 - 1},
	}
	if e.cfg.TLS != nil {
		s.TLSConfig = e.cfg.TLS.Clone()
		// Serve and ServeTLS run concurrently, and Serve enables HTTP/2 only if it is listed here.
		s.TLSConfig.NextProtos = append([]string{"h2", "http/1.1"}, s.TLSConfig.NextProtos...)
		shareTickets(s.TLSConfig)
	}
	return s
}

func (e *Edge) handler() http.Handler {
	mux := http.NewServeMux()
	serve := func(method, path string, h http.HandlerFunc) {
		mux.HandleFunc(method+" "+path, h)
		mux.HandleFunc(path, methodNotAllowed(method))
	}
	serve(http.MethodGet, "/healthz", func(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusOK, "ok\n") })
	serve(http.MethodGet, "/readyz", e.readyz)
	serve(http.MethodGet, "/connect", e.connect)
	serve(http.MethodGet, apiPrefix+"edges", e.listEdges)
	serve(http.MethodPost, apiPrefix+"tickets", e.createTicket)
	serve(http.MethodGet, apiPrefix+"openapi.json", e.openAPI)
	serve(http.MethodPost, apiPrefix+"links/look", e.previewLink)
	mux.HandleFunc("GET "+apiPrefix+"sessions", e.listSessions)
	mux.HandleFunc("POST "+apiPrefix+"sessions", e.createSession)
	mux.HandleFunc("DELETE "+apiPrefix+"sessions/{id}", e.endSession)
	e.routeUnsubscribe(mux)
	e.routeFiles(mux)
	e.routeAuth(mux)
	mux.HandleFunc(chat.SCIMPath+"/", e.serveSCIM)
	mux.HandleFunc("POST "+chat.AuthPrefix+"/{workspace}/sso/finish", e.finishSSO)
	e.slack.SetPublicURL(e.cfg.PublicURL)
	e.slack.Route(mux)
	e.routeExport(mux)
	e.routeImport(mux)
	for pattern, h := range e.cfg.Handlers {
		mux.Handle(pattern, h)
	}
	mux.HandleFunc(apiPrefix, e.proxy)
	mux.Handle("/", web.Handler(web.Chat(), web.Reaching(e.origins)))
	return e.withMetricsAndRecovery(e.cors(mux))
}

// methodNotAllowed returns a handler that responds with 405 and the allowed method.
func methodNotAllowed(allow string) http.HandlerFunc {
	if allow == http.MethodGet {
		allow = "GET, HEAD" // ServeMux also matches HEAD for GET patterns
	}
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Allow", allow)
		problem.Write(w, problem.New(problem.Method, "%s supports %s, not %s", r.URL.Path, allow, r.Method))
	}
}

// withMetricsAndRecovery counts responses by status code and converts a panic to a 500 response.
func (e *Edge) withMetricsAndRecovery(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store") // responses, including errors, are user-specific
		if e.cfg.MachineURL != "" {
			w.Header().Set(chat.HeaderMachineURL, e.cfg.MachineURL)
		}
		c := &statusWriter{ResponseWriter: w}
		defer func() {
			if v := recover(); v != nil {
				if v == http.ErrAbortHandler { //nolint:errorlint // net/http documents this exact panic value
					panic(v) //nolint:forbidigo // net/http must see it to abort the response
				}
				e.log.Error("request panicked", "route", r.Pattern, "err", panics.Describe(v)) // some paths contain secrets
				problem.Write(w, problem.New(problem.Internal, "internal error"))
			}
			e.metrics.requests.WithLabelValues(strconv.Itoa(c.code)).Inc()
		}()
		next.ServeHTTP(c, r)
	})
}

type statusWriter struct {
	http.ResponseWriter
	code int
}

func (c *statusWriter) WriteHeader(code int) {
	c.code = code
	c.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController and the upgrade reach the connection.
func (c *statusWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func writeText(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, text) // fails only if the client has disconnected
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

func (e *Edge) readyz(w http.ResponseWriter, _ *http.Request) {
	err := e.Ready()
	if err == nil && e.cfg.CheckHost != nil {
		err = e.cfg.CheckHost()
	}
	if err != nil {
		problem.Write(w, err)
		return
	}
	writeText(w, http.StatusOK, "ready\n")
}

// Ready returns nil if the edge can accept new clients, and the reason otherwise.
func (e *Edge) Ready() error {
	switch {
	case e.draining.Load():
		return problem.New(problem.Unavailable, "draining")
	case !e.serving.Load():
		return problem.New(problem.Unavailable, "starting")
	case len(e.routes.keys())+len(e.cfg.ColdKeys) == 0:
		return problem.New(problem.Unavailable, "no token signing keys have been loaded yet")
	default:
		return e.observer.check()
	}
}

// cors handles preflight requests and adds CORS headers for allowed origins only.
func (e *Edge) cors(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if origin == "" {
			next.ServeHTTP(w, r)
			return
		}
		h := w.Header()
		h.Add("Vary", "Origin")
		ok := e.originAllowed(origin, r)
		if ok {
			h.Set("Access-Control-Allow-Origin", origin)
			h.Set("Access-Control-Expose-Headers", "Retry-After, "+cellapi.HeaderRequestID+", "+transferResponseHeaders)
		}
		if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
			if ok {
				h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE")
				h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, "+headerIdempotencyKey+", "+transferRequestHeaders)
				h.Set("Access-Control-Max-Age", "600")
			}
			w.WriteHeader(http.StatusNoContent)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// bearer returns the bearer token in the Authorization header, or "" if there is none.
func bearer(r *http.Request) string {
	scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(value)
}

func (e *Edge) authenticate(r *http.Request) (token.Claims, error) {
	if c, ok := localClaims(r); ok {
		return c, nil
	}
	cred, present, err := e.sessionCredential(r)
	var c token.Claims
	switch {
	case present && err == nil:
		c, err = e.sessionClaims(r, cred)
	case !present:
		c, err = e.verifier.Verify(bearer(r), time.Now())
	}
	if err != nil {
		return c, e.limitAuthFailure(r, err)
	}
	return c, nil
}

func errNoUser() error {
	return problem.New(problem.Denied, "cannot open a WebSocket with a service token; use a user's token")
}

func (e *Edge) listEdges(w http.ResponseWriter, _ *http.Request) {
	out := chat.EdgesResponse{Edges: []chat.Edge{}}
	for _, x := range e.routes.Edges() {
		out.Edges = append(out.Edges, chat.Edge{ID: x.ID, Region: x.Region, URL: x.URL, MachineURL: x.MachineURL})
	}
	writeJSON(w, http.StatusOK, out)
}

func (e *Edge) createTicket(w http.ResponseWriter, r *http.Request) {
	c, err := e.authenticate(r)
	if err != nil {
		problem.Write(w, err)
		return
	}
	if c.User == "" {
		problem.Write(w, errNoUser())
		return
	}
	if err := e.checkRateLimits(r, c); err != nil {
		problem.Write(w, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	ticket, err := e.issueTicket(ctx, c)
	if err != nil {
		problem.Write(w, err)
		return
	}
	writeJSON(w, http.StatusCreated, chat.TicketResponse{Ticket: ticket, ExpiresTS: chat.Timestamp(time.Now().Add(token.TicketLife).UnixMicro())})
}

// proxy forwards a request to the caller's cell.
func (e *Edge) proxy(w http.ResponseWriter, r *http.Request) {
	if err := e.forward(w, r, func(res cellResponse) { relayResponse(w, res) }); err != nil {
		e.log.Debug("request failed", "client", e.clientIP(r), "err", err)
		problem.Write(w, err)
	}
}

// checkRateLimits applies the rate limits of the user and the workspace to a request.
func (e *Edge) checkRateLimits(r *http.Request, c token.Claims) error {
	key, now := userKey{c.Workspace, c.User}, time.Now()
	if usesCredentialLimit(r) {
		if err := e.credentialLimiter.consume(key, now); err != nil {
			return err
		}
	}
	return e.rates.consume(key, now)
}

// usesCredentialLimit reports whether r creates a credential or makes the cell call an identity provider.
func usesCredentialLimit(r *http.Request) bool {
	path := r.URL.Path
	switch r.Method {
	case http.MethodPost:
		return path == apiPrefix+"tickets" || path == apiPrefix+"links" || path == apiPrefix+"admin/ldap/test" || strings.HasPrefix(path, apiPrefix+"sessions/")
	case http.MethodPut:
		return path == apiPrefix+"admin/sso"
	default:
		return false
	}
}

// forward authenticates a request, sends it to the caller's cell and passes the response to
// onResponse.
func (e *Edge) forward(w http.ResponseWriter, r *http.Request, onResponse func(cellResponse)) error {
	c, err := e.authenticate(r)
	if err != nil {
		return err
	}
	if err := e.checkRateLimits(r, c); err != nil {
		return err
	}
	user := userKey{c.Workspace, c.User}
	slot, err := e.inFlight.admitRequest(r, user)
	if err != nil {
		return err
	}
	defer slot.Release()
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	res, err := e.sendAs(w, r, c, body)
	if err != nil {
		return err
	}
	release, err := e.inFlight.admitResponse(r, user, res)
	if err != nil {
		_ = res.Body.Close() // the response is not forwarded
		return err
	}
	defer release()
	if res.StatusCode == http.StatusUnauthorized && c.SignIn() != "" {
		if cred, present, err := e.sessionCredential(r); present && err == nil {
			e.signIns.evict(cred)
		}
	}
	onResponse(res)
	return nil
}

// sendAs sends a client's request to its cell, with the identity c.
func (e *Edge) sendAs(w http.ResponseWriter, r *http.Request, c token.Claims, body []byte) (cellResponse, error) {
	header := forwardedHeaders(r.Header)
	maps.Copy(header, identityHeaders(c))
	if _, local := localClaims(r); !local {
		header.Set(cellapi.HeaderAddress, e.clientIP(r))
	}
	id := rand.Text()
	header.Set(cellapi.HeaderRequestID, id)
	req := cellRequest{
		workspace: c.Workspace, user: c.User, method: r.Method, uri: r.URL.RequestURI(), header: header, body: body,
		idempotent: r.Method == http.MethodGet || r.Method == http.MethodHead,
	}
	if isMessagePost(r) {
		e.sockets.load.RecordRequest(time.Now())
	}
	if r.Method == http.MethodPost && r.URL.Path == cellapi.PathOpenDM {
		req.timeout = cellapi.OpenDMTimeout
	}
	if isRepeatableWrite(r) {
		req.idempotent = true
		if header.Get(headerIdempotencyKey) == "" && !hasClientMsgID(body) {
			header.Set(headerIdempotencyKey, rand.Text())
		}
	}
	trace := e.startTrace(r, c, header)
	w.Header().Set(cellapi.HeaderRequestID, id)
	began := time.Now()
	res, err := e.cells.send(r.Context(), req)
	trace.End(spanError(res, err))
	if isMessagePost(r) {
		took := time.Since(began)
		e.metrics.waits.record(c.Workspace, took)
		e.observer.countPost(res.from, took)
	}
	return res, err
}

// startTrace starts a span if the request is a sampled post, and propagates it to the cell.
// Otherwise it strips the client's trace header, because a cell traces every request that has one.
func (e *Edge) startTrace(r *http.Request, c token.Claims, header http.Header) *tracing.Span {
	clientTrace := header.Get(tracing.Header)
	header.Del(tracing.Header)
	if !isMessagePost(r) {
		return nil
	}
	trace := e.tracer.Post("post", clientTrace)
	if trace != nil {
		header.Set(tracing.Header, trace.Parent())
		trace.Note(tracing.Text("workspace", c.Workspace), tracing.Text("by", "http"))
	}
	return trace
}

// spanError returns the error to record in the span for a response.
func spanError(res cellResponse, err error) error {
	if err == nil && res.StatusCode >= http.StatusBadRequest {
		return problem.New(problem.KindForStatus(res.StatusCode), "the cell rejected the request")
	}
	return err
}

// signInBodyBytesMax limits the body of a request without a credential, which the edge reads before it
// knows the workspace.
const signInBodyBytesMax = 64 << 10

// bodyMax returns the request body limit for a path.
func bodyMax(path string) int64 {
	switch {
	case strings.HasPrefix(path, apiPrefix+"admin/") && strings.HasSuffix(path, "/import"):
		return chat.ImportBodyBytesMax
	case strings.HasPrefix(path, chat.SCIMPath):
		return cellapi.SCIMBodyBytesMax
	case strings.HasPrefix(path, chat.AuthPrefix), path == apiPrefix+"sessions", path == apiPrefix+"links/look":
		return signInBodyBytesMax
	default:
		return chat.BodyBytesMax
	}
}

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if c := r.Header.Get("Content-Encoding"); c != "" && !strings.EqualFold(c, "identity") {
		w.Header().Set("Accept-Encoding", "identity")
		return nil, &problem.Error{
			Kind: problem.MediaType, Field: "Content-Encoding", Msg: fmt.Sprintf("Content-Encoding: %.40q is not supported; send uncompressed JSON", c),
		}
	}
	limit := bodyMax(r.URL.Path)
	if r.ContentLength > limit {
		if r.ContentLength <= 2*limit { // larger bodies are not drained, so the client may miss the response
			_, _ = io.Copy(io.Discard, r.Body)
		}
		return nil, problem.New(problem.TooLarge, "the body is larger than %d bytes", limit)
	}
	inner := w
	if c, ok := w.(*statusWriter); ok { // MaxBytesReader needs net/http's own writer to stop reading at the limit
		inner = c.ResponseWriter
	}
	b, err := io.ReadAll(http.MaxBytesReader(inner, r.Body, limit))
	var big *http.MaxBytesError
	switch {
	case errors.As(err, &big):
		return nil, problem.New(problem.TooLarge, "the body is larger than %d bytes", limit)
	case err != nil:
		return nil, problem.Wrap(err, problem.Invalid, "the body could not be read")
	}
	return b, nil
}

// isRepeatableWrite reports whether r is safe to retry after an unknown outcome, because the cell
// deduplicates it by idempotency key or because it sets an absolute state.
func isRepeatableWrite(r *http.Request) bool {
	switch r.Method {
	case http.MethodPut, http.MethodPatch:
		return true
	case http.MethodDelete:
		return strings.Contains(r.URL.Path, "/messages/") || strings.HasPrefix(r.URL.Path, apiPrefix+"files/") ||
			slices.Contains([]string{"mute", "avatar"}, path.Base(r.URL.Path))
	case http.MethodPost:
		return isMessagePost(r) || slices.Contains([]string{"dms", "mark_read", "mark_unread", "mark_all_read"}, path.Base(r.URL.Path))
	default:
		return false
	}
}

// isMessagePost reports whether r posts a message. This is the only POST that cells deduplicate by
// idempotency key.
func isMessagePost(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.URL.Path, apiPrefix+"channels/")
	channel, tail, _ := strings.Cut(rest, "/")
	return ok && r.Method == http.MethodPost && channel != "" && tail == "messages"
}

// hasClientMsgID reports whether the body has its own idempotency key. Invalid JSON is left for the
// cell to reject.
func hasClientMsgID(body []byte) bool {
	var m struct {
		Key string `json:"client_msg_id"`
	}
	return bytes.Contains(body, []byte("client_msg_id")) && json.Unmarshal(body, &m) == nil && m.Key != ""
}

// isStrippedHeader reports whether the edge removes a header when proxying: hop-by-hop headers,
// credentials, which cells do not need, and Parley's internal headers.
func isStrippedHeader(name string) bool {
	switch name {
	case "Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding",
		"Upgrade", "Authorization", "Cookie", "Origin", "Host", "Content-Length", "Alt-Svc":
		return true
	default:
		return strings.HasPrefix(name, cellapi.HeaderPrefix)
	}
}

// forwardedHeaders returns the client headers to send to the cell. They never include Parley-*
// headers (E4).
func forwardedHeaders(in http.Header) http.Header {
	out := make(http.Header, len(in))
	listed := strings.Split(in.Get("Connection"), ",")
	for name, vs := range in {
		canonical := http.CanonicalHeaderKey(name)
		if isStrippedHeader(canonical) || slices.ContainsFunc(listed, func(l string) bool { return strings.EqualFold(strings.TrimSpace(l), name) }) {
			continue
		}
		out[canonical] = vs
	}
	return out
}

// copyHeaders copies the headers of a cell's response that are meant for the client.
func copyHeaders(to, from http.Header) {
	for name, vs := range from {
		if name == "Vary" { // the edge's own value names Origin
			to[name] = append(to[name], vs...)
		} else if !isStrippedHeader(name) {
			to[name] = vs
		}
	}
}

// relayResponse copies a cell's response to the client, which may take any time as long as it keeps
// reading.
func relayResponse(w http.ResponseWriter, res cellResponse) {
	defer func() { _ = res.Body.Close() }() // a close error cannot affect the response
	copyHeaders(w.Header(), res.Header)
	w.WriteHeader(res.StatusCode)
	if len(res.head) <= slotBytes {
		_, _ = w.Write(res.head) // fails only if the client has disconnected
		return
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // the server's deadline would cancel a long response
	out := deadlineWriter{w, control}
	_, err := out.Write(res.head)
	if err == nil && len(res.head) == responseBufferBytes {
		_, err = io.Copy(out, res.Body)
	}
	if err != nil {
		panic(http.ErrAbortHandler) //nolint:forbidigo // the client must not mistake a truncated response for a complete one
	}
	_ = control.SetWriteDeadline(time.Now().Add(clientStallTimeout)) // for the bytes that net/http has buffered
}

// deadlineWriter cuts off a client that accepts less than pageBytes in clientStallTimeout. It leaves no
// deadline set while the next data is fetched.
type deadlineWriter struct {
	out     io.Writer
	control *http.ResponseController
}

// Write implements io.Writer. Setting a deadline fails only if the connection is closed.
func (w deadlineWriter) Write(p []byte) (written int, err error) {
	defer func() { _ = w.control.SetWriteDeadline(time.Time{}) }()
	for written < len(p) && err == nil {
		_ = w.control.SetWriteDeadline(time.Now().Add(clientStallTimeout))
		var n int
		n, err = w.out.Write(p[written:min(written+pageBytes, len(p))])
		written += n
	}
	return written, err
}
