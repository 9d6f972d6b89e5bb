package edge

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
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

	mu       sync.Mutex
	suspects map[topology.GatewayID]time.Time // gateways to avoid for HTTP, and until when; independent of link health
}

func newCellClient(p *pool, id *pki.Bundle) *cellClient {
	return &cellClient{
		pool: p, routes: p.routes, requests: link.NewRequests(id.Client(pki.RoleGateway), p.cfg.Net),
		bulk:     link.NewBulkRequests(id.Client(pki.RoleGateway), p.cfg.Net),
		suspects: map[topology.GatewayID]time.Time{},
	}
}

func (c *cellClient) close() { _, _ = c.requests.Close(), c.bulk.Close() } // best-effort cleanup

const (
	// firstAttemptTimeout and attemptTimeout limit each attempt of an idempotent request. The first
	// timeout is shorter because the first attempt is the most likely to hit a dead gateway.
	firstAttemptTimeout = 2 * time.Second
	attemptTimeout      = 4 * time.Second
	// maxAttempts limits the attempts per request, across gateways and epochs.
	maxAttempts = 5
	// responseBufferBytes is how much of a response is buffered before any of it is sent to the
	// client. Until then the request can fail over to another gateway. Typical pages are far
	// smaller.
	responseBufferBytes = 1 << 20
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

	chunk   *chunk        // the body, if it is a part of an upload
	bulk    bool          // use the connections for file content
	timeout time.Duration // per attempt; 0 selects the defaults
	// stream leaves the body of a successful response unbuffered, and applies the timeout to each
	// read of it.
	stream bool
}

// cellResponse is a response whose first bytes are buffered in head. The caller reads any remainder
// from Body and must close it.
type cellResponse struct {
	*http.Response
	head []byte
}

// problem returns the error that a failed response describes.
func (r cellResponse) problem() error {
	var d problem.Document
	if err := json.Unmarshal(r.head, &d); err != nil || d.Kind == "" {
		return problem.New(problem.KindForStatus(r.StatusCode), "the workspace's cell returned HTTP status %d", r.StatusCode)
	}
	return &problem.Error{Kind: d.Kind, Msg: d.Detail, Field: d.Field}
}

