package edge

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"parley/internal/auth/pki"
	"parley/internal/cache"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/transport/network"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// headerIdempotencyKey makes a post safe to retry.
const headerIdempotencyKey = "Idempotency-Key"

// cellClient sends HTTP/3 requests to the gateways of cells.
type cellClient struct {
	pool     *pool
	routes   *routeTable
	requests *link.Requests
	bulk     *link.Requests // separate connections, so that files do not delay other requests
	// onKeysFetched is called after signing keys have been fetched from a cell.
	onKeysFetched func()
	probers       *cache.Cache[gatewayPath, *prober]
	retryBudgets  *cache.Cache[topology.WorkspaceID, *retryBudget]

	mu       sync.Mutex
	suspects map[topology.GatewayID]time.Time // gateways to avoid for HTTP, and until when; independent of link health
}

func newCellClient(p *pool, id *pki.Bundle) *cellClient {
	return &cellClient{
		pool: p, routes: p.routes, requests: newTransport(id, p.cfg.Net), bulk: newTransport(id, p.cfg.Net),
		probers: cache.New[gatewayPath, *prober](bucketsMax), retryBudgets: cache.New[topology.WorkspaceID, *retryBudget](bucketsMax),
		suspects: map[topology.GatewayID]time.Time{},
	}
}

// newTransport returns a connection pool in which a response that its client reads slowly does not use up
// the flow control window of the others.
func newTransport(id *pki.Bundle, via network.Network) *link.Requests {
	return link.NewBulkRequests(id.Client(pki.RoleGateway), via)
}

func (c *cellClient) close() { _, _ = c.requests.Close(), c.bulk.Close() } // best-effort cleanup

const (
	// maxAttempts limits the attempts per request, across gateways and epochs.
	maxAttempts = 5
	// responseBufferBytes is how much of a response is buffered before any of it is sent to the
	// client. Until then the request can fail over to another gateway. Typical pages are far
	// smaller.
	responseBufferBytes = 1 << 20
	// cellStallTimeout limits each read of a response that is being relayed. The request's timeout no
	// longer applies then, because the client sets the pace.
	cellStallTimeout = time.Minute
)

// cellRequest is a buffered request that can be sent more than once.
type cellRequest struct {
	workspace  topology.WorkspaceID
	user       topology.UserID
	method     string
	uri        string // path and query
	header     http.Header
	body       []byte
	idempotent bool // safe to retry after an unknown outcome

	// timeout limits all attempts together, until the response can be relayed. 0 means requestTimeout.
	timeout  time.Duration
	deadline time.Time // see setDeadline

	chunk  *chunk // the body, if it is a part of an upload
	bulk   bool   // use the connections for file content
	stream bool   // leave the body of a successful response unbuffered
	// midTransfer makes the edge wait and retry if an overloaded cell refuses the request, because the
	// client would otherwise have to repeat the whole transfer.
	midTransfer bool
}

// setDeadline starts the request's timeout, unless it has started.
func (r *cellRequest) setDeadline(ctx context.Context) {
	if !r.deadline.IsZero() {
		return
	}
	r.deadline = time.Now().Add(cmp.Or(r.timeout, requestTimeout))
	if d, ok := ctx.Deadline(); ok && d.Before(r.deadline) {
		r.deadline = d
	}
}

// cellResponse is a response whose first bytes are buffered in head. The caller reads any remainder
// from Body and must close it.
type cellResponse struct {
	*http.Response
	head []byte
	from regions.Gateway
}

// problem returns the error that a failed response describes.
func (r cellResponse) problem() error {
	var d problem.Document
	if err := json.Unmarshal(r.head, &d); err != nil || d.Kind == "" {
		return problem.New(problem.KindForStatus(r.StatusCode), "the workspace's cell returned HTTP status %d", r.StatusCode)
	}
	return &problem.Error{Kind: d.Kind, Msg: d.Detail, Field: d.Field, RetryAfter: r.retryAfter()}
}

// retryAfter returns the delay that the cell asks for, or 0.
func (r cellResponse) retryAfter() time.Duration {
	seconds, _ := strconv.ParseInt(r.Header.Get("Retry-After"), 10, 32) // 0 without the header
	return time.Duration(seconds) * time.Second
}