// send routes a request to a gateway of the workspace's cell, retrying on other gateways when that
// is safe.
func (c *cellClient) send(ctx context.Context, req cellRequest) (cellResponse, error) {
	failed := map[topology.GatewayID]bool{}
	for attempt := 1; ; attempt++ {
		r, err := c.routes.resolve(req.workspace)
		if err != nil {
			return cellResponse{}, err
		}
		g, others := c.pickGateway(r.Cell, req.user, failed)
		if g.ID == "" {
			return cellResponse{}, problem.New(problem.Unavailable, "no gateway is available for the workspace's cell; try again")
		}
		res, err := c.sendOnce(ctx, g, r.Epoch, req, attempt)
		retry, wait := c.shouldRetry(&res, err, g, r, req, others)
		if err != nil {
			c.pool.log.Info("request to gateway failed", "gateway", string(g.ID), "addr", g.APIAddr, "try", attempt, "err", err)
		}
		if !retry || attempt == maxAttempts {
			return c.finalResult(res, err, req)
		}
		c.pool.metrics.retries.Inc()
		if err != nil || res.StatusCode != http.StatusMisdirectedRequest {
			failed[g.ID] = true
		}
		if errors.Is(err, link.ErrNotSent) {
			c.markSuspect(g.ID)
		}
		if !c.waitToRetry(ctx, wait, req.workspace, r.Epoch) {
			return c.finalResult(res, err, req)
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

func (c *cellClient) sendOnce(ctx context.Context, g regions.Gateway, e topology.Epoch, req cellRequest, attempt int) (cellResponse, error) {
	attemptCtx, body := c.watchAttempt(ctx, g, req, attempt)
	path := c.pool.paths.current(g)
	res, err := c.roundTrip(attemptCtx, g, path, e, req) //nolint:bodyclose // the caller closes it through attemptBody
	if err != nil {
		body.cancel()
		if ctx.Err() == nil && c.pool.linkDone(g) == nil { // a live link shows that the path works
			c.pool.paths.failed(g, path)
		}
		return cellResponse{}, err
	}
	body.ReadCloser, res.Body = res.Body, body
	if req.stream && res.StatusCode < http.StatusMultipleChoices {
		body.timer.Stop()
		body.readTimeout = req.timeout
		return cellResponse{Response: res}, nil
	}
	head, err := io.ReadAll(io.LimitReader(body, responseBufferBytes))
	if err != nil {
		_ = body.Close() // the read error takes precedence
		return cellResponse{}, err
	}
	return cellResponse{Response: res, head: head}, nil
}

// watchAttempt returns the context for one attempt. That of an idempotent request ends after a timeout
// or when the gateway fails.
func (c *cellClient) watchAttempt(ctx context.Context, g regions.Gateway, req cellRequest, attempt int) (context.Context, *attemptBody) {
	if !req.idempotent {
		return ctx, &attemptBody{cancel: func() {}}
	}
	timeout := attemptTimeout
	if attempt == 1 {
		timeout = firstAttemptTimeout
	}
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(cmp.Or(req.timeout, timeout), cancel)
	if gone := c.pool.linkDone(g); gone != nil {
		go func() { // link pings detect a dead gateway sooner than the request timeout
			select {
			case <-gone:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	return ctx, &attemptBody{timer: timer, cancel: func() { timer.Stop(); cancel() }}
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
	cancel      func()
	timer       *time.Timer   // cancels the attempt; nil unless the request is idempotent
	readTimeout time.Duration // if set, the timer runs only during reads
}

func (b *attemptBody) Read(p []byte) (int, error) {
	if b.readTimeout > 0 {
		b.timer.Reset(b.readTimeout)
		defer b.timer.Stop()
	}
	return b.ReadCloser.Read(p)
}

func (b *attemptBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// shouldRetry reports whether to retry a request, and how long to wait for a route change first.
func (c *cellClient) shouldRetry(res *cellResponse, err error, g regions.Gateway, r topology.Route, req cellRequest, hasFallback bool) (retry bool, wait time.Duration) {
	const soon, later = 10 * time.Millisecond, 500 * time.Millisecond
	wait = later
	if hasFallback {
		wait = soon
	}
	if err != nil {
		return req.idempotent || errors.Is(err, link.ErrNotSent), wait
	}
	switch res.StatusCode {
	case http.StatusMisdirectedRequest:
		epoch, perr := strconv.ParseUint(res.Header.Get(cellapi.HeaderEpoch), 10, 64)
		if perr == nil && topology.Epoch(epoch) > r.Epoch {
			owner := cmp.Or(topology.CellID(res.Header.Get(cellapi.HeaderCell)), g.Cell)
			c.routes.Prefer(topology.Route{Workspace: r.Workspace, Cell: owner, Epoch: topology.Epoch(epoch)})
			return true, 0
		}
		return true, later // the request was not applied; wait for a route update
	case http.StatusServiceUnavailable, http.StatusBadGateway:
		return req.idempotent && hasFallback, wait
	default:
		return false, 0
	}
}

// waitToRetry sleeps for wait or until the route's epoch exceeds e. It returns false if ctx is
// done.
func (c *cellClient) waitToRetry(ctx context.Context, wait time.Duration, ws topology.WorkspaceID, e topology.Epoch) bool {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		changed := c.routes.Changed()
		if r, ok := c.routes.Route(ws); ok && r.Epoch > e {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-t.C:
			return true
		case <-changed:
		}
	}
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

// getFromAnyCell fetches a resource that every cell serves, trying gateways in sequence.
func (c *cellClient) getFromAnyCell(ctx context.Context, uri string) (cellResponse, error) {
	err := error(problem.New(problem.Unavailable, "this edge has not discovered any cells yet; try again"))
	tried := 0
	for _, id := range c.routes.cellIDs() {
		for _, g := range c.routes.gateways(id) {
			if tried++; tried > maxAttempts {
				return cellResponse{}, err
			}
			var res cellResponse
			res, err = c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: uri, header: http.Header{}, idempotent: true}, 1)
			if err == nil && res.StatusCode == http.StatusOK {
				return res, nil
			}
			if err == nil {
				_ = res.Body.Close() // discard the response and try the next gateway
				err = problem.New(problem.Unavailable, "a cell returned HTTP status %d", res.StatusCode)
				continue
			}
			err = problem.Wrap(err, problem.Unavailable, "no cell responded; try again")
		}
	}
	return cellResponse{}, err
}

// Pagination limits for bootstrapping routes from a cell.
const (
	bootstrapPageSize = 1000
	bootstrapPagesMax = 2000 // covers more workspaces than any cell holds
)

// bootstrap fetches routes from the configured seed cells while etcd is unavailable, retrying until
// each has responded once. A cell reports only its own workspaces, so the results are safe to merge
// with a table loaded from disk.
func (c *cellClient) bootstrap(ctx context.Context, interval time.Duration) {
	done := map[topology.CellID]bool{}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for len(done) < len(c.routes.seeds) {
		for _, s := range c.routes.seeds {
			if done[s.Cell] || c.routes.Connected() || ctx.Err() != nil {
				continue
			}
			n, err := c.bootstrapFrom(ctx, s)
			if err != nil {
				c.pool.log.Info("failed to load routes from seed cell", "cell", string(s.Cell), "err", err)
				continue
			}
			done[s.Cell] = true
			c.pool.log.Info("loaded routes from seed cell", "cell", string(s.Cell), "routes", n)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// bootstrapFrom fetches routes and signing keys from the first of a seed cell's gateways that
// responds.
func (c *cellClient) bootstrapFrom(ctx context.Context, s CellSeed) (n int, err error) {
	for _, g := range s.gateways() {
		if n, err = c.fetchRoutes(ctx, g); err == nil {
			return n, c.fetchKeys(ctx, g)
		}
	}
	return 0, err
}

func (c *cellClient) fetchRoutes(ctx context.Context, g regions.Gateway) (int, error) {
	after, n := topology.WorkspaceID(""), 0
	for range bootstrapPagesMax {
		rows, err := c.fetchRoutePage(ctx, g, after)
		if err != nil {
			return n, err
		}
		rs := make([]topology.Route, len(rows))
		for i, r := range rows {
			rs[i] = topology.Route{Workspace: r.Workspace, Cell: r.Cell, Epoch: r.Epoch}
		}
		c.routes.Merge(rs)
		n += len(rows)
		if len(rows) < bootstrapPageSize {
			break
		}
		after = rows[len(rows)-1].Workspace
	}
	return n, nil
}

// fetchKeys fetches the token signing keys from a gateway.
func (c *cellClient) fetchKeys(ctx context.Context, g regions.Gateway) error {
	res, err := c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: cellapi.PathKeys, header: http.Header{}, idempotent: true}, 1)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // the response is already buffered
	if res.StatusCode == http.StatusNotFound {
		return nil // older cells do not have this endpoint
	}
	var rows []cellapi.Key
	if err := json.Unmarshal(res.head, &rows); err != nil || res.StatusCode != http.StatusOK {
		return problem.New(problem.Unavailable, "cannot fetch signing keys: unexpected response with HTTP status %d", res.StatusCode)
	}
	var keys []token.Key
	for _, k := range rows {
		if len(k.Public) == ed25519.PublicKeySize {
			keys = append(keys, token.Key{KID: k.KID, Public: k.Public, NotBefore: k.NotBefore, NotAfter: k.NotAfter, Signer: k.Signer, Signature: k.Signature})
		}
	}
	if len(keys) > 0 {
		c.routes.bootstrapKeys.Store(&keys)
		c.onKeysFetched()
	}
	return nil
}

func (c *cellClient) fetchRoutePage(ctx context.Context, g regions.Gateway, after topology.WorkspaceID) ([]cellapi.Route, error) {
	uri := cellapi.PathWorkspaces + "?limit=" + strconv.Itoa(bootstrapPageSize) + "&after=" + string(after)
	res, err := c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: uri, header: http.Header{}, idempotent: true}, 1)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // the response is already buffered
	if res.StatusCode != http.StatusOK {
		return nil, problem.New(problem.Unavailable, "cannot list the cell's workspaces: HTTP status %d", res.StatusCode)
	}
	var rows []cellapi.Route
	if err := json.Unmarshal(res.head, &rows); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot decode the cell's workspace list")
	}
	return rows, nil
}