// send routes a request to a gateway of the workspace's cell. It retries if the gateway has failed or the
// workspace has moved, but not because a response is slow.
func (c *cellClient) send(ctx context.Context, req cellRequest) (cellResponse, error) {
	req.setDeadline(ctx)
	policy := retryPolicy{cells: c, req: &req, budget: c.retryBudgets.GetOrCreate(req.workspace, newRetryBudget)}
	policy.budget.deposit()
	failed := map[topology.GatewayID]bool{}
	for attempt := 1; ; attempt++ {
		r, err := c.routes.resolve(req.workspace)
		if err != nil {
			return cellResponse{}, err
		}
		g, others := c.pickGateway(r.Cell, req.user, failed)
		if g.ID == "" {
			return policy.result(cellResponse{}, problem.New(problem.Unavailable, "no gateway is available for the workspace's cell; try again"))
		}
		res, err := c.sendOnce(ctx, g, r.Epoch, req)
		if err != nil {
			c.pool.log.Info("request to gateway failed", "gateway", string(g.ID), "addr", g.APIAddr, "try", attempt, "err", err)
		}
		if attempt == maxAttempts || ctx.Err() != nil {
			return policy.result(c.finalResult(res, err, req))
		}
		retry, wait := policy.decide(res, err, g, r, others)
		if !retry || !c.waitToRetry(ctx, &req, wait, r.Epoch) {
			return policy.result(c.finalResult(res, err, req))
		}
		c.pool.metrics.retries.Inc()
		policy.recordAttempt(res, err)
		if err != nil || res.StatusCode != http.StatusMisdirectedRequest && !res.overloaded() {
			failed[g.ID] = true
		}
		if err == nil {
			_ = res.Body.Close() // discard the response before retrying
		}
	}
}

// pickGateway returns the user's highest-ranked gateway that has not failed this request, or the
// top-ranked one if all have failed. It also reports whether another untried gateway remains.
func (c *cellClient) pickGateway(cell topology.CellID, u topology.UserID, failed map[topology.GatewayID]bool) (g regions.Gateway, hasFallback bool) {
	now := time.Now()
	untried := 0
	ranked := rank(c.routes.gateways(cell), u, func(g regions.Gateway) bool { return c.isSuspect(g.ID, now) || c.pool.shouldAvoid(g, now) })
	for _, x := range ranked {
		if failed[x.ID] {
			continue
		}
		if untried++; untried == 1 {
			g = x
		}
	}
	if untried == 0 && len(ranked) > 0 {
		g = ranked[0]
	}
	return g, untried > 1
}

// markSuspect temporarily ranks an unreachable gateway last.
func (c *cellClient) markSuspect(id topology.GatewayID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspects[id] = time.Now().Add(maxBackoff)
}

func (c *cellClient) isSuspect(id topology.GatewayID, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, ok := c.suspects[id]
	if ok && now.After(until) {
		delete(c.suspects, id)
	}
	return ok && now.Before(until)
}

// sendOnce makes one attempt. The response's body must be closed.
func (c *cellClient) sendOnce(ctx context.Context, g regions.Gateway, e topology.Epoch, req cellRequest) (cellResponse, error) {
	req.setDeadline(ctx)
	path := c.pool.paths.current(g)
	prober := c.proberOf(g, path)
	attemptCtx, body := newAttempt(ctx, req.deadline)
	if req.idempotent { // any other request may still succeed, and cannot be repeated
		body.watcher = prober.watch(attemptCtx, body.cancel, topology.Route{Workspace: req.workspace, Epoch: e})
	}
	res, err := c.roundTrip(attemptCtx, g, path, e, req) //nolint:bodyclose // the caller closes it through attemptBody
	if err != nil {
		err = body.fail(attemptCtx, err)
		if isUnreachable(err) {
			c.markSuspect(g.ID)
		}
		if ctx.Err() == nil && !errors.Is(err, errTimedOut) && c.pool.linkTo(g) == nil { // a live link shows that the path works
			c.pool.paths.failed(g, path, err)
		}
		return cellResponse{}, err
	}
	prober.recordResponse()
	body.ReadCloser, res.Body = res.Body, body
	var head []byte
	if !req.stream || res.StatusCode >= http.StatusMultipleChoices {
		if head, err = io.ReadAll(io.LimitReader(body.ReadCloser, responseBufferBytes)); err != nil {
			return cellResponse{}, body.fail(attemptCtx, err)
		}
	}
	body.timeout.Stop()
	return cellResponse{Response: res, head: head, from: g}, nil
}

func (c *cellClient) roundTrip(ctx context.Context, g regions.Gateway, path *relayedPath, e topology.Epoch, req cellRequest) (*http.Response, error) {
	var body io.Reader // http3 starts a goroutine and allocates a buffer even for http.NoBody
	switch {
	case len(req.body) > 0:
		body = bytes.NewReader(req.body)
	case req.chunk != nil:
		body = req.chunk.reader(ctx)
	}
	q, err := http.NewRequestWithContext(ctx, req.method, "https://"+g.APIAddr+req.uri, body)
	if err != nil {
		return nil, errors.Join(link.ErrNotSent, err)
	}
	q.Header = req.header.Clone()
	q.Header.Set(cellapi.HeaderEpoch, strconv.FormatUint(uint64(e), 10))
	if !req.deadline.IsZero() && !req.stream { // the cell's timeout would also apply to a download's body
		q.Header.Set(cellapi.HeaderTimeout, strconv.FormatInt(time.Until(req.deadline).Milliseconds(), 10))
	}
	transport, bulk := c.requests, c.bulk
	if path != nil {
		transport, bulk = path.requests, path.bulk
	}
	if req.bulk {
		transport = bulk
	}
	res, err := transport.RoundTrip(q)
	if err == nil && res.TLS != nil {
		if id, idErr := pki.PeerIdentity(*res.TLS); idErr != nil || !validForCell(id, g.Cell) { // do not trust a response from outside the expected cell
			_ = res.Body.Close()
			return nil, problem.New(problem.Unavailable, "the address belongs to a gateway of another cell (%s)", id.Cell)
		}
	}
	return res, err
}

// attemptBody is a response body that ends its attempt when it is closed.
type attemptBody struct {
	io.ReadCloser
	cancel  context.CancelCauseFunc
	timeout *time.Timer // runs until the response can be relayed, and then only during reads
	watcher *time.Timer // nil unless the request is idempotent
}

var errTimedOut = errors.New("timed out waiting for the gateway's response")

// newAttempt returns the context of an attempt. Unlike with a context's deadline, the timeout can be stopped.
func newAttempt(ctx context.Context, deadline time.Time) (context.Context, *attemptBody) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &attemptBody{cancel: cancel, timeout: time.AfterFunc(time.Until(deadline), func() { cancel(errTimedOut) })}
}

// Read implements io.Reader. It returns errTimedOut if the cell stalls.
func (b *attemptBody) Read(p []byte) (int, error) {
	b.timeout.Reset(cellStallTimeout)
	n, err := b.ReadCloser.Read(p)
	if !b.timeout.Stop() && err != nil {
		err = errTimedOut
	}
	return n, err
}

// Close implements io.Closer.
func (b *attemptBody) Close() (err error) {
	if b.ReadCloser != nil {
		err = b.ReadCloser.Close()
	}
	if b.watcher != nil {
		b.watcher.Stop()
	}
	b.timeout.Stop()
	b.cancel(nil)
	return err
}

// fail ends the attempt. It returns err together with the reason for which ctx was canceled, if it was.
func (b *attemptBody) fail(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = errors.Join(cause, err)
	}
	_ = b.Close() // err takes precedence
	return err
}

// finalResult converts the last attempt into a response or error for the client. It hides 421
// responses, because routing between cells is internal.
func (c *cellClient) finalResult(res cellResponse, err error, req cellRequest) (cellResponse, error) {
	switch {
	case err == nil && res.StatusCode != http.StatusMisdirectedRequest:
		return res, nil
	case err == nil:
		_ = res.Body.Close() // the response is not forwarded
		// Both cells of a move have a record of the workspace, and therefore an epoch.
		if res.Header.Get(cellapi.HeaderEpoch) == "0" {
			return cellResponse{}, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace's data was not found in its cell; contact your administrator", RetryAfter: time.Second}
		}
		return cellResponse{}, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace is being moved; try again", RetryAfter: time.Second}
	case req.method == http.MethodGet || req.method == http.MethodHead || errors.Is(err, link.ErrNotSent):
		return cellResponse{}, problem.Wrap(err, problem.Unavailable, "the workspace's cell did not respond; try again")
	default:
		return cellResponse{}, problem.Wrap(err, problem.Unknown, "the workspace's cell did not respond in time; the request may have been applied")
	}
}
